//! The Merkle leaves in which a bucket may have records, so that a listing or a sample skips all other leaves.

use bytes::Bytes;

use crate::key::BucketId;
use crate::merkle::TreeNode;
use crate::merkle::node::LEAVES;
use crate::store::{RangeRead, SliceId, StoredKey};
use crate::time::WallTime;
use crate::version::Record;

/// The key ranges of consecutive leaves with the bucket's bit, each with its number of leaves. `buckets` has the bits of
/// each leaf.
pub fn runs_of(
    bucket: BucketId,
    slice: SliceId,
    buckets: &[u32],
    partition_bits: u8,
) -> impl Iterator<Item = (Bytes, Bytes, u16)> {
    let (has, mut next) = (move |bits: &u32| bits & bucket.bit() != 0, 0);
    buckets.chunk_by(move |one, other| has(one) == has(other)).filter_map(move |run| {
        let (first, leaves) = (next, run.len() as u16);
        next += leaves;
        let range = |leaf| TreeNode::leaf(slice, leaf).range(partition_bits);
        has(&run[0]).then(|| (range(first).0, range(next - 1).1, leaves))
    })
}

/// The keys and bytes of a bucket in some of its leaves. Keys are placed by hash, so any leaves are a random sample.
#[derive(Debug, Default)]
pub struct SizeSample {
    leaves: f64,
    keys: u64,
    bytes: u64,
}

impl SizeSample {
    /// Adds the run that begins at the key `from` and has so many leaves, up to its first `unread` key.
    pub fn add_leaves(&mut self, (from, leaves): (&Bytes, u16), unread: Option<&Bytes>, partition_bits: u8) {
        let hash = |key: &Bytes| key.get(3..11).and_then(|hash| hash.try_into().ok()).map_or(0, u64::from_be_bytes);
        self.leaves += match unread {
            Some(last) => {
                hash(last).saturating_sub(hash(from)) as f64 / (u64::MAX >> partition_bits) as f64 * f64::from(LEAVES)
            }
            None => leaves.into(),
        };
    }

    pub fn add_records(&mut self, bucket: BucketId, read: &RangeRead, now: WallTime) {
        for (key, record) in &read.entries {
            let key = StoredKey::parse(key.clone()).ok().filter(|key| key.bucket() == bucket);
            let record = Record::decode(record).ok().filter(|record| record.visible(now).next().is_some());
            if let Some((key, record)) = key.zip(record) {
                self.keys += 1;
                self.bytes += (key.key().len() + record.values_len()) as u64;
            }
        }
    }

    /// The keys and bytes in so many leaves.
    pub fn scaled_to(&self, leaves: f64) -> (u64, u64) {
        let scale = |count: u64| (count as f64 * leaves / self.leaves.max(f64::MIN_POSITIVE)).round() as u64;
        (scale(self.keys), scale(self.bytes))
    }
}
