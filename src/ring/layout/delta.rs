//! The difference between two metadata revisions of one epoch, which nodes send instead of the whole layout.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::epoch::{Epoch, Revision};
use super::metadata::{FeedState, Metadata};
use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::keyspace::{Keyspace, Replication};
use crate::message::encode_stored;
use crate::ring::layout::Users;

/// What one metadata revision changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataDelta {
    /// The revision that the delta applies to.
    pub after: Revision,
    /// The hash of the resulting epoch, with the ids of its buckets in place of their policies.
    checksum: u64,
    buckets: Vec<Piece<Bucket>>,
    deleted: Vec<Piece<BucketId>>,
    feeds: Vec<Piece<(BucketId, FeedState)>>,
    commands: Vec<Piece<u64>>,
    /// `None` if the users stay the same.
    users: Option<Users>,
    /// The new metadata without the five fields above.
    rest: Metadata,
    staged_replication: BTreeMap<Keyspace, Replication>,
}

/// A part of a changed list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Piece<T> {
    /// The next `len` items of the old list after `skipped` items.
    Kept {
        skipped: usize,
        len: usize,
    },
    New(T),
}

impl MetadataDelta {
    /// The delta from `base` to its successor; `None` if more than the metadata and the staged replication differ.
    pub fn between(base: &Epoch, next: &Epoch) -> Option<Self> {
        if next.number != base.number || next.after != base.revision() {
            return None;
        }
        let old = &base.metadata;
        let mut outline = next.clone();
        let buckets = std::mem::take(&mut outline.metadata.buckets);
        let mut rest = outline.metadata.clone();
        let users = std::mem::take(&mut rest.users);
        let delta = Self {
            after: next.after,
            checksum: checksum(&outline, &buckets),
            buckets: pieces(&old.buckets, &buckets),
            deleted: pieces(&old.deleted, &std::mem::take(&mut rest.deleted)),
            feeds: pieces(&old.feeds, &std::mem::take(&mut rest.feeds)),
            commands: pieces(&old.commands, &std::mem::take(&mut rest.commands)),
            users: (users != old.users).then_some(users),
            rest,
            staged_replication: next.staged_replication.clone(),
        };
        (delta.outline_after(base)? == outline).then_some(delta)
    }

    /// The successor of `base`; `None` unless `base` is the epoch that the delta was made from.
    pub fn apply(&self, base: &Epoch) -> Option<Epoch> {
        if base.revision() != self.after {
            return None;
        }
        let mut next = self.outline_after(base)?;
        let buckets = joined(&base.metadata.buckets, &self.buckets)?;
        if checksum(&next, &buckets) != self.checksum {
            return None;
        }
        next.metadata.buckets = buckets.into();
        Some(next)
    }

    /// The successor of `base` without its buckets.
    fn outline_after(&self, base: &Epoch) -> Option<Epoch> {
        let old = &base.metadata;
        let metadata = Metadata {
            deleted: joined(&old.deleted, &self.deleted)?,
            feeds: joined(&old.feeds, &self.feeds)?,
            commands: joined(&old.commands, &self.commands)?,
            users: self.users.as_ref().unwrap_or(&old.users).clone(),
            ..self.rest.clone()
        };
        let staged_replication = self.staged_replication.clone();
        Some(Epoch { after: self.after, metadata, staged_replication, ..base.clone() })
    }
}

/// Hashes an epoch with only the ids of its buckets, since the policies of thousands of tables take megabytes. Two
/// histories with the same revision differ in `outline` too: in their lineages, the random ids of their commands, or
/// the backups that they restore.
fn checksum(outline: &Epoch, buckets: &[Bucket]) -> u64 {
    let ids = Vec::from_iter(buckets.iter().map(|bucket| bucket.id));
    xxh3_64(&encode_stored(&(outline, ids)))
}

/// Encodes `new` as runs of items kept from `old`, and new items.
fn pieces<T: Clone + PartialEq>(mut old: &[T], new: &[T]) -> Vec<Piece<T>> {
    let mut pieces = Vec::new();
    for item in new {
        let Some(skipped) = old.iter().position(|known| known == item) else {
            pieces.push(Piece::New(item.clone()));
            continue;
        };
        old = &old[skipped + 1..];
        match pieces.last_mut() {
            Some(Piece::Kept { len, .. }) if skipped == 0 => *len += 1,
            _ => pieces.push(Piece::Kept { skipped, len: 1 }),
        }
    }
    pieces
}

/// The inverse of `pieces`; `None` if the pieces don't fit `old`.
fn joined<T: Clone>(mut old: &[T], pieces: &[Piece<T>]) -> Option<Vec<T>> {
    let mut new = Vec::new();
    for piece in pieces {
        match piece {
            Piece::Kept { skipped, len } => {
                let (kept, rest) = old.get(*skipped..)?.split_at_checked(*len)?;
                new.extend_from_slice(kept);
                old = rest;
            }
            Piece::New(item) => new.push(item.clone()),
        }
    }
    Some(new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_buckets(count: u32) -> Epoch {
        let bucket = |id: u32| Bucket { id: BucketId(id), name: format!("bucket-{id}"), ..Bucket::default_bucket(3) };
        Epoch::first(Vec::new(), 8).revised(|metadata| {
            metadata.buckets = Vec::from_iter((1..=count).map(bucket)).into();
            metadata.commands = (1..=256).map(|request| request << 40).collect();
        })
    }

    #[test]
    fn a_change_among_300_buckets_takes_a_hundredth_of_the_layout() {
        let base = with_buckets(300);
        let next = base.revised(|metadata| {
            metadata.buckets[120].quota_bytes = 7;
            let deleted = metadata.buckets.remove(17);
            metadata.deleted.push(deleted.id);
            metadata.commands.remove(0);
            metadata.commands.push(1);
        });
        let delta = MetadataDelta::between(&base, &next).unwrap();
        assert_eq!(delta.apply(&base).as_ref(), Some(&next));
        let (delta_len, whole_len) = (encode_stored(&delta).len(), encode_stored(&next).len());
        assert!(delta_len * 100 < whole_len, "{delta_len} of {whole_len} bytes");
    }

    #[test]
    fn a_delta_applies_only_to_its_own_base() {
        let base = with_buckets(3);
        let next = base.revised(|metadata| metadata.last_backup_ms = 1);
        let delta = MetadataDelta::between(&base, &next).unwrap();
        let mut rival = base.clone();
        rival.metadata.buckets[0].quota_bytes = 7;
        rival.metadata.commands[255] = 7;
        for other in [rival, with_buckets(2), Epoch { owners: Vec::new(), ..base.clone() }, next.clone()] {
            assert_eq!(delta.apply(&other), None);
        }
        assert_eq!(MetadataDelta::between(&base, &Epoch { owners: Vec::new(), ..next }), None);
    }
}
