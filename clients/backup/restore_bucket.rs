//! The restore of one bucket of a backup into a running cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::leaf_of;
use cartwheel::bucket::{Bucket, ValueType, is_of_nodes};
use cartwheel::consensus::messages::transaction::{KeyAddress, TransactionRecord};
use cartwheel::consensus::register::UnresolvedWrite;
use cartwheel::key::{BucketId, KeyHash};
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;
use cartwheel::version::Record;
use cartwheel::version::crdt::{counter, map};
use futures::TryStreamExt;
use xxhash_rust::xxh3::xxh3_64;

use crate::change_files::{self, BATCH_LEN, len_of};
use crate::error::BackupError;
use crate::item_value::{ItemValue, expired_values, now_ms};
use crate::manifest::Manifest;
use crate::meter::{Meter, Totals};
use crate::nodes::Target;
use crate::repository::Repository;
use crate::restore::{RestoreOptions, Restored};
use crate::restore_target::{Expired, KeyWriter, Reading, RestoreTarget};
use crate::slice_records::SliceRecords;
use crate::verify::intact_part;

/// Writes the keys of the backup's bucket `name` into the bucket `new_name`, which is created, or must be empty.
pub async fn restore_bucket(
    target: &Target<'_>,
    repository: &Repository,
    manifest: &Manifest,
    (name, new_name): (&str, &str),
    options: &RestoreOptions,
) -> Result<Restored, BackupError> {
    let original = bucket_in(manifest, name)?;
    // The target is checked before the long verification, to fail fast, and again afterwards.
    let restored = RestoreTarget::open(target.client, &*repository.host, original, new_name).await?;
    let mut transactions = transaction_segments(manifest);
    let of_bucket = Manifest {
        buckets: vec![original.clone()],
        instant: if manifest.is_at_instant(original.id) { manifest.instant.clone() } else { None },
        ..manifest.without(|index, segment| index.keyspace != original.keyspace() || !segment.may_have(original.id))
    };
    let (manifest, mut gaps) = intact_part(repository, &of_bucket, options.rate, options.is_partial).await?;
    if transactions.may_split_transactions && original.is_linearizable() && manifest.instant.is_none() {
        // Without its transaction record, a committed intent would be discarded.
        let (intact, mut more) = intact_part(repository, &transactions, options.rate, options.is_partial).await?;
        more.retain(|gap| gaps.iter().all(|known| known.file != gap.file));
        gaps.append(&mut more);
        transactions = intact;
    }
    let source = Source { repository, transactions: &transactions, bucket: original };
    // A value that had expired at the time of the backup is not revived, although its record may still have had it.
    let saved_ms = manifest.instant.as_ref().map_or(manifest.saved.unsigned_abs() * 1000, |instant| instant.time_ms);
    let saved = WallTime(saved_ms.min(now_ms(target.client)));
    let fill = async |writer: &mut KeyWriter<'_>| {
        for index in &manifest.slices {
            let slice = SliceRecords::open(repository, &manifest, index).await?;
            for position in 0..index.segments.len() {
                let time = if options.expired == Expired::Revive { saved } else { writer.now };
                for (key, values) in source.read(&slice, position, time, writer.totals).await? {
                    writer.copy(key, values).await;
                }
                writer.meter.step();
            }
        }
        redo(repository, &manifest, writer).await
    };
    let name_of_source = format!("{} {name} {:?} {}", manifest.restore_id(), options.expired, options.is_partial);
    // The time to live of a revived value counts from the start of the load.
    let is_repeatable = !options.is_partial && options.expired == Expired::LeaveOut;
    let reading = Reading { source: (xxh3_64(name_of_source.as_bytes()), is_repeatable), expired: options.expired };
    let meter = Meter::start(&*repository.host, "restore", manifest.segments().count(), options.rate);
    Ok(Restored { totals: restored.restore(reading, meter, fill).await?, gaps, users: Vec::new() })
}

/// Writes the changes up to the instant of a backup of one bucket.
async fn redo(repository: &Repository, manifest: &Manifest, writer: &mut KeyWriter<'_>) -> Result<(), BackupError> {
    let chain = change_files::chain(repository, manifest).await?;
    let mut files = change_files::read(repository, manifest, &chain);
    let (mut values, mut len) = (BTreeMap::new(), 0);
    while let Some(changes) = files.try_next().await? {
        for change in changes {
            len += len_of(&change.key, change.value.as_ref());
            values.insert(change.key, change.value.map(ItemValue::from));
        }
        if len >= BATCH_LEN {
            writer.replace(std::mem::take(&mut values)).await;
            len = 0;
        }
    }
    writer.replace(values).await;
    Ok(())
}

/// The part of a backup that has the transaction records, in all keyspaces.
fn transaction_segments(manifest: &Manifest) -> Manifest {
    let buckets = Vec::from_iter(manifest.buckets.iter().filter(|bucket| bucket.holds_transactions()).cloned());
    let segments = manifest.without(|index, segment| {
        !buckets.iter().any(|bucket| bucket.keyspace() == index.keyspace && segment.may_have(bucket.id))
    });
    Manifest { buckets, instant: None, ..segments }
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
    let mut keys = BTreeMap::new();
    for index in manifest.slices.iter().filter(|index| index.keyspace == bucket.keyspace()) {
        let slice = SliceRecords::open(repository, manifest, index).await?;
        for position in 0..index.segments.len() {
            keys.extend(source.read(&slice, position, now, &mut Totals::default()).await?);
        }
    }
    let chain = change_files::chain(repository, manifest).await?;
    let mut files = change_files::read(repository, manifest, &chain);
    while let Some(changes) = files.try_next().await? {
        for change in changes.into_iter().filter(|change| change.bucket == bucket.id) {
            match change.value.map(ItemValue::from).filter(|value| !value.has_expired(bucket.time_of_expiry(now).0)) {
                Some(value) => keys.insert(change.key, vec![value]),
                None => keys.remove(&change.key),
            };
        }
    }
    Ok(keys.into_iter().collect())
}

fn bucket_in<'a>(manifest: &'a Manifest, name: &str) -> Result<&'a Bucket, BackupError> {
    manifest.buckets.iter().find(|bucket| bucket.name == name).ok_or_else(|| BackupError::UnknownBucket {
        backup: manifest.id.clone(),
        bucket: name.to_owned(),
        known: Vec::from_iter(manifest.buckets.iter().map(|own| &*own.name).filter(|name| !is_of_nodes(name)))
            .join(", "),
    })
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
