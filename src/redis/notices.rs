//! What the Redis port of a node has met that an operator should know.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::arguments::printable;
use crate::message::client::{LargeCollection, RedisStatus};
use crate::time::Moment;

/// How long the status names a refused command.
const REFUSAL_SHOWN: Duration = Duration::from_secs(15 * 60);

/// The most large collections that a node keeps track of.
const COLLECTIONS_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct Notices {
    /// How often each command was refused, and when last.
    refusals: BTreeMap<String, (u64, Moment)>,
    /// The collections near their limit, by database and key.
    collections: BTreeMap<(u8, Bytes), LargeCollection>,
}

impl Notices {
    /// Returns whether the command was refused for the first time.
    pub fn note_refusal(&mut self, command: &str, now: Moment) -> bool {
        let (count, last) = self.refusals.entry(command.to_owned()).or_default();
        *count += 1;
        *last = now;
        *count == 1
    }

    pub fn refusals(&self) -> BTreeMap<String, u64> {
        self.refusals.iter().map(|(command, (count, _))| (command.clone(), *count)).collect()
    }

    /// Notes a collection of `bytes` that is near its `limit`.
    pub fn note_collection(&mut self, database: u8, key: &[u8], bytes: usize, limit: usize) {
        let collection = LargeCollection { database, key: printable(key), bytes: bytes as u64, limit: limit as u64 };
        self.collections.insert((database, Bytes::copy_from_slice(key)), collection);
        if self.collections.len() > COLLECTIONS_MAX
            && let Some((smallest, _)) = self.collections.iter().min_by_key(|(_, collection)| collection.bytes)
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

    pub fn status(&self, now: Moment) -> RedisStatus {
        let recent = self.refusals.iter().filter(|(_, (_, last))| now.since(*last) < REFUSAL_SHOWN);
        RedisStatus {
            refused_commands: recent.map(|(command, _)| command.clone()).collect(),
            large_collections: self.collections.values().cloned().collect(),
        }
    }
}
