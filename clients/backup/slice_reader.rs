//! The backup of one slice: its stale leaves, from one owner, into new segments.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::merkle::{Fingerprint, LEAVES, Sum, leaf_of};
use cartwheel::message::client::{SliceLeaves, SliceRead};
use cartwheel::node::NodeId;
use cartwheel::store::StoredKey;
use cartwheel::transfer::Page;
use cartwheel::version::{Digest, Record};
use cartwheel_client::Client;

use crate::host::Files;
use crate::leaves::Leaves;
use crate::meter::{Meter, Totals};
use crate::nodes::Nodes;
use crate::slice_index::{SEGMENT_LEN, Segment, SliceIndex};
use crate::{BackupError, Repository};

/// An upper bound on the bytes that packing adds to a key and its record.
const PACKING_LEN: usize = 16;

pub struct SliceReader<'a> {
    pub nodes: &'a Nodes,
    pub repository: &'a Repository,
    pub meter: Meter<'a>,
    pub backup: String,
    /// The buckets of the manifest. A bucket that is created during the backup is left to the next backup.
    pub buckets: BTreeSet<BucketId>,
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
    stale: Leaves,
    sums: Vec<Sum>,
    totals: Totals,
    /// The records of the next segment, with their leaves and an upper bound on their packed length.
    records: Vec<(Bytes, Bytes)>,
    leaves: Leaves,
    len: u64,
}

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
        let sums = client.ask(&self.nodes.leaves(index.slice())).await.map_err(of_owner)?.sums;
        let intact = |segment: &Segment| self.files.get(&segment.file) == Some(&segment.bytes);
        let stale = index.stale(&sums, intact);
        let runs = stale.runs(index.gap_max());
        index.outdate(stale);
        let mut reading = Reading {
            totals: Totals { reused_bytes: index.bytes(), ..Totals::default() },
            index,
            stale,
            sums: vec![Sum::default(); LEAVES.into()],
            records: Vec::new(),
            leaves: Leaves::NONE,
            len: 0,
        };
        for run in runs {
            self.read_run(client, run, &mut reading).await?;
        }
        self.flush(&mut reading).await?;
        // The owner's sums may be older than the records, so the manifest gets the sums of the records.
        for leaf in (0..LEAVES).filter(|leaf| stale.contains(*leaf)).map(usize::from) {
            reading.index.sums.0[leaf] = reading.sums[leaf].short();
        }
        Ok(reading)
    }

    async fn read_run(&self, client: &Client, run: Range<u16>, reading: &mut Reading) -> Result<(), ReadError> {
        let (slice, bits) = (reading.index.slice(), self.nodes.partition_bits());
        let mut read = SliceRead {
            partition: slice.partition.0,
            n: self.nodes.leaves(slice).n,
            keyspace: self.nodes.leaves(slice).keyspace,
            leaves: (run.start, run.end),
            after: Bytes::new(),
            bytes_max: RANGE_BYTES_MAX as u32,
        };
        loop {
            let page = client.ask(&read).await.map_err(of_owner)?;
            self.meter.pace(page.records.len()).await;
            let first = reading.records.len();
            for (key, record) in Page::unpack(&page.records, slice, bits).map_err(of_owner)? {
                let leaf = leaf_of(key.hash(), bits);
                if !reading.stale.contains(leaf) || !self.buckets.contains(&key.bucket()) {
                    continue;
                }
                if Record::is_unresolved(&record) {
                    self.has_met_intent.set(true);
                }
                let len = (key.as_bytes().len() + record.len() + PACKING_LEN) as u64;
                if reading.len + len > SEGMENT_LEN {
                    self.flush(reading).await?;
                }
                reading.add(leaf, &key, record, len)?;
            }
            reading.release(first, page.records.len());
            if page.through.is_empty() {
                return Ok(());
            }
            read.after = page.through;
        }
    }

    /// Writes the collected records as a segment.
    async fn flush(&self, reading: &mut Reading) -> Result<(), ReadError> {
        if reading.records.is_empty() {
            return Ok(());
        }
        reading.totals.records += reading.records.len() as u64;
        let packed = Page::pack(&mem::take(&mut reading.records));
        let (slice, leaves) = (reading.index.slice(), mem::replace(&mut reading.leaves, Leaves::NONE));
        let written = self.repository.write_segment(&self.backup, slice, leaves, packed);
        let segment = written.await.map_err(ReadError::Repository)?;
        reading.totals.bytes += segment.bytes;
        reading.index.segments.push(segment);
        reading.len = 0;
        Ok(())
    }
}

impl Reading {
    /// Lets the page's buffer be freed: copies the records from index `first` on out of it, if they fill less than
    /// half.
    fn release(&mut self, first: usize, page_len: usize) {
        let kept = self.records.get_mut(first..).unwrap_or_default();
        if kept.iter().map(|(key, record)| key.len() + record.len()).sum::<usize>() < page_len / 2 {
            for (key, record) in kept {
                (*key, *record) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(record));
            }
        }
    }

    /// Counts a record in its leaf's sum, and keeps it unless it is a tombstone.
    fn add(&mut self, leaf: u16, key: &StoredKey, record: Bytes, len: u64) -> Result<(), ReadError> {
        let digest = Record::digest_unchecked(&record).ok_or_else(|| of_owner("a record is too short"))?;
        self.sums[usize::from(leaf)].add(Fingerprint::of(key.hash(), digest));
        if Record::is_unresolved(&record) {
            // Falsify the sum, so that the next backup reads the leaf again and learns whether it still has intents.
            self.sums[usize::from(leaf)].add(Fingerprint::of(key.hash(), Digest([0; 16])));
        }
        if !Record::is_tombstone_unchecked(&record).map_err(of_owner)? {
            self.records.push((key.as_bytes().clone(), Record::without_replies(record).map_err(of_owner)?));
            self.leaves.insert(leaf);
            self.len += len;
        }
        Ok(())
    }
}
