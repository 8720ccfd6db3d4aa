//! The records of one slice in a backup: those of its segments that are neither outdated nor replaced by a delta.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::leaf_of;
use cartwheel::anti_entropy::transfer::Page;
use cartwheel::store::StoredKey;
use cartwheel::version::Record;
use xxhash_rust::xxh3::xxh3_128;

use crate::manifest::Manifest;
use crate::slice_index::{Segment, SliceIndex};
use crate::{BackupError, Repository};

pub struct SliceRecords<'a> {
    repository: &'a Repository,
    manifest: &'a Manifest,
    pub index: &'a SliceIndex,
    /// For the hash of each stored key in a delta, the position of the newest such delta among the segments.
    newest: BTreeMap<u128, usize>,
}

/// The records of one segment that belong to the backup.
pub struct SegmentRecords {
    pub records: Vec<(StoredKey, Bytes)>,
    /// All records of the file, packed.
    pub packed: Bytes,
    /// Whether `packed` has exactly `records`.
    pub is_whole: bool,
}

impl<'a> SliceRecords<'a> {
    /// Reads the deltas of a slice, and keeps their keys.
    pub async fn open(
        repository: &'a Repository,
        manifest: &'a Manifest,
        index: &'a SliceIndex,
    ) -> Result<Self, BackupError> {
        let mut own = Self { repository, manifest, index, newest: BTreeMap::new() };
        for (position, segment) in index.segments.iter().enumerate().filter(|(_, segment)| segment.is_delta()) {
            for (key, _) in own.of_current_leaves(segment).await?.records {
                own.newest.insert(xxh3_128(key.as_bytes()), position);
            }
        }
        Ok(own)
    }

    /// Reads the segment at a position of the slice's index. Its registers lose their parts in histories.
    pub async fn read(&self, position: usize) -> Result<SegmentRecords, BackupError> {
        let segment = &self.index.segments[position];
        let mut read = self.of_current_leaves(segment).await?;
        let (before, delete) = (read.records.len(), Record::new().encode());
        read.records.retain(|(key, record)| {
            let is_replaced = !self.newest.is_empty()
                && self.newest.get(&xxh3_128(key.as_bytes())).is_some_and(|newest| *newest > position);
            !is_replaced && *record != delete
        });
        read.is_whole &= read.records.len() == before;
        for (key, record) in &mut read.records {
            let bucket = key.bucket();
            if self.manifest.is_at_instant(bucket) || Record::has_history(record) {
                let restored = match self.manifest.is_at_instant(bucket) {
                    true => Record::before_outbox(record.clone()),
                    false => Record::without_history(record.clone()).ok(),
                };
                *record =
                    restored.ok_or_else(|| self.repository.damaged(&segment.file, "a register does not decode"))?;
                read.is_whole = false;
            }
        }
        Ok(read)
    }

    /// The records of a segment that are in its current leaves, and in the buckets of the manifest.
    async fn of_current_leaves(&self, segment: &Segment) -> Result<SegmentRecords, BackupError> {
        let (mut packed, bits) = (self.repository.read_segment(segment).await?, self.manifest.partition_bits);
        let records = Page::unpack(&packed, self.index.slice(), bits);
        let mut records = records.map_err(|cause| self.repository.damaged(&segment.file, cause))?;
        let mut has_first_form = false;
        for (_, record) in &mut records {
            if let Some(converted) = Record::of_first_form(record) {
                (*record, has_first_form) = (converted, true);
            }
        }
        if has_first_form {
            let entries = records.iter().map(|(key, record)| (key.as_bytes().clone(), record.clone()));
            packed = Page::pack(&Vec::from_iter(entries));
        }
        let (unpacked, buckets) = (records.len(), self.manifest.bucket_ids());
        records
            .retain(|(key, _)| segment.current.contains(leaf_of(key.hash(), bits)) && buckets.contains(&key.bucket()));
        Ok(SegmentRecords { is_whole: records.len() == unpacked, records, packed })
    }
}
