//! The Redis databases: buckets that have a number (REDIS.md, "Databases").
//!
//! A node resolves a number by its own copy of the metadata, which may be old. If two nodes served different buckets
//! under one number, `SET NX` would have two winners. So a number never passes from bucket to bucket in one revision,
//! and a number that a bucket has released is reused only once every node has saved a revision in which it is free.

use std::sync::Arc;

use crate::bucket::{Bucket, RedisAtomicity};
use crate::limits::{KEY_LEN_CEILING, N_DEFAULT, VALUE_LEN_CEILING};
use crate::message::client::RequestError;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, Metadata};
use crate::version::ConflictRule;

/// The databases that exist by default, as in Redis.
pub const DEFAULT_DATABASES: u8 = 16;

/// The meaning of a database number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RedisDatabase {
    Bucket(Arc<Bucket>),
    /// One of the [`DEFAULT_DATABASES`] whose number no bucket has ever had. It reads as empty, and its first write
    /// creates the bucket [`default_database`].
    Unwritten,
    Missing,
}

/// The policy of the bucket that the first write to an unwritten database creates.
pub fn default_database(number: u8) -> Bucket {
    Bucket {
        name: if number == 0 { "redis".to_owned() } else { format!("redis-{number}") },
        conflict: ConflictRule::Linearizable,
        key_len_max: KEY_LEN_CEILING,
        value_len_max: VALUE_LEN_CEILING,
        redis_database: Some(number),
        redis_atomicity: RedisAtomicity::Strict,
        ..Bucket::default_bucket(N_DEFAULT)
    }
}

impl Ring {
    pub fn database(&self, number: u8) -> RedisDatabase {
        if let Some(bucket) = self.databases().get(&number) {
            return RedisDatabase::Bucket(Arc::clone(bucket));
        }
        // Clients must not fill the gap while an operator passes the number to another bucket.
        let was_used = self.layout.state().epoch.metadata.former_databases.contains(&number);
        if number < DEFAULT_DATABASES && !was_used && self.bucket(&default_database(number).name).is_err() {
            return RedisDatabase::Unwritten;
        }
        RedisDatabase::Missing
    }

    /// Refuses a policy whose database number another bucket has.
    pub(super) fn check_database(&self, bucket: &Bucket) -> Result<(), RequestError> {
        if let Some(number) = bucket.redis_database
            && let Some(other) = self.databases().get(&number)
            && other.name != bucket.name
        {
            let name = &other.name;
            let cause = format!(
                "the bucket {name} is the Redis database {number}: choose another number, or first run `cartwheel bucket update {name} --redis-database none`"
            );
            return Err(RequestError::BadBucket { cause });
        }
        Ok(())
    }

    /// The database number that an earlier bucket has released, and `next` assigns again. Every node must have saved
    /// this ring's layout before `next` is proposed.
    pub fn reused_database(&self, next: &Epoch) -> Option<u8> {
        let former = &self.layout.state().epoch.metadata.former_databases;
        former.difference(&next.metadata.former_databases).next().copied()
    }
}

impl Metadata {
    /// Updates `former_databases` for a bucket whose database number changes from `before` to `after`.
    pub(super) fn renumber(&mut self, before: Option<u8>, after: Option<u8>) {
        self.former_databases.extend(before);
        if let Some(number) = after {
            self.former_databases.remove(&number);
        }
    }
}
