//! Bulk loads in the cluster metadata (BACKUP.md, "Bulk loads").
//!
//! ```text
//!   begin: a hidden bucket ─► renew … ─► seal the empty bucket ─► survey its members ─► commit: the name
//! ```

use std::sync::Arc;

use super::NewBucket;
use crate::bucket::{Bucket, LOAD_PREFIX, is_of_nodes};
use crate::entropy::Entropy;
use crate::key::BucketId;
use crate::limits::{BUCKET_NAME_LEN_MAX, LEASES_MAX, LEASES_OF_BUCKET_MAX};
use crate::message::client::{BucketEdit, RequestError};
use crate::message::hello::VERSION_OF_2_0;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, Load, Metadata, Seal};
use crate::table::{Index, TableSchema};
use crate::time::WallTime;
use crate::version::{GenerationTag, Origin};

/// A request to begin a load, with what its node adds.
#[derive(Clone, Debug)]
pub struct NewLoad {
    pub name: String,
    pub source: u64,
    pub may_resume: bool,
    pub restored: Option<Box<Bucket>>,
    /// The generation that the node's shards use.
    pub generation: GenerationTag,
    /// The verified time, and a time that no node's clock has reached.
    pub times: (WallTime, WallTime),
}

impl Ring {
    /// The layout with a hidden bucket for the load, or with an earlier load renewed.
    pub fn with_load(&self, new: &NewLoad, entropy: &mut dyn Entropy) -> Result<Epoch, RequestError> {
        self.require_version(VERSION_OF_2_0, "a bulk load")?;
        self.check_not_restoring()?;
        let NewLoad { name, source, restored, times: (now, latest), .. } = new;
        let policy = self.loaded_policy(name, restored.as_deref(), now.0, entropy)?;
        let earlier = self.load_of(name, *source).map(|(id, _)| id);
        if let Some(id) = earlier
            && new.may_resume
            && self.bucket_of(id).is_some_and(|hidden| fits(hidden, &policy))
        {
            return self.with_progress(name, id, 0);
        }
        let loads = &self.leases().loads;
        let is_full = loads.len() >= LEASES_MAX
            || restored.is_none() && loads.values().filter(|load| load.name == *name).count() >= LEASES_OF_BUCKET_MAX;
        if earlier.is_none() && is_full {
            return Err(bad(
                "too many loads are unfinished: delete those that `cartwheel bucket list` names".to_owned()
            ));
        }
        self.check_room_for_a_bucket()?;
        let hidden = hidden(&policy, self.fresh_id(&policy, entropy));
        let load = Load {
            name: name.clone(),
            source: *source,
            restored: restored.clone(),
            origin: Origin::new(entropy.next_u64(), new.generation),
            began_ms: now.0,
            round_ms: latest.0.max(self.layout.state().epoch.metadata.round_floor_ms),
            progress: 0,
            renewals: 0,
            seal: None,
        };
        Ok(self.revised(|metadata| {
            if let Some(id) = earlier {
                metadata.drop_load(id);
            }
            metadata.leases.loads.insert(hidden.id, load);
            metadata.buckets.push(hidden);
        }))
    }

    pub fn load_of(&self, name: &str, source: u64) -> Option<(BucketId, &Load)> {
        let found = self.leases().loads.iter().find(|(_, load)| load.name == name && load.source == source);
        found.map(|(id, load)| (*id, load))
    }

    /// The load with this id into the bucket `name`, on which its sender has a role.
    pub fn load(&self, name: &str, id: BucketId) -> Result<&Load, RequestError> {
        let load = self.leases().loads.get(&id).filter(|load| load.name == name);
        load.ok_or_else(|| bad("the load was deleted or replaced, or has been idle for an hour: run it again".into()))
    }

    pub fn with_progress(&self, name: &str, id: BucketId, progress: u64) -> Result<Epoch, RequestError> {
        let load = self.load(name, id)?;
        Ok(self.with_changed_load(
            id,
            Load { progress: progress.max(load.progress), renewals: load.renewals + 1, ..load.clone() },
        ))
    }

