//! Histories in the cluster metadata: what they need, and the deleted buckets that they keep.

use crate::bucket::Bucket;
use crate::limits::{DELETED_STREAMS_MAX, HISTORIES_MAX};
use crate::message::client::{BucketEdit, RequestError};
use crate::message::hello::VERSION_OF_2_0;
use crate::ring::Ring;
use crate::ring::layout::Metadata;
use crate::time::WallTime;

/// Nodes of release 1.2 refuse the segments of larger values.
const VALUE_LEN_MAX_OF_VERSION_3: u32 = 2 * 1024 * 1024;

/// The limit of histories for which nodes of release 1.2 have credits.
const HISTORIES_MAX_OF_VERSION_3: usize = 128;

impl Metadata {
    /// Purges the oldest of the deleted tables that only their streams keep, so that these never block a new table.
    pub(super) fn purge_surplus_streams(&mut self) {
        let mut kept = Vec::new();
        for bucket in self.buckets.iter().filter(|bucket| bucket.is_kept_for_its_stream()) {
            kept.push((bucket.kept_until(), bucket.id));
        }
        kept.sort_unstable();
        for (_, id) in kept.into_iter().rev().skip(DELETED_STREAMS_MAX) {
            self.buckets.retain(|bucket| bucket.id != id);
            self.feeds.retain(|(own, _)| *own != id);
            self.note_deleted(id);
        }
    }
}

pub(super) fn check_edit_for_history(bucket: &Bucket, change: &BucketEdit) -> Result<(), RequestError> {
    if bucket.holds_history() && *change != BucketEdit::RaiseVersions {
        let cause = format!("the nodes keep a history in {}: change the bucket of that history instead", bucket.name);
        return Err(RequestError::BadBucket { cause });
    }
    if bucket.is_deleted() && !matches!(change, BucketEdit::Delete | BucketEdit::RaiseVersions) {
        let cause = format!("{} is a deleted bucket, which can only be restored or purged", bucket.name);
        return Err(RequestError::BadBucket { cause });
    }
    Ok(())
}

impl Ring {
    /// Refuses a policy that turns a history on, if the cluster can't have it.
    pub(super) fn check_new_history(&self, before: Option<&Bucket>, after: &Bucket) -> Result<(), RequestError> {
        if after.has_history() && after.table.is_none() && after.value_len_max > VALUE_LEN_MAX_OF_VERSION_3 {
            self.require_version(4, "a history with a value_len_max over 2 MiB")?;
        }
        if !after.has_history() || before.is_some_and(|before| before.has_history() && before.id == after.id) {
            return Ok(());
        }
        let histories = Vec::from_iter(self.buckets().filter(|bucket| bucket.has_history()));
        if histories.len() >= HISTORIES_MAX_OF_VERSION_3 {
            self.require_version(VERSION_OF_2_0, "a history beyond the 128th, deleted buckets included")?;
        }
        if histories.iter().filter(|bucket| !bucket.is_kept_for_its_stream()).count() >= HISTORIES_MAX {
            let cause = format!(
                "limit of {HISTORIES_MAX} buckets with a history reached, deleted and truncated ones included: `cartwheel bucket list` names these, and `cartwheel bucket delete` purges them"
            );
            return Err(RequestError::BadBucket { cause });
        }
        Ok(())
    }

    /// The policy under which the nodes keep a bucket that this edit deletes or truncates, if it has a history.
    pub(super) fn kept_after(
        &self,
        bucket: &Bucket,
        change: &BucketEdit,
        verified: Option<WallTime>,
    ) -> Result<Option<Bucket>, RequestError> {
        if !bucket.has_history() || bucket.is_deleted() || !matches!(change, BucketEdit::Truncate | BucketEdit::Delete)
        {
            return Ok(None);
        }
        // A clock that is behind would end the retention early.
        let Some(now) = verified else {
            let cause = "a deleted bucket is kept from the cluster time on, which is not verified: \
                         start a majority of the members, and correct their clocks";
            return Err(RequestError::LayoutUndecided { cause: cause.to_owned() });
        };
        Ok(Some(self.set_policy(bucket).deleted_at(now)))
    }
}
