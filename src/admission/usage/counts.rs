//! The keys and bytes of the buckets in one partition, and where their large records are.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

use crate::failpoints::{self, PlantedBug};
use crate::key::{BucketId, KeyHash};
use crate::keyspace::Keyspace;
use crate::limits::LARGE_RECORD_LEN;
use crate::store::StoredKey;

/// A number of live keys, and the bytes of these keys and their values. An expired value counts until its deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, AddAssign, Serialize, Deserialize)]
pub struct Size {
    pub keys: u64,
    pub bytes: u64,
}

/// An upper bound on the large records of a bucket in a partition. Writes raise the bound, and the scrub lowers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LargeRecords {
    /// The bytes of the values of the largest record.
    pub(super) len: u32,
    /// A Bloom filter of the keys, with one bit for each key.
    pub(super) filter: u64,
}

impl LargeRecords {
    /// The most bytes of a key's values; `None` if they are under [`LARGE_RECORD_LEN`].
    pub fn len_of(self, key: KeyHash) -> Option<usize> {
        if self.filter & bit_of(key) == 0 { None } else { Some(self.len as usize) }
    }
}

fn bit_of(key: KeyHash) -> u64 {
    1 << (key.0 % 64)
}

/// The records of one bucket in one slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) bucket: BucketId,
    pub(super) keyspace: Keyspace,
    pub(super) size: Size,
    pub(super) large: LargeRecords,
    /// Whether the count has changed since the last batch.
    pub(super) is_unwritten: bool,
}

impl Count {
    /// Updates the count for a changed record. The lengths are those of live values; `None` for no record or a
    /// tombstone.
    #[inline]
    pub(super) fn replace(&mut self, key: &StoredKey, old_len: Option<u32>, new_len: Option<u32>) {
        let key_len = key.key_len() as u64;
        if let Some(len) = old_len
            && !failpoints::is_planted(PlantedBug::CountReplacedValues)
        {
            // A count that could not be loaded is too low until the scrub has corrected it.
            self.size.keys = self.size.keys.saturating_sub(1);
            self.size.bytes = self.size.bytes.saturating_sub(key_len + u64::from(len));
        }
        if let Some(len) = new_len {
            self.size += Size { keys: 1, bytes: key_len + u64::from(len) };
            if len as usize >= LARGE_RECORD_LEN {
                self.large.len = self.large.len.max(len);
                self.large.filter |= bit_of(key.hash());
            }
        }
    }
}

/// The counts of one partition, in the order of their buckets.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts(pub(super) Vec<Count>);

impl Counts {
    #[inline]
    pub(super) fn position(&self, bucket: BucketId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&bucket, |count| count.bucket)
    }

    /// The count of a bucket, which is added if it is missing.
    #[inline]
    pub(super) fn entry(&mut self, bucket: BucketId, keyspace: Keyspace) -> &mut Count {
        let at = match self.position(bucket) {
            Ok(at) => at,
            Err(at) => {
                let large = LargeRecords::default();
                self.0.insert(at, Count { bucket, keyspace, size: Size::default(), large, is_unwritten: false });
                at
            }
        };
        &mut self.0[at]
    }
}
