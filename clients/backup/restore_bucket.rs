//! The restore of one bucket into a running cluster. Its values are written as a client writes them, with new dots:
//! tombstone GC may have closed the origins of the backup's dots (decision 89).

use std::time::Duration;

use bytes::Bytes;
use cartwheel::auth::check_not_of_nodes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::crdt::{counter, map};
use cartwheel::key::{BucketId, KeyHash};
use cartwheel::merkle::leaf_of;
use cartwheel::message::Message;
use cartwheel::message::client::{ErrorKind, Put, RequestError};
use cartwheel::message::transaction::{KeyAddress, TransactionRecord};
use cartwheel::register::UnresolvedWrite;
use cartwheel::store::SliceId;
use cartwheel::table::KeySchema;
use cartwheel::time::WallTime;
use cartwheel::version::Record;
use cartwheel_client::{BucketUpdate, Client, Error};
use futures::{StreamExt, TryStreamExt, stream};

use crate::error::BackupError;
use crate::item_value::{ItemValue, expired_values, increments, now_ms, time_of};
use crate::manifest::Manifest;
use crate::meter::{Meter, Totals};
use crate::nodes::Target;
use crate::repository::Repository;
use crate::restore::{RestoreOptions, Restored};
use crate::restore_table::{self, Indexes};
use crate::slice_records::SliceRecords;
use crate::verify::intact_part;

const KEYS_AT_ONCE: usize = 32;

/// The client retries a write for this long, which outlasts the restart of a node.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRIES: u32 = 100;

/// The keys that may be refused before the restore stops.
const FAILURES_MAX: u64 = 100;

/// Writes the keys of the backup's bucket `name` into the bucket `new_name`, which is created, or must be empty.
pub async fn restore_bucket(
    target: &Target<'_>,
    repository: &Repository,
    manifest: &Manifest,
    (name, new_name): (&str, &str),
    options: &RestoreOptions,
) -> Result<Restored, BackupError> {
    let original = bucket_in(manifest, name)?;
    check_not_of_nodes(Put::KIND, Some(name)).map_err(|refusal| Error::Refused { refusal, attempts: Vec::new() })?;
    let client = (target.builder)().timeout(WRITE_TIMEOUT).retries(RETRIES).build().await?;
    // Another bucket may be that Redis database by now, and its clients must not see a half-restored bucket.
    let mut policy = Bucket { name: new_name.to_owned(), redis_database: None, ..original.clone() };
    // In another cluster, the keyspace with this number may have other replicas: `None` lets the bucket's n choose one.
    if let Some(keyspace) = policy.keyspace {
        let is_known = target.client.buckets().await?.iter().any(|bucket| bucket.keyspace() == keyspace);
        let replicas = target.client.ring().await?.preference_lists(keyspace).1;
        if replicas < policy.n || !is_known && keyspace.initial_n() != policy.n {
            policy.keyspace = None;
        }
    }
    // Check the target before the long verification, to fail fast, and again afterwards.
    check_target(target.client, &policy).await?;
    let mut transactions = transaction_segments(manifest);
    let of_bucket = Manifest {
        buckets: vec![original.clone()],
        ..manifest.without(|index, segment| index.keyspace != original.keyspace() || !segment.may_have(original.id))
    };
    let (manifest, mut gaps) = intact_part(repository, &of_bucket, options.rate, options.is_partial).await?;
    if transactions.may_split_transactions && original.is_linearizable() {
        // Without its transaction record, a committed intent would be discarded.
        let (intact, mut more) = intact_part(repository, &transactions, options.rate, options.is_partial).await?;
        more.retain(|gap| gaps.iter().all(|known| known.file != gap.file));
        gaps.append(&mut more);
        transactions = intact;
    }
    let source = Source { repository, transactions: &transactions, bucket: original };
    let existing = check_target(target.client, &policy).await?;
    let is_new = existing.is_none();
    let indexes = policy.table.as_ref().map_or(&[][..], |schema| &schema.indexes);
    if is_new {
        let unlimited = Bucket { quota_bytes: 0, rate_limit: 0, ..policy.clone() };
        target.client.create_bucket(restore_table::while_loading(unlimited)).await?;
    } else if policy.is_linearizable() {
        target.client.raise_versions(new_name).await?;
        restore_table::prepare(&client, new_name, Indexes::Without(indexes)).await?;
    }
    restore_table::note_time_to_live(repository, new_name, existing.as_ref().unwrap_or(&policy));
    let totals = write_keys(&client, &source, &manifest, &policy, options).await;
    let has_ended = matches!(totals, Ok(_) | Err(BackupError::KeysFailed { .. }));
    if has_ended && policy.table.is_some() {
        restore_table::prepare(&client, new_name, Indexes::With(indexes)).await?;
    }
    if is_new && has_ended && (policy.quota_bytes, policy.rate_limit) != (0, 0) {
        let limits = BucketUpdate {
            quota_bytes: Some(policy.quota_bytes),
            rate_limit: Some(policy.rate_limit),
            ..BucketUpdate::default()
        };
        client.update_bucket(new_name, limits).await?;
    }
    if is_new && let Some(number) = original.redis_database {
        repository.note(&format!(
            "the new bucket is no Redis database: `cartwheel bucket update {new_name} --redis-database {number}` gives it the number that it has in the backup"
        ));
    }
    Ok(Restored { totals: totals?, gaps, users: Vec::new() })
}

