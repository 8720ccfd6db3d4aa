//! What the Redis port of a node has met that an operator should know.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use crate::key::BucketId;
use crate::message::client::{LargeCollection, RedisStatus};
use crate::ring::Ring;
use crate::time::Moment;

/// How long the status names a command.
const COMMAND_SHOWN: Duration = Duration::from_secs(15 * 60);

/// The most large collections that a node keeps track of.
const COLLECTIONS_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct RedisNotices {
    pub refused: CommandCounts,
    /// The commands that have run key by key, since they were too large for a transaction.
    pub non_atomic: CommandCounts,
    /// The collections near their limit, by database and key.
    collections: BTreeMap<(u8, Bytes), (LargeCollection, BucketId)>,
}

/// How often something has happened to each command, and when last.
#[derive(Debug, Default)]
pub struct CommandCounts(BTreeMap<String, (u64, Moment)>);

impl CommandCounts {
    /// Counts one occurrence of a command. Returns whether it is the first.
    pub fn note(&mut self, command: &str, now: Moment) -> bool {
        let (count, last) = self.0.entry(command.to_owned()).or_default();
        *count += 1;
        *last = now;
        *count == 1
    }

    pub fn totals(&self) -> BTreeMap<String, u64> {
        self.0.iter().map(|(command, (count, _))| (command.clone(), *count)).collect()
    }

    fn recent(&self, now: Moment) -> Vec<String> {
        let recent = self.0.iter().filter(|(_, (_, last))| now.since(*last) < COMMAND_SHOWN);
        recent.map(|(command, _)| command.clone()).collect()
    }
}

impl RedisNotices {
    /// Notes a collection of `bytes` that is near its `limit`. `name` is the printable form of its key.
    pub fn note_collection(
        &mut self,
        (database, bucket): (u8, BucketId),
        key: &[u8],
        name: String,
        bytes: usize,
        limit: usize,
    ) {
        let collection = LargeCollection { database, key: name, bytes: bytes as u64, limit: limit as u64 };
        self.collections.insert((database, Bytes::copy_from_slice(key)), (collection, bucket));
        if self.collections.len() > COLLECTIONS_MAX
            && let Some((smallest, _)) = self.collections.iter().min_by_key(|(_, (collection, _))| collection.bytes)
        {
            self.collections.remove(&smallest.clone());
        }
    }

    pub fn forget_collection(&mut self, database: u8, key: Bytes) {
        self.collections.remove(&(database, key));
    }

    /// The database and the key of each large collection.
    pub fn collections(&self) -> Vec<(u8, Bytes)> {
        self.collections.keys().cloned().collect()
    }

    pub fn status(&self, now: Moment, ring: &Ring) -> RedisStatus {
        // The database may have another bucket by now, whose readers must not see the keys of the former one.
        let current = self
            .collections
            .values()
            .filter(|(own, id)| ring.bucket_of(*id).is_some_and(|bucket| bucket.redis_database == Some(own.database)));
        RedisStatus {
            refused_commands: self.refused.recent(now),
            non_atomic_commands: self.non_atomic.recent(now),
            large_collections: current.map(|(collection, _)| collection.clone()).collect(),
        }
    }
}
