//! Leaves that are summed anew from the records, for a store whose families have lost different writes.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Forest, LeafKey, Replaced};
use crate::key::PartitionId;
use crate::store::{Batch, Family, SliceId, StoredKey};
use crate::version::Record;

/// A recount in progress, partition by partition.
#[derive(Debug)]
pub struct Recount {
    partition_bits: u8,
    /// The slices with a stored leaf or a record.
    slices: BTreeSet<SliceId>,
    batch: Batch,
}

impl Recount {
    /// Begins with the removal of the leaves that have these stored keys.
    pub fn new(partition_bits: u8, stored: impl Iterator<Item = Bytes>) -> Self {
        let (mut slices, mut batch) = (BTreeSet::new(), Batch::new());
        for key in stored {
            slices.extend(LeafKey::parse(&key).map(|key| key.slice));
            batch.delete(Family::Trees, key);
        }
        Self {
            partition_bits,
            slices,
            batch,
        }
    }

    /// Takes all keys and records of a partition. After an error all its sums are unknown.
    pub fn add<E>(
        &mut self,
        partition: PartitionId,
        records: impl Iterator<Item = Result<(Bytes, Bytes), E>>,
    ) {
        let mut forest = Forest::new(self.partition_bits);
        for entry in records {
            let Ok((key, record)) = entry else {
                let slices = self.slices.iter();
                let unread = slices.filter(|slice| slice.partition == partition);
                unread.for_each(|slice| forest.forget_slice(*slice));
                break;
            };
            if let Ok(key) = StoredKey::parse(key) {
                self.slices.insert(key.slice());
                count(&mut forest, &key, &record);
            }
        }
        forest.write(&mut self.batch);
    }

    /// The batch that replaces all leaves.
    pub fn into_batch(self) -> Batch {
        self.batch
    }
}

fn count(forest: &mut Forest, key: &StoredKey, record: &Bytes) {
    match Record::digest_of(record) {
        Ok(digest) => forest.replace(key, Replaced::Nothing, Some(digest)),
        Err(_) => forest.replace(key, Replaced::Unreadable, None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash};
    use crate::merkle::node::LEAVES;

    const SLICE: SliceId = SliceId {
        partition: PartitionId(0),
        n: 3,
    };

    /// The numbers of known and unknown leaves that a recount writes.
    fn written(records: Vec<Result<Bytes, ()>>) -> (usize, usize) {
        let key = StoredKey::new(SLICE, KeyHash(0), BucketId(0), b"key");
        let entry = |record| (key.as_bytes().clone(), record);
        let mut recount = Recount::new(8, std::iter::empty());
        recount.add(
            SLICE.partition,
            records.into_iter().map(|record| record.map(entry)),
        );
        let batch = recount.into_batch();
        let sums = batch
            .entries()
            .iter()
            .filter_map(|entry| entry.value.as_ref());
        let unknown = sums.filter(|sum| sum.is_empty()).count();
        (batch.len() - unknown, unknown)
    }

    #[test]
    fn sums_are_unknown_where_records_are_unreadable() {
        let (whole, corrupt) = (Record::new().encode(), Bytes::from_static(b"no record"));
        assert_eq!(written(vec![Ok(whole.clone())]), (1, 0));
        assert_eq!(written(vec![Ok(corrupt)]), (0, 1));
        assert_eq!(written(vec![Ok(whole), Err(())]), (0, usize::from(LEAVES)));
    }
}
