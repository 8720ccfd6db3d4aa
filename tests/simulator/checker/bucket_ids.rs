//! The ids that a bucket has had: each truncation and deletion retires one id, with all keys that were written to it.
//!
//! A node that is cut off serves a retired id until it learns of the change (DATA_TYPES.md), so operations are compared
//! by the id that their contexts are sealed with, not by time.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel::version::Context;

use crate::cluster::secret;
use crate::history::{BucketKey, Command, History, NEVER, TypedBucket};

/// The longest time from a node's saving of a layout until the history has it.
pub(super) const LOOK_LAG: Duration = Duration::from_millis(100);

pub(super) struct BucketIds<'a> {
    history: &'a History,
    /// Every id that any layout has named, with the name of its bucket if a layout has shown that.
    names: BTreeMap<BucketId, Option<&'a str>>,
    /// The ids that are retired in the end, with the time at which that was first seen.
    retired: BTreeMap<BucketId, Duration>,
}

impl<'a> BucketIds<'a> {
    pub(super) fn of(history: &'a History) -> Self {
        let (mut names, mut retired) = (BTreeMap::new(), BTreeMap::new());
        for (at, metadata) in &history.metadata {
            names.extend(metadata.buckets.iter().map(|bucket| (bucket.id, Some(bucket.original_name()))));
            let kept = metadata.buckets.iter().filter(|bucket| bucket.is_deleted()).map(|bucket| &bucket.id);
            let deleted = Vec::from_iter(metadata.deleted.iter().chain(kept));
            retired.retain(|id, _| deleted.contains(&id));
            for id in deleted {
                names.entry(*id).or_insert(None);
                retired.entry(*id).or_insert(*at);
            }
        }
        Self { history, names, retired }
    }

    /// The id that a context is sealed with; `None` for an empty context.
    pub(super) fn of_context(&self, key: &BucketKey, context: &[u8]) -> Option<BucketId> {
        let opens = |id: &BucketId| Context::open(context, &secret(), *id, key.key.as_bytes()).is_ok();
        self.names.keys().copied().find(|id| !context.is_empty() && opens(id))
    }

    /// The id of a bucket at the end of the run.
    pub(super) fn last(&self, name: &str) -> Option<BucketId> {
        let (_, metadata) = self.history.metadata.last()?;
        metadata.buckets.iter().find(|bucket| bucket.name == name).map(|bucket| bucket.id)
    }

    pub(super) fn retired_at(&self, id: BucketId) -> Duration {
        self.retired.get(&id).copied().unwrap_or(NEVER)
    }

    /// The times at which the ids of a bucket were retired.
    pub(super) fn retirements(&self, bucket: TypedBucket) -> Vec<Duration> {
        self.retired.iter().filter(|(id, _)| self.names[id] == Some(bucket.name())).map(|(_, at)| *at).collect()
    }

    /// The truncations and deletions of a bucket that may have taken effect.
    pub(super) fn resets(&self, bucket: TypedBucket) -> impl Iterator<Item = &'a Command> + use<'a> {
        let commands = self.history.commands.iter();
        commands.filter(move |command| command.empties == Some(bucket) && command.span.is_possible())
    }

    /// The time until which the bucket surely has its first id.
    pub(super) fn first_reset(&self, bucket: TypedBucket) -> Duration {
        self.resets(bucket).map(|reset| reset.span.asked).min().unwrap_or(NEVER)
    }
}
