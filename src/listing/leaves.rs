//! The Merkle leaves in which a bucket may have records, so that a listing or a sample skips all other leaves.

use std::collections::VecDeque;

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

    fn keys_in(&self, leaves: f64) -> f64 {
        self.keys as f64 * leaves / self.leaves.max(f64::MIN_POSITIVE)
    }
}

/// The samples that give the mean size of a key.
const SAMPLES_MAX: usize = 12;

/// The latest samples of a bucket. Each begins in another slice, so that no rare large value is missed or overrated for long.
#[derive(Debug, Default)]
pub struct SizeEstimator {
    /// The last slice of the previous sample.
    pub last_slice: Option<SliceId>,
    samples: VecDeque<SizeSample>,
}

impl SizeEstimator {
    /// The keys and bytes in so many leaves. A sample that `is_whole` has all local records, and needs no earlier one.
    pub fn estimate(&mut self, sample: SizeSample, is_whole: bool, leaves: f64) -> (u64, u64) {
        let keys = sample.keys_in(leaves);
        self.samples.truncate(if is_whole { 0 } else { SAMPLES_MAX - 1 });
        self.samples.push_front(sample);
        // One sample may have met a rare large value, but two in a row show that the values have grown.
        let older = mean_bytes(self.samples.iter().skip(2));
        if self.samples.iter().take(2).all(|sample| mean_bytes([sample]) > 2.0 * older) {
            self.samples.truncate(2);
        }
        (keys.round() as u64, (keys * mean_bytes(&self.samples)).round() as u64)
    }
}

fn mean_bytes<'a>(samples: impl IntoIterator<Item = &'a SizeSample>) -> f64 {
    let (keys, bytes) = samples.into_iter().fold((0, 0), |(keys, bytes), own| (keys + own.keys, bytes + own.bytes));
    bytes as f64 / keys.max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_large_sample_is_averaged_and_two_in_a_row_replace_the_older_samples() {
        let mut estimator = SizeEstimator::default();
        let mut add =
            |bytes, is_whole| estimator.estimate(SizeSample { leaves: 1.0, keys: 10, bytes }, is_whole, 100.0);
        let bytes = (0..25).map(|round| add(if round == 12 { 1300 } else { 100 }, false).1).collect::<Vec<_>>();
        assert_eq!((bytes[11], bytes[12], bytes[23], bytes[24]), (10_000, 20_000, 20_000, 10_000));
        assert_eq!([add(1300, false).1, add(1300, false).1], [20_000, 130_000]);
        assert_eq!(add(5, true), (1000, 500));
    }
}
