//! The restore of one segment: its current records go to every owner in the new cluster.

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::{Fingerprint, LEAVES, Sum, leaf_of};
use cartwheel::anti_entropy::transfer::Page;
use cartwheel::bucket::Bucket;
use cartwheel::key::KeyHash;
use cartwheel::message::Message;
use cartwheel::message::client::{ErrorKind, RecordMerge, RequestError, SliceLeaves, SliceWrite};
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::time::WallTime;
use cartwheel::version::{Dot, Generation, Origin, Record};
use cartwheel_client::Client;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use xxhash_rust::xxh3::xxh3_64;

use crate::change_files::{self, BATCH_LEN, Redo, len_of};
use crate::item_value::expired_values;
use crate::manifest::Manifest;
use crate::meter::{Meter, Totals};
use crate::nodes::Nodes;
use crate::slice_index::Segment;
use crate::slice_records::{SegmentRecords, SliceRecords};
use crate::{BackupError, Repository};

/// The most packed bytes that fit into a client frame, with the other fields of the request.
const PACKED_LEN_MAX: usize = cartwheel::limits::CLIENT_FRAME_LEN_MAX as usize - 1024;

/// The bytes of changes after which a write is full, and the writes of changes that are sent at a time.
const CHANGES_LEN: usize = PACKED_LEN_MAX / 4;
const WRITES_AT_ONCE: usize = 4;

/// How long a write is retried while its owner is overloaded or restarts.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub struct SliceWriter<'a> {
    pub nodes: &'a Nodes,
    pub repository: &'a Repository,
    pub manifest: &'a Manifest,
    pub meter: Meter<'a>,
    /// The cluster time, by which expired values are counted.
    pub now: WallTime,
    /// The sums of the backup's records, by the Merkle leaves of the new cluster.
    pub expected: RefCell<BTreeMap<SliceId, Vec<Sum>>>,
    /// The leaves of the keys that have changes. Their sums would need a list of all these keys.
    pub redone: RefCell<BTreeMap<SliceId, BTreeSet<u16>>>,
}

