//! The backup of one slice: its changed keys and its stale leaves, from one owner, into new segments.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::{Fingerprint, LEAVES, RecentChanges, Sum, leaf_of};
use cartwheel::anti_entropy::transfer::Page;
use cartwheel::key::BucketId;
use cartwheel::limits::{KEYS_PER_READ_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::{KeyLogRead, SliceLeaves, SliceRead};
use cartwheel::node::NodeId;
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::version::{Digest, Record};
use cartwheel_client::Client;

use crate::host::Files;
use crate::leaves::Leaves;
use crate::meter::{Meter, Totals};
use crate::nodes::Nodes;
use crate::segment_buffer::{NewSegment, SegmentBuffer};
use crate::slice_index::{Contents, Coverage, Segment, SliceIndex};
use crate::{BackupError, Repository};

/// The memory for the changes of one slice: about 250 000 changes. Beyond it, whole leaves are read.
const CHANGES_BYTES_MAX: usize = 32 << 20;

pub struct SliceReader<'a> {
    pub nodes: &'a Nodes,
    pub repository: &'a Repository,
    pub meter: Meter<'a>,
    pub backup: String,
    /// The buckets of the manifest. A bucket that is created during the backup is left to the next backup.
    pub buckets: BTreeSet<BucketId>,
    /// The buckets that count in the sums, but get no segments.
    pub skipped: BTreeSet<BucketId>,
    /// The segment files that existed at the start, and have failed no verification.
    pub files: Files,
    /// Each node's (failed, started) reads. The owner with the fewest is asked first.
    pub reads: RefCell<BTreeMap<NodeId, (u32, u32)>>,
    /// Whether a record has had an intent, or was that of an unfinished transaction.
    pub has_met_intent: Cell<bool>,
}

enum ReadError {
    /// Another owner may do better.
    Owner(String),
    Repository(BackupError),
}

fn of_owner(cause: impl ToString) -> ReadError {
    ReadError::Owner(cause.to_string())
}

/// A slice while it is read.
struct Reading {
    index: SliceIndex,
    /// The sums of the records that were read, by leaf.
    sums: Vec<Sum>,
    totals: Totals,
    buffer: SegmentBuffer,
    coverage: Coverage,
}

/// The keys that have changed since the base of the backup, by leaf, each with its short fingerprint in that base.
type ChangedKeys = BTreeMap<u16, BTreeMap<StoredKey, u64>>;

