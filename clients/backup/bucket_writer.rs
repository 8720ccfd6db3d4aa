//! The bucket into which a restore writes, in a running cluster. Its values are written as a client writes them, with new
//! dots: tombstone GC may have closed the origins of a backup's dots.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::cluster::auth::check_not_of_nodes;
use cartwheel::message::Message;
use cartwheel::message::client::{ErrorKind, Put, RequestError};
use cartwheel::table::KeySchema;
use cartwheel::time::WallTime;
use cartwheel_client::{BucketUpdate, Client, Error};
use futures::{StreamExt, TryStreamExt, stream};

use crate::error::BackupError;
use crate::host::{Event, Host};
use crate::item_value::{ItemValue, increments, now_ms, time_of};
use crate::meter::{Meter, Totals};
use crate::nodes::Target;
use crate::restore_table::{self, Indexes};

const KEYS_AT_ONCE: usize = 32;

/// The client retries a write for this long, which outlasts the restart of a node.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRIES: u32 = 100;

/// The keys that may be refused before the restore stops.
const FAILURES_MAX: u64 = 100;

pub struct BucketWriter<'a> {
    target: &'a Target<'a>,
    host: &'a dyn Host,
    client: Client,
    original: &'a Bucket,
    policy: Bucket,
    is_new: bool,
    failed: u64,
    pub totals: Totals,
}

/// What a write does to a key of the new bucket.
pub enum KeyWrite {
    /// Adds the values of a copied key, unless a client has written that key.
    Copy(Vec<ItemValue>),
    /// Replaces or deletes the value of a register.
    Replace(Option<ItemValue>),
}

impl<'a> BucketWriter<'a> {
    /// Checks that the bucket `name` is missing or empty, and changes nothing.
    pub async fn open(
        target: &'a Target<'a>,
        host: &'a dyn Host,
        original: &'a Bucket,
        name: &str,
    ) -> Result<Self, BackupError> {
        for name in [original.original_name(), name] {
            let refused = |refusal| Error::Refused { refusal, attempts: Vec::new() };
            check_not_of_nodes(Put::KIND, Some(name)).map_err(refused)?;
        }
        let client = (target.builder)().timeout(WRITE_TIMEOUT).retries(RETRIES).build().await?;
        // Another bucket may be that Redis database by now, and its clients must not see a half-restored bucket. A history
        // would keep a second copy of every key.
        let mut policy = Bucket { name: name.to_owned(), redis_database: None, history_ms: 0, ..original.clone() }
            .with_first_history();
        // In another cluster, the keyspace with this number may have other replicas: `None` lets the bucket's n choose one.
        if let Some(keyspace) = policy.keyspace {
            let is_known = target.client.buckets().await?.iter().any(|bucket| bucket.keyspace() == keyspace);
            let replicas = target.client.ring().await?.preference_lists(keyspace).1;
            if replicas < policy.n || !is_known && keyspace.initial_n() != policy.n {
                policy.keyspace = None;
            }
        }
        let is_new = check_target(target.client, &policy).await?.is_none();
        Ok(Self { target, host, client, original, policy, is_new, failed: 0, totals: Totals::default() })
    }

    /// The time before which values have expired, and are not restored.
    pub fn time_of_expiry(&self) -> WallTime {
        self.original.time_of_expiry(WallTime(now_ms(&self.client)))
    }

    /// Checks the bucket again, and creates it or prepares it for the keys.
    pub async fn begin(&mut self) -> Result<(), BackupError> {
        let Self { target, policy, .. } = self;
        let existing = check_target(target.client, policy).await?;
        self.is_new = existing.is_none();
        if self.is_new {
            let unlimited = Bucket { quota_bytes: 0, rate_limit: 0, ..policy.clone() };
            target.client.create_bucket(restore_table::while_loading(unlimited)).await?;
        } else if policy.is_linearizable() {
            target.client.raise_versions(&policy.name).await?;
            let indexes = policy.table.as_ref().map_or(&[][..], |schema| &schema.indexes);
            restore_table::prepare(&self.client, &policy.name, Indexes::Without(indexes)).await?;
        }
        restore_table::note_time_to_live(self.host, &policy.name, existing.as_ref().unwrap_or(policy));
        Ok(())
    }

    /// Writes distinct keys, and returns when all have ended.
    pub async fn write(
        &mut self,
        meter: &Meter<'_>,
        keys: impl IntoIterator<Item = (Bytes, KeyWrite)>,
    ) -> Result<(), BackupError> {
        let (policy, now) = (&self.policy, self.time_of_expiry());
        let bucket = &self.client.bucket(&policy.name);
        let writes = stream::iter(keys).map(async |(key, key_write)| {
            let values = match &key_write {
                KeyWrite::Copy(values) => values,
                KeyWrite::Replace(value) => value.as_slice(),
            };
            let bytes = key.len() + values.iter().map(|value| value.bytes.len()).sum::<usize>();
            meter.pace(bytes).await;
            let mut totals = Totals { bytes: bytes as u64, ..Totals::default() };
            let written = match key_write {
                KeyWrite::Copy(values) => {
                    totals.records = 1;
                    write(bucket, policy, &key, values).await
                }
                KeyWrite::Replace(value) => {
                    totals.corrected_keys = 1;
                    match value.filter(|value| !value.has_expired(now.0)) {
                        Some(value) => value.put(bucket, &key).await.map(drop),
                        None => bucket.delete(&key).await.map(drop),
                    }
                }
            };
            written.map(|()| totals).map_err(|cause| (key.escape_ascii().to_string(), Box::new(cause)))
        });
        let mut writes = writes.buffer_unordered(KEYS_AT_ONCE);
        while let Some(written) = writes.next().await {
            match written {
                Ok(totals) => self.totals += totals,
                Err((key, cause)) if self.failed < FAILURES_MAX && is_of_one_key(&cause, policy) => {
                    self.failed += 1;
                    self.host.report(Event::Note(&format!("the key {key} was not restored: {cause}")));
                }
                Err((key, cause)) => return Err(BackupError::Interrupted { bucket: policy.name.clone(), key, cause }),
            }
        }
        Ok(())
    }