/// The part of a backup that has the transaction records, in all keyspaces.
fn transaction_segments(manifest: &Manifest) -> Manifest {
    let buckets = Vec::from_iter(manifest.buckets.iter().filter(|bucket| bucket.holds_transactions()).cloned());
    let segments = manifest.without(|index, segment| {
        !buckets.iter().any(|bucket| bucket.keyspace() == index.keyspace && segment.may_have(bucket.id))
    });
    Manifest { buckets, ..segments }
}

async fn write_keys(
    client: &Client,
    source: &Source<'_>,
    manifest: &Manifest,
    policy: &Bucket,
    options: &RestoreOptions,
) -> Result<Totals, BackupError> {
    let repository = source.repository;
    let meter = Meter::start(&*repository.host, "restore", manifest.segments().count(), options.rate);
    let (mut totals, mut failed, bucket) = (Totals::default(), 0, policy.name.clone());
    for index in &manifest.slices {
        let slice = SliceRecords::open(repository, manifest, index).await?;
        for position in 0..index.segments.len() {
            let keys = source.read(&slice, position, WallTime(now_ms(client)), &mut totals).await?;
            let writes = stream::iter(keys).map(async |(key, values)| {
                let bytes = key.len() + values.iter().map(|value| value.bytes.len()).sum::<usize>();
                meter.pace(bytes).await;
                let written = write(&client.bucket(&policy.name), policy, &key, values).await;
                written.map(|()| bytes as u64).map_err(|cause| (key.escape_ascii().to_string(), Box::new(cause)))
            });
            let mut writes = writes.buffer_unordered(KEYS_AT_ONCE);
            while let Some(written) = writes.next().await {
                match written {
                    Ok(bytes) => totals += Totals { records: 1, bytes, ..Totals::default() },
                    Err((key, cause)) if failed < FAILURES_MAX && is_of_one_key(&cause, policy) => {
                        failed += 1;
                        repository.note(&format!("the key {key} was not restored: {cause}"));
                    }
                    Err((key, cause)) => return Err(BackupError::Interrupted { bucket, key, cause }),
                }
            }
            meter.step();
        }
    }
    if failed > 0 {
        return Err(BackupError::KeysFailed { bucket, failed });
    }
    Ok(totals)
}

/// All keys of a backup's bucket, with the values that have not expired at `now`. A counter has its total as text.
pub async fn values_of(
    repository: &Repository,
    manifest: &Manifest,
    name: &str,
    now: WallTime,
) -> Result<Vec<(Bytes, Vec<ItemValue>)>, BackupError> {
    let bucket = bucket_in(manifest, name)?;
    let source = Source { repository, transactions: &transaction_segments(manifest), bucket };
    let mut keys = Vec::new();
    for index in manifest.slices.iter().filter(|index| index.keyspace == bucket.keyspace()) {
        let slice = SliceRecords::open(repository, manifest, index).await?;
        for position in 0..index.segments.len() {
            keys.extend(source.read(&slice, position, now, &mut Totals::default()).await?);
        }
    }
    Ok(keys)
}

fn bucket_in<'a>(manifest: &'a Manifest, name: &str) -> Result<&'a Bucket, BackupError> {
    manifest.buckets.iter().find(|bucket| bucket.name == name).ok_or_else(|| BackupError::UnknownBucket {
        backup: manifest.id.clone(),
        bucket: name.to_owned(),
        known: Vec::from_iter(manifest.buckets.iter().map(|bucket| &*bucket.name)).join(", "),
    })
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