impl SliceReader<'_> {
    /// Brings the index of a slice up to date, and tries the next owner if one fails.
    pub async fn read(&self, base: SliceIndex) -> Result<(SliceIndex, Totals), BackupError> {
        let mut owners: Vec<_> = self.nodes.owners_up(base.slice()).collect();
        owners.sort_by_key(|(node, _)| self.reads.borrow().get(node).copied());
        let mut causes = Vec::new();
        for (node, client) in owners {
            self.reads.borrow_mut().entry(node).or_default().1 += 1;
            match self.read_from(client, base.clone()).await {
                Ok(read) => return Ok((read.index, read.totals)),
                Err(ReadError::Repository(error)) => return Err(error),
                Err(ReadError::Owner(cause)) => causes.push(format!("{node}: {cause}")),
            }
            self.reads.borrow_mut().entry(node).or_default().0 += 1;
        }
        causes.extend((!self.nodes.down.is_empty()).then(|| self.nodes.down_as_text()));
        let SliceLeaves { partition, n, .. } = self.nodes.leaves(base.slice());
        Err(BackupError::Unreadable { partition, n, causes: causes.join("; ") })
    }

    async fn read_from(&self, client: &Client, mut index: SliceIndex) -> Result<Reading, ReadError> {
        let intact = |segment: &Segment| self.files.get(&segment.file) == Some(&segment.bytes);
        let changed = index.changed(&self.sums(client, index.slice()).await?);
        let mut keys =
            self.changed_keys(client, &index, changed.without(index.to_replace(Leaves::NONE, intact))).await?;
        let stale = index.to_replace(changed.without(keys.keys().copied().collect()), intact);
        keys.retain(|leaf, _| !stale.contains(*leaf));
        let runs = stale.runs(index.gap_max());
        index.outdate(stale);
        let mut reading = Reading {
            totals: Totals { reused_bytes: index.bytes(), ..Totals::default() },
            index,
            sums: vec![Sum::default(); LEAVES.into()],
            buffer: SegmentBuffer::default(),
            coverage: Coverage::Leaves,
        };
        for run in runs {
            self.read_run(client, run, stale, &mut reading).await?;
        }
        self.flush(&mut reading).await?;
        reading.coverage = Coverage::Keys;
        self.read_keys(client, &keys, &mut reading).await?;
        self.flush(&mut reading).await?;
        // The owner's sums may be older than the records, so the manifest gets the sums of the records.
        for (leaf, (sum, read)) in (0..).zip(reading.index.sums.0.iter_mut().zip(&reading.sums)) {
            if let Some(keys) = keys.get(&leaf) {
                let unchanged = keys.values().fold(*sum, |sum, replaced| sum.wrapping_sub(*replaced));
                *sum = unchanged.wrapping_add(read.of_short_fingerprints());
            } else if stale.contains(leaf) {
                *sum = read.of_short_fingerprints();
            }
        }
        Ok(reading)
    }

    /// An owner's sums of all leaves, in the form that the manifest has.
    async fn sums(&self, client: &Client, slice: SliceId) -> Result<Vec<Option<u64>>, ReadError> {
        let (partition, keyspace) = (slice.partition.0, slice.keyspace);
        let read = KeyLogRead { partition, keyspace, leaves: (0..LEAVES).collect(), before: None, blocks: 0 };
        Ok(client.ask(&read).await.map_err(of_owner)?.sums)
    }

    /// The changed keys of those of the `leaves` for which the owner's key log reaches back to the base of the backup.
    async fn changed_keys(&self, client: &Client, base: &SliceIndex, leaves: Leaves) -> Result<ChangedKeys, ReadError> {
        let mut keys = ChangedKeys::new();
        // A leaf that was empty has only changed keys.
        let is_wanted = |leaf: &u16| leaves.contains(*leaf) && base.sums.0[usize::from(*leaf)] != Sum::EMPTY;
        let mut changes = RecentChanges::new(base.slice(), (0..LEAVES).filter(is_wanted), CHANGES_BYTES_MAX);
        while let Some(request) = changes.request() {
            let page = client.ask(&request).await.map_err(of_owner)?;
            self.meter.pace(page.changes.len()).await;
            changes.add(page);
            for leaf in changes.leaves() {
                if let Some(of_leaf) = changes.since(leaf, base.sums.0[usize::from(leaf)]) {
                    keys.insert(leaf, of_leaf);
                    changes.remove(leaf);
                }
            }
        }
        Ok(keys)
    }

    /// Reads the `stale` leaves of a run.
    async fn read_run(
        &self,
        client: &Client,
        run: Range<u16>,
        stale: Leaves,
        reading: &mut Reading,
    ) -> Result<(), ReadError> {
        let mut read = self.request(reading.index.slice(), run);
        loop {
            let (records, through) = self.page(client, &read, reading.index.slice()).await?;
            for (key, record) in records {
                if stale.contains(self.leaf_of(&key)) {
                    self.add(&key, Some(record), reading).await?;
                }
            }
            if through.is_empty() {
                return Ok(());
            }
            read.after = through;
        }
    }

    async fn read_keys(&self, client: &Client, keys: &ChangedKeys, reading: &mut Reading) -> Result<(), ReadError> {
        let (slice, keys) = (reading.index.slice(), Vec::from_iter(keys.values().flat_map(BTreeMap::keys)));
        let mut rest = &keys[..];
        while !rest.is_empty() {
            let mut asked = &rest[..rest.len().min(KEYS_PER_READ_MAX)];
            let read = SliceRead {
                keys: asked.iter().map(|key| key.as_bytes().clone()).collect(),
                ..self.request(slice, 0..0)
            };
            let (records, through) = self.page(client, &read, slice).await?;
            if !through.is_empty() {
                asked = &asked[..asked.partition_point(|key| *key.as_bytes() <= through)];
            }
            if asked.is_empty() {
                return Err(of_owner("a page has none of the keys that were asked for"));
            }
            let mut records = BTreeMap::from_iter(records);
            for key in asked {
                self.add(key, records.remove(key), reading).await?;
            }
            rest = &rest[asked.len()..];
        }
        Ok(())
    }

    fn request(&self, slice: SliceId, leaves: Range<u16>) -> SliceRead {
        let SliceLeaves { partition, n, keyspace } = self.nodes.leaves(slice);
        let (leaves, bytes_max) = ((leaves.start, leaves.end), RANGE_BYTES_MAX as u32);
        SliceRead { partition, n, keyspace, leaves, after: Bytes::new(), bytes_max, keys: Vec::new() }
    }

    /// The verified records of a page, and the cursor of the next page.
    async fn page(
        &self,
        client: &Client,
        read: &SliceRead,
        slice: SliceId,
    ) -> Result<(Vec<(StoredKey, Bytes)>, Bytes), ReadError> {
        let page = client.ask(read).await.map_err(of_owner)?;
        self.meter.pace(page.records.len()).await;
        Ok((Page::unpack(&page.records, slice, self.nodes.partition_bits()).map_err(of_owner)?, page.through))
    }

    /// Counts a key's record in the sum of its leaf, and keeps it unless it is a tombstone. In a delta, a tombstone or
    /// no record is kept as a delete.
    async fn add(&self, key: &StoredKey, record: Option<Bytes>, reading: &mut Reading) -> Result<(), ReadError> {
        let (leaf, is_wanted) = (self.leaf_of(key), self.buckets.contains(&key.bucket()));
        let sum = &mut reading.sums[usize::from(leaf)];
        if let Some(record) = &record
            && (is_wanted || self.skipped.contains(&key.bucket()))
        {
            let digest = Record::digest_unchecked(record).ok_or_else(|| of_owner("a record is too short"))?;
            sum.add(Fingerprint::of(key.hash(), digest));
        }
        if !is_wanted {
            return Ok(());
        }
        if let Some(unresolved) = record.as_ref().filter(|record| Record::is_unresolved(record))
            && Record::is_unresolved(&Record::without_history(unresolved.clone()).map_err(of_owner)?)
        {
            self.has_met_intent.set(true);
            // Falsify the sum, so that the next backup reads the leaf again and learns whether it still has intents.
            sum.add(Fingerprint::of(key.hash(), Digest([0; 16])));
        }
        let keeps_deletes = reading.coverage == Coverage::Keys;
        let kept = match record {
            Some(record) if !Record::is_tombstone_unchecked(&record).map_err(of_owner)? => {
                Record::without_replies(record).map_err(of_owner)?
            }
            _ if keeps_deletes => Record::new().encode(),
            _ => return Ok(()),
        };
        while !reading.buffer.has_room(key.as_bytes(), &kept) {
            self.write(reading.buffer.take_largest(), reading).await?;
        }
        // The records of a small bucket stay until the end of the slice, and must not keep their pages in memory.
        reading.buffer.add((key.bucket(), leaf), Bytes::copy_from_slice(key.as_bytes()), Bytes::copy_from_slice(&kept));
        Ok(())
    }

    /// Writes all collected records.
    async fn flush(&self, reading: &mut Reading) -> Result<(), ReadError> {
        while let Some(next) = reading.buffer.take_similar() {
            self.write(Some(next), reading).await?;
        }
        Ok(())
    }

    async fn write(&self, segment: Option<NewSegment>, reading: &mut Reading) -> Result<(), ReadError> {
        let Some(NewSegment { records, leaves, buckets, .. }) = segment else {
            return Ok(());
        };
        let (packed, count) = (Page::pack(&records), records.len() as u64);
        drop(records);
        let contents = Contents { len: packed.len() as u64, records: count, buckets, coverage: reading.coverage };
        let written = self.repository.write_segment(&self.backup, reading.index.slice(), leaves, (packed, contents));
        let segment = written.await.map_err(ReadError::Repository)?;
        reading.totals += Totals { records: count, bytes: segment.bytes, ..Totals::default() };
        reading.index.segments.push(segment);
        Ok(())
    }

    fn leaf_of(&self, key: &StoredKey) -> u16 {
        leaf_of(key.hash(), self.nodes.partition_bits())
    }
}