    /// Gives the bucket what it lacked during the writes: indexes, limits, and under its own name its history.
    pub async fn finish(self) -> Result<Totals, BackupError> {
        let Self { client, host, original, policy, .. } = &self;
        let name = &policy.name;
        if let Some(schema) = &policy.table {
            restore_table::prepare(client, name, Indexes::With(&schema.indexes)).await?;
        }
        if self.is_new && (policy.quota_bytes, policy.rate_limit) != (0, 0) {
            let (quota_bytes, rate_limit) = (Some(policy.quota_bytes), Some(policy.rate_limit));
            client.update_bucket(name, BucketUpdate { quota_bytes, rate_limit, ..BucketUpdate::default() }).await?;
        }
        if self.is_new && original.has_history() {
            let update = BucketUpdate { history_ms: Some(original.history_ms), ..BucketUpdate::default() };
            let advice = format!("`cartwheel bucket update {name} --history DURATION` turns one on");
            if name != original.original_name() {
                host.report(Event::Note(&format!("the new bucket has no history: {advice}")));
            } else if let Err(error) = self.target.client.update_bucket(name, update).await {
                host.report(Event::Note(&format!("warning: the bucket may have no history ({error}): {advice}")));
            }
        }
        if self.is_new
            && let Some(number) = original.redis_database
        {
            host.report(Event::Note(&format!(
                "the new bucket is no Redis database: `cartwheel bucket update {name} --redis-database {number}` gives it the number that it has in the backup"
            )));
        }
        if self.failed > 0 {
            return Err(BackupError::KeysFailed { bucket: name.clone(), failed: self.failed });
        }
        Ok(self.totals)
    }
}

/// Returns the target bucket, if it exists. Refuses one of another type, conflict rule or primary key, and one that has
/// keys, since old values would become siblings of newer ones.
async fn check_target(client: &Client, policy: &Bucket) -> Result<Option<Bucket>, BackupError> {
    let bucket = policy.name.clone();
    match client.buckets().await?.into_iter().find(|own| own.name == bucket) {
        None => Ok(None),
        Some(own)
            if (own.value_type, own.conflict) != (policy.value_type, policy.conflict)
                || primary_key(&own) != primary_key(policy) =>
        {
            Err(BackupError::BucketDiffers { bucket })
        }
        Some(_) if client.bucket(&bucket).keys().boxed_local().try_next().await?.is_some() => {
            Err(BackupError::BucketNotEmpty { bucket })
        }
        Some(own) => Ok(Some(own)),
    }
}

fn primary_key(bucket: &Bucket) -> Option<&KeySchema> {
    bucket.table.as_ref().map(|schema| &schema.key)
}

async fn write(
    bucket: &cartwheel_client::Bucket,
    policy: &Bucket,
    key: &[u8],
    values: Vec<ItemValue>,
) -> Result<(), Error> {
    // A map takes only one of two fields with one name, which must not keep its other fields from being restored.
    let mut refused = Ok(());
    for value in values {
        match policy.value_type {
            ValueType::Counter => write_total(bucket, key, &value).await?,
            ValueType::Set => drop(value.add_to(bucket, key).await?),
            ValueType::Map => {
                for update in value.updates(&bucket.map(key)).unwrap_or_default() {
                    match update.await {
                        Err(error) if matches!(error.refusal(), Some(RequestError::WrongType { .. })) => {
                            refused = Err(error);
                        }
                        updated => drop(updated?),
                    }
                }
            }
            // Write only if absent: a client's write is newer than the backup, whatever the timestamps say.
            ValueType::Bytes if policy.conflict.keeps_greatest_stamp() => {
                match value.put(bucket, key).if_absent().await {
                    Err(error) if !matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => {
                        return Err(error);
                    }
                    _ => {}
                }
            }
            ValueType::Bytes => drop(value.put(bucket, key).await?),
        }
    }
    refused
}

async fn write_total(bucket: &cartwheel_client::Bucket, key: &[u8], total: &ItemValue) -> Result<(), Error> {
    for delta in increments(String::from_utf8_lossy(&total.bytes).parse().unwrap_or(0)) {
        let increment = bucket.counter(key).add(delta);
        match total.expires_ms {
            None | Some(0) => increment.no_expiry().await?,
            Some(at) => increment.expires_at(time_of(at)).await?,
        };
    }
    Ok(())
}

/// Whether the other keys can still be written: the key exceeds a limit, or is a counter whose increment is in doubt.
fn is_of_one_key(error: &Error, policy: &Bucket) -> bool {
    matches!(error.kind(), ErrorKind::FixRequest | ErrorKind::Conflict)
        || matches!(policy.value_type, ValueType::Counter | ValueType::Map) && error.outcome_is_unknown()
}