/// One bucket of a backup.
struct Source<'a> {
    repository: &'a Repository,
    /// See [`transaction_segments`].
    transactions: &'a Manifest,
    bucket: &'a Bucket,
}

impl Source<'_> {
    /// A segment's keys with their unexpired values. An intent is applied if the backup has its transaction's commit.
    /// Counts expired values and discarded intents in `totals`.
    async fn read(
        &self,
        slice: &SliceRecords<'_>,
        position: usize,
        now: WallTime,
        totals: &mut Totals,
    ) -> Result<Vec<(Bytes, Vec<ItemValue>)>, BackupError> {
        let now = self.bucket.time_of_expiry(now);
        let mut keys = Vec::new();
        for (key, record) in self.records(slice, position, self.bucket.id).await? {
            if let Some(write) = UnresolvedWrite::of(&record) {
                let address = KeyAddress { bucket: self.bucket.id, key: key.clone() };
                let decided = self.transaction_record(write.transaction_record()).await?;
                if decided.is_some_and(|decided| write.is_committed_by(&decided, &address)) {
                    match write.into_value().map(ItemValue::from) {
                        Some(value) if value.has_expired(now.0) => totals.expired_values += 1,
                        value => keys.push((key, Vec::from_iter(value))),
                    }
                    continue;
                }
                totals.discarded_intents += 1;
            }
            totals.expired_values += expired_values(&record, now);
            keys.push((key, values(&record, self.bucket.value_type, now)));
        }
        keys.retain(|(_, values)| !values.is_empty());
        Ok(keys)
    }

    /// The current records of one bucket in a segment.
    async fn records(
        &self,
        slice: &SliceRecords<'_>,
        position: usize,
        bucket: BucketId,
    ) -> Result<Vec<(Bytes, Record)>, BackupError> {
        let file = &slice.index.segments[position].file;
        let mut records = Vec::new();
        for (key, record) in slice.read(position).await?.records {
            if key.bucket() == bucket {
                records
                    .push((key.key(), Record::decode(&record).map_err(|cause| self.repository.damaged(file, cause))?));
            }
        }
        Ok(records)
    }

    /// Looks up a transaction record in the backup; `None` if it is absent.
    async fn transaction_record(&self, address: &KeyAddress) -> Result<Option<TransactionRecord>, BackupError> {
        let Some(bucket) = self.transactions.buckets.iter().find(|bucket| bucket.id == address.bucket) else {
            return Ok(None);
        };
        let (hash, bits) = (KeyHash::of(bucket.id, &address.key), self.transactions.partition_bits);
        let slice = SliceId { partition: hash.partition(bits), keyspace: bucket.keyspace() };
        let Some(mut index) = self.transactions.slices.iter().find(|index| index.slice() == slice).cloned() else {
            return Ok(None);
        };
        index.segments.retain(|segment| segment.current.contains(leaf_of(hash, bits)) && segment.may_have(bucket.id));
        let slice = SliceRecords::open(self.repository, self.transactions, &index).await?;
        for position in 0..index.segments.len() {
            let records = self.records(&slice, position, bucket.id).await?;
            if let Some((_, record)) = records.iter().find(|(key, _)| *key == address.key) {
                return Ok(record.live().find_map(|version| TransactionRecord::decode(version.bytes()?)));
            }
        }
        Ok(None)
    }
}

fn values(record: &Record, value_type: ValueType, now: WallTime) -> Vec<ItemValue> {
    if value_type == ValueType::Map {
        return map::fields(record, now).into_iter().map(ItemValue::from).collect();
    }
    if value_type == ValueType::Counter {
        let total = |total: i128| ItemValue {
            bytes: total.to_string().into(),
            expires_ms: counter::expiry(record, now),
            ..ItemValue::default()
        };
        return Vec::from_iter(counter::total(record, now).map(total));
    }
    let mut values: Vec<ItemValue> = record.visible(now).filter_map(ItemValue::of_version).collect();
    // A set element gets the expiry of its last add, so write the latest expiry last. Zero (never) wraps to the end.
    values.sort_by_key(|value| value.expires_ms.unwrap_or(0).wrapping_sub(1));
    values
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