    /// The layout in which no client can write the bucket that the load will replace; `None` if none can now.
    pub fn with_seal(&self, name: &str, id: BucketId) -> Result<Option<Epoch>, RequestError> {
        if self.has_committed(name, id) {
            return Ok(None);
        }
        let (load, bucket) = (self.load(name, id)?, self.bucket(name).ok().map(|bucket| bucket.id));
        if load.seal.map(|seal| seal.bucket) == bucket {
            return Ok(None);
        }
        let revision = self.layout.state().epoch.metadata.revision.saturating_add(1);
        let seal = bucket.map(|bucket| Seal { bucket, revision });
        Ok(Some(self.with_changed_load(id, Load { seal, ..load.clone() })))
    }

    pub fn without_seal(&self, name: &str, id: BucketId) -> Option<Epoch> {
        let load = self.load(name, id).ok().filter(|load| load.seal.is_some())?;
        Some(self.with_changed_load(id, Load { seal: None, ..load.clone() }))
    }

    pub fn without_load(&self, name: &str, id: BucketId) -> Option<Epoch> {
        self.load(name, id).ok()?;
        Some(self.revised(|metadata| metadata.drop_load(id)))
    }

    /// Whether the loaded bucket has its name.
    pub fn has_committed(&self, name: &str, id: BucketId) -> bool {
        self.bucket_of(id).is_some_and(|bucket| bucket.original_name() == name)
    }

    /// The layout in which the loaded bucket has its name; `None` if it has it already. `seal` is the seal under which
    /// the members have found the former bucket empty.
    pub fn with_committed_load(
        &self,
        (name, id): (&str, BucketId),
        seal: Option<Seal>,
        now: WallTime,
        entropy: &mut dyn Entropy,
    ) -> Result<Option<Epoch>, RequestError> {
        if self.has_committed(name, id) {
            return Ok(None);
        }
        let (load, former) = (self.load(name, id)?, self.bucket(name).ok());
        if load.seal != seal || seal.map(|seal| seal.bucket) != former.map(|former| former.id) {
            return Err(RequestError::overloaded());
        }
        let hidden = self.bucket_of(id).ok_or_else(RequestError::overloaded)?;
        let mut policy = Bucket { id, ..self.loaded_policy(name, load.restored.as_deref(), now.0, entropy)? };
        if former.is_none() {
            let hidden = self.set_policy(hidden);
            policy = Bucket { keyspace: hidden.keyspace, ..policy.with_n(hidden.n) };
        }
        if !fits(hidden, &policy) {
            return Err(bad(format!("the policy of {name} has changed during the load: run it again")));
        }
        let kept = match former {
            Some(former) => self.kept_after(former, &BucketEdit::Truncate, Some(now))?,
            None => None,
        };
        Ok(Some(self.revised(|metadata| {
            if let Some(former) = former {
                metadata.replace(former.id, kept);
            }
            metadata.buckets.retain(|bucket| bucket.id != id);
            metadata.leases.loads.remove(&id);
            // A proposer that has caught up with a slice may lack loaded records, so all rounds have to end.
            if policy.is_linearizable() {
                metadata.round_floor_ms = metadata.round_floor_ms.saturating_add(1);
            }
            metadata.buckets.push(policy);
        })))
    }

    fn with_changed_load(&self, id: BucketId, load: Load) -> Epoch {
        self.revised(|metadata| drop(metadata.leases.loads.insert(id, load)))
    }

