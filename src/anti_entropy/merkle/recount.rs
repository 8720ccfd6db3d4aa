//! Rebuilds the Merkle leaves from the records, for a store whose column families have lost different writes.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Forest, LeafKey, Replaced};
use crate::anti_entropy::transfer::StoreState;
use crate::background::Compaction;
use crate::key::PartitionId;
use crate::store::{Batch, Family, SliceId, StoreError, StoredKey, index};
use crate::version::{Record, RecordHeader};

type Entry = Result<(Bytes, Bytes), StoreError>;

/// A recount in progress, partition by partition.
#[derive(Debug)]
pub struct Recount {
    partition_bits: u8,
    /// The slices with a stored leaf or a record.
    slices: BTreeSet<SliceId>,
    batch: Batch,
    indexes: bool,
}

impl Recount {
    /// Removes the stored leaves up to the first damaged entry, since a replica loads no leaf after that entry. Fails
    /// on any store error other than damage.
    pub fn new(partition_bits: u8, leaves: impl Iterator<Item = Entry>) -> Result<Self, StoreError> {
        let (mut slices, mut batch) = (BTreeSet::new(), Batch::new());
        read_until_damage(leaves, |key, _| {
            slices.extend(LeafKey::parse(&key).map(|key| key.slice));
            batch.delete(Family::Trees, key);
        })?;
        Ok(Self { partition_bits, slices, batch, indexes: false })
    }

    /// Makes the recount write the index entries of the records as well.
    #[must_use]
    pub fn with_indexes(self) -> Self {
        Self { indexes: true, ..self }
    }

    /// Adds all records of a partition. If the partition is damaged, the sums of its known slices become unknown. Fails
    /// on any store error other than damage.
    pub fn add(&mut self, partition: PartitionId, records: impl Iterator<Item = Entry>) -> Result<(), StoreError> {
        let mut forest = Forest::new(self.partition_bits);
        let is_whole = read_until_damage(records, |key, record| {
            if let Ok(key) = StoredKey::parse(key) {
                self.slices.insert(key.slice());
                count(&mut forest, &key, &record);
                if self.indexes && Record::check(&record).is_ok() {
                    index::update(&mut self.batch, &key, None, Some(&record));
                }
            }
        })?;
        if !is_whole {
            let unread = self.slices.iter().filter(|slice| slice.partition == partition);
            unread.for_each(|slice| forest.forget_slice(*slice));
        }
        forest.write(&mut self.batch);
        Ok(())
    }

    /// The batch that resets a store after lost writes. The batch replaces all leaves, removes the clocks with these
    /// keys, and sets the store state to rebuilding, since the saved store state may be lost or outdated.
    pub fn after_lost_writes(self, clocks: impl Iterator<Item = Bytes>, store_state: Option<&Bytes>) -> Batch {
        let mut batch = self.into_batch();
        clocks.for_each(|clock| batch.delete(Family::Meta, clock));
        let store_state = store_state.and_then(|store_state| StoreState::parse(store_state).ok());
        let mut store_state = store_state.unwrap_or_default();
        store_state.lose();
        store_state.compaction = store_state.compaction.map(Compaction::without_local_entries);
        batch.put(Family::Meta, Bytes::from_static(StoreState::KEY), store_state.to_bytes());
        batch
    }

    /// The batch after an interrupted ingestion, whose records may lack the entries of their local indexes. The batch
    /// replaces the leaves, and has the job `compaction` store those entries.
    pub fn after_ingestion(self, store_state: Option<&Bytes>) -> Batch {
        let mut batch = self.into_batch();
        if let Some(Ok(mut store_state)) = store_state.map(StoreState::parse)
            && let Some(compaction) = store_state.compaction
        {
            store_state.compaction = Some(compaction.without_local_entries());
            batch.put(Family::Meta, Bytes::from_static(StoreState::KEY), store_state.to_bytes());
        }
        batch
    }

    /// The batch that replaces all leaves.
    pub fn into_batch(self) -> Batch {
        self.batch
    }
}

/// Passes each entry to `take`. Returns false if damage has ended the read early; any other error is passed on.
fn read_until_damage(
    entries: impl Iterator<Item = Entry>,
    mut take: impl FnMut(Bytes, Bytes),
) -> Result<bool, StoreError> {
    for entry in entries {
        match entry {
            Ok((key, value)) => take(key, value),
            Err(error) if error.is_damage() => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

fn count(forest: &mut Forest, key: &StoredKey, record: &Bytes) {
    match Record::check(record) {
        Ok(()) => forest.replace(key, Replaced::Nothing, RecordHeader::of(record)),
        Err(_) => forest.replace(key, Replaced::Unreadable, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::anti_entropy::merkle::node::LEAVES;
    use crate::key::{BucketId, KeyHash};
    use crate::keyspace::Keyspace;
    use crate::store::StoreOperation;

    const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

    /// The numbers of known and unknown leaves that a recount writes.
    fn written(records: Vec<Result<Bytes, StoreError>>) -> Result<(usize, usize), StoreError> {
        let key = StoredKey::new(SLICE, KeyHash(0), BucketId(0), b"key");
        let entry = |record| (key.as_bytes().clone(), record);
        let mut recount = Recount::new(8, std::iter::empty())?;
        recount.add(SLICE.partition, records.into_iter().map(|record| record.map(entry)))?;
        let batch = recount.into_batch();
        let sums = batch.entries().iter().filter_map(|entry| entry.value.as_ref());
        let unknown = sums.filter(|sum| sum.is_empty()).count();
        Ok((batch.len() - unknown, unknown))
    }

    fn failed<T>(operation: StoreOperation) -> Result<T, StoreError> {
        let cause = "a failure on demand".to_owned();
        Err(StoreError { operation, cause })
    }

    #[test]
    fn a_recount_marks_merkle_leaves_with_corrupt_records_as_unknown() {
        let (whole, corrupt) = (Record::new().encode(), Bytes::from_static(b"no record"));
        assert_eq!(written(vec![Ok(whole.clone())]), Ok((1, 0)));
        assert_eq!(written(vec![Ok(corrupt)]), Ok((0, 1)));
        let damaged = vec![Ok(whole), failed(StoreOperation::Verify)];
        assert_eq!(written(damaged), Ok((0, usize::from(LEAVES))));
    }

    #[test]
    fn lost_writes_repeat_the_sweep_and_keep_the_time_of_the_last_erasure() {
        let done = Compaction { erased_before: Some(crate::time::WallTime(5)), ..Compaction::at_activation(false) };
        let mut state = StoreState::default();
        state.compaction = Some(done);
        let recount = Recount::new(8, std::iter::empty()).unwrap();
        let batch = recount.after_lost_writes(std::iter::empty(), Some(&state.to_bytes()));
        let saved = StoreState::parse(batch.entries()[0].value.as_ref().unwrap()).unwrap();
        assert_eq!(
            saved.compaction,
            Some(Compaction { erased_before: done.erased_before, ..Compaction::at_activation(true) })
        );
    }

    /// A retry may succeed, whereas an unknown sum would stay unknown.
    #[test]
    fn a_failed_read_ends_the_recount() {
        assert_eq!(written(vec![failed(StoreOperation::Read)]), failed(StoreOperation::Read));
    }
}