impl SliceWriter<'_> {
    /// Writes the segment at a position of a slice's index.
    pub async fn write(&self, source: &SliceRecords<'_>, position: usize) -> Result<Totals, BackupError> {
        let (slice, segment) = (source.index.slice(), &source.index.segments[position]);
        let SegmentRecords { records, packed, is_whole } = source.read(position).await?;
        let mut totals = Totals { expired_values: self.expired_values(&records), ..Totals::default() };
        if packed.len() <= PACKED_LEN_MAX {
            records.iter().for_each(|(key, record)| self.expect(key, record));
            // No record was filtered out and the partitions are the same: send the segment as it is.
            if is_whole && self.manifest.partition_bits == self.nodes.partition_bits() {
                totals += self.write_packed(slice, packed).await?;
                return Ok(totals);
            }
        }
        // The records are in the order of their hashes, so the records of a new partition are adjacent.
        for records in records.chunk_by(|(one, _), (other, _)| self.slice_of(one) == self.slice_of(other)) {
            let slice = self.slice_of(&records[0].0);
            totals += if packed.len() <= PACKED_LEN_MAX {
                self.write_packed(slice, pack(slice, records)).await?
            } else {
                self.write_siblings(slice, records, segment).await?
            };
        }
        Ok(totals)
    }

    /// Writes the last change of each key up to the backup's instant, as a register.
    pub async fn write_changes(&self) -> Result<Totals, BackupError> {
        let chain = change_files::chain(self.repository, self.manifest).await?;
        let mut files = change_files::read(self.repository, self.manifest, chain.iter().rev());
        let keyspaces = BTreeMap::from_iter(self.manifest.buckets.iter().map(|bucket| (bucket.id, bucket.keyspace())));
        // No node has this origin, and its generation closes like that of every restored dot.
        let dot = Dot { origin: Origin::new(xxh3_64(self.manifest.id.as_bytes()), Generation(0)), counter: 1 };
        let (mut totals, mut records, mut len) = (Totals::default(), BTreeMap::new(), 0);
        while let Some(changes) = files.try_next().await? {
            for Redo { bucket, key, value, version, .. } in changes.into_iter().rev() {
                let (hash, Some(&keyspace)) = (KeyHash::of(bucket, &key), keyspaces.get(&bucket)) else {
                    continue;
                };
                let slice = SliceId { partition: hash.partition(self.nodes.partition_bits()), keyspace };
                if let Entry::Vacant(entry) = records.entry(StoredKey::new(slice, hash, bucket, &key)) {
                    len += len_of(&key, value.as_ref());
                    entry.insert(Record::of_change(value, version, dot));
                }
            }
            if len >= BATCH_LEN {
                totals += self.write_redone(std::mem::take(&mut records)).await?;
                len = 0;
            }
        }
        totals += self.write_redone(records).await?;
        Ok(totals)
    }

    async fn write_redone(&self, records: BTreeMap<StoredKey, Bytes>) -> Result<Totals, BackupError> {
        let (mut writes, mut len) = (Vec::<(SliceId, Vec<_>)>::new(), 0);
        for (key, record) in records {
            let leaf = leaf_of(key.hash(), self.nodes.partition_bits());
            self.redone.borrow_mut().entry(key.slice()).or_default().insert(leaf);
            len += key.as_bytes().len() + record.len();
            match writes.last_mut() {
                Some((slice, records)) if *slice == key.slice() && len < CHANGES_LEN => records.push((key, record)),
                _ => {
                    len = key.as_bytes().len() + record.len();
                    writes.push((key.slice(), vec![(key, record)]));
                }
            }
        }
        let writes = stream::iter(writes).map(|(slice, records)| self.write_packed(slice, pack(slice, &records)));
        let (mut writes, mut totals) = (writes.buffer_unordered(WRITES_AT_ONCE), Totals::default());
        while let Some(own) = writes.try_next().await? {
            totals += own;
        }
        Ok(totals)
    }

    /// Counts the expired values, which are written too; the cluster deletes them once the restore has ended.
    fn expired_values(&self, records: &[(StoredKey, Bytes)]) -> u64 {
        let mut count = 0;
        for (key, record) in records {
            let expired = Record::decode(record).map_or(0, |record| expired_values(&record, self.now));
            // Tables lose their time to live, and the nodes' own records are no data of a client.
            let expires = |bucket: &Bucket| bucket.table.is_none() && !bucket.is_derived();
            if expired > 0 && self.manifest.buckets.iter().any(|bucket| bucket.id == key.bucket() && expires(bucket)) {
                count += expired;
            }
        }
        count
    }

    /// Adds a record to the leaf sums that `compare` expects of the owners.
    fn expect(&self, key: &StoredKey, record: &Bytes) {
        let mut expected = self.expected.borrow_mut();
        let sums = expected.entry(self.slice_of(key)).or_insert_with(|| vec![Sum::default(); LEAVES.into()]);
        // A record without a digest is refused by its owners.
        if let Some(digest) = Record::digest_unchecked(record) {
            sums[usize::from(leaf_of(key.hash(), self.nodes.partition_bits()))]
                .add(Fingerprint::of(key.hash(), digest));
        }
    }

    /// Checks that every owner of a slice has exactly the records of the backup, and in leaves with changes the same records.
    pub async fn compare(&self, slice: SliceId) -> Result<(), BackupError> {
        let expected = self.expected.borrow_mut().remove(&slice).unwrap_or_else(|| vec![Sum::default(); LEAVES.into()]);
        let (partition, began) = (slice.partition.0, Instant::now());
        loop {
            let replies = self.ask_owners(slice, &self.nodes.leaves(slice)).await?;
            // A node that has crashed computes its sums again.
            if replies.iter().any(|reply| reply.sums.contains(&None)) && began.elapsed() < RETRY_TIMEOUT {
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            let mut sums = Vec::from_iter(expected.iter().map(|sum| Some(sum.short())));
            for leaf in self.redone.borrow().get(&slice).into_iter().flatten().map(|leaf| usize::from(*leaf)) {
                sums[leaf] = replies.first().and_then(|first| *first.sums.get(leaf)?);
            }
            for ((node, _), reply) in self.nodes.owners_up(slice).zip(replies) {
                let differs = |(leaf, sum): &(usize, &Option<_>)| sum.is_none() || reply.sums.get(*leaf) != Some(sum);
                let leaves = sums.iter().enumerate().filter(differs).count();
                if leaves > 0 {
                    return Err(BackupError::Differs { node, partition, leaves });
                }
            }
            return Ok(());
        }
    }

    /// The slice of a key in the new cluster, which may have another number of partitions.
    fn slice_of(&self, key: &StoredKey) -> SliceId {
        let partition = key.hash().partition(self.nodes.partition_bits());
        SliceId { partition, ..key.slice() }
    }

    async fn write_packed(&self, slice: SliceId, records: Bytes) -> Result<Totals, BackupError> {
        let bytes = records.len() as u64;
        self.meter.pace(records.len()).await;
        let SliceLeaves { partition, n, keyspace } = self.nodes.leaves(slice);
        let replies = self.ask_owners(slice, &SliceWrite { partition, n, keyspace, records }).await?;
        // An owner also skips the records that anti-entropy has just brought from a faster owner.
        let first = replies.into_iter().max_by_key(|own| own.stored).unwrap_or_default();
        Ok(Totals { bytes, records: first.stored.into(), skipped_records: first.skipped.into(), ..Totals::default() })
    }

    /// Writes records that are longer than a frame, one sibling at a time.
    async fn write_siblings(
        &self,
        slice: SliceId,
        records: &[(StoredKey, Bytes)],
        segment: &Segment,
    ) -> Result<Totals, BackupError> {
        let damaged = |cause: &dyn ToString| self.repository.damaged(&segment.file, cause.to_string());
        let mut totals = Totals::default();
        for (key, record) in records {
            let bucket = self.manifest.buckets.iter().find(|bucket| bucket.id == key.bucket());
            let bucket = bucket.ok_or_else(|| damaged(&"a record has an unknown bucket"))?;
            let mut merged = Record::new();
            for part in Record::decode(record).map_err(|cause| damaged(&cause))?.split() {
                let merge = RecordMerge { bucket: bucket.name.clone(), key: key.key(), record: part.encode() };
                self.meter.pace(merge.record.len()).await;
                self.ask_owners(slice, &merge).await?;
                merged.merge(&part, bucket.conflict);
            }
            self.expect(key, &merged.encode());
            totals.records += 1;
            totals.bytes += record.len() as u64;
        }
        Ok(totals)
    }

    async fn ask_owners<M: Message>(&self, slice: SliceId, message: &M) -> Result<Vec<M::Reply>, BackupError> {
        let partition = slice.partition.0;
        let replies = self.nodes.owners_up(slice).map(|(node, client)| async move {
            let reply = ask_patiently(client, message).await;
            reply.map_err(|cause| BackupError::NotWritten { node, partition, cause: Box::new(cause) })
        });
        try_join_all(replies).await
    }
}

/// Packs records under the stored keys of this slice.
fn pack(slice: SliceId, records: &[(StoredKey, Bytes)]) -> Bytes {
    let entry = |(key, record): &(StoredKey, Bytes)| {
        let key = if key.slice() == slice {
            key.as_bytes().clone()
        } else {
            StoredKey::new(slice, key.hash(), key.bucket(), &key.key()).as_bytes().clone()
        };
        (key, record.clone())
    };
    Page::pack(&records.iter().map(entry).collect::<Vec<_>>())
}

/// Sends an idempotent message until the node accepts it, or refuses it for a lasting reason.
async fn ask_patiently<M: Message>(client: &Client, message: &M) -> Result<M::Reply, cartwheel_client::Error> {
    let began = Instant::now();
    loop {
        match client.ask(message).await {
            Err(error) if is_passing(&error) && began.elapsed() < RETRY_TIMEOUT => {
                tokio::time::sleep(RETRY_PAUSE).await
            }
            reply => return reply,
        }
    }
}

/// Whether the error is transient.
fn is_passing(error: &cartwheel_client::Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::OutcomeUnknown)
        || matches!(error.refusal(), Some(RequestError::NotStored { .. }))
}