    /// The policy that the bucket `name` has after a load, but for its id. Fails if the cluster can't have it.
    fn loaded_policy(
        &self,
        name: &str,
        restored: Option<&Bucket>,
        now_ms: u64,
        entropy: &mut dyn Entropy,
    ) -> Result<Bucket, RequestError> {
        if is_of_nodes(name) {
            return Err(bad(format!("only the nodes write the bucket {name:.64}")));
        }
        let Ok(former) = self.bucket(name) else {
            let unknown = || RequestError::UnknownBucket { name: name.chars().take(BUCKET_NAME_LEN_MAX).collect() };
            let mut policy =
                Bucket { name: name.to_owned(), redis_database: None, ..restored.ok_or_else(unknown)?.clone() };
            if let Some(schema) = &mut policy.table {
                Arc::make_mut(schema).prepare_restored();
            }
            let created = self.with_bucket(policy.resolved().with_history_for_stream(), entropy)?;
            return match created {
                NewBucket::Next(epoch) => epoch.metadata.buckets.last().cloned().ok_or_else(unknown),
                NewBucket::Exists(bucket) => Ok(bucket),
            };
        };
        let mut policy = self.set_policy(former).clone();
        match (restored, &policy.table) {
            // A user who may only write must end no cursor, and evade no limit.
            (None, _) if policy.has_feed() || policy.quota_bytes > 0 || policy.rate_limit > 0 => {
                return Err(bad(format!("{name} has a change feed, a quota or a rate limit: write its keys instead")));
            }
            (Some(restored), Some(schema)) => {
                let schema = restored_schema(schema, restored.table.as_deref());
                policy = policy.with_schema(Arc::new(schema));
            }
            _ => {}
        }
        let policy = policy.with_first_history().with_next_stream(now_ms);
        policy.check(usize::MAX).map_err(|error| bad(error.to_string()))?;
        self.check_new_history(None, &policy)?;
        self.layout.state().epoch.metadata.check_room_for_schema(Some(former), &policy)?;
        Ok(policy)
    }
}

impl Metadata {
    fn drop_load(&mut self, id: BucketId) {
        self.buckets.retain(|bucket| bucket.id != id);
        self.leases.loads.remove(&id);
        self.note_deleted(id);
    }

    /// Deletes the empty bucket that a load replaces. `kept` is its policy if its history outlives it.
    fn replace(&mut self, id: BucketId, kept: Option<Bucket>) {
        self.buckets.retain(|bucket| bucket.id != id);
        match kept {
            Some(mut kept) => {
                if let Some(deletion) = &mut kept.deletion {
                    deletion.is_replaced = true;
                }
                self.buckets.push(kept);
            }
            None => {
                self.feeds.retain(|(own, _)| *own != id);
                self.note_deleted(id);
            }
        }
        let replaced = &mut self.leases.replaced;
        replaced.drain(..(replaced.len() + 1).saturating_sub(LEASES_MAX));
        replaced.push(id);
    }
}

/// The next schema of a table into which another is restored: it gains the global indexes that it lacks, and keeps its
/// stream. Its time to live is off, as [`TableSchema::prepare_restored`] explains.
fn restored_schema(own: &TableSchema, restored: Option<&TableSchema>) -> TableSchema {
    let mut next = own.clone();
    for index in restored.into_iter().flat_map(TableSchema::global_indexes) {
        if own.index(&index.name).is_none() {
            next.indexes.push(Index { number: 0, ..index.clone() });
        }
    }
    next.prepare_restored();
    next.stream = own.stream;
    next.revision = own.revision.saturating_add(1);
    next.number_new_indexes();
    next
}

/// The policy of a bucket while it is filled: it has only what shapes its records.
fn hidden(policy: &Bucket, id: BucketId) -> Bucket {
    let mut table = policy.table.clone();
    if let Some(schema) = table.as_mut().map(Arc::make_mut) {
        schema.indexes.retain(|index| !index.is_global);
        (schema.stream, schema.is_history_for_stream, schema.is_protected) = (None, false, false);
    }
    Bucket {
        id,
        name: format!("{LOAD_PREFIX}{:.32}.{:08x}", policy.name, id.0),
        table,
        feed_retention_ms: 0,
        history_ms: 0,
        history_number: 0,
        quota_bytes: 0,
        rate_limit: 0,
        redis_database: None,
        ..policy.clone()
    }
}

/// Whether the records of a hidden bucket are valid under a policy.
fn fits(hidden: &Bucket, policy: &Bucket) -> bool {
    let shape = |bucket: &Bucket| {
        let table = bucket.table.as_ref().map(|schema| {
            let local_indexes = Vec::from_iter(schema.local_indexes().cloned());
            (schema.key.clone(), local_indexes, schema.ttl.clone(), schema.ttl_delay_ms)
        });
        let Bucket { conflict, durability, value_type, ordered, partitioned, ttl_ms, .. } = *bucket;
        (bucket.keyspace(), conflict, durability, value_type, ordered, partitioned, ttl_ms, table)
    };
    shape(hidden) == shape(policy) && hidden.key_len_max <= policy.key_len_max
}

fn bad(cause: String) -> RequestError {
    RequestError::BadBucket { cause }
}
