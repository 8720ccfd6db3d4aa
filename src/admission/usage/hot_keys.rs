//! The most requested keys, in bounded memory (Misra and Gries: "Finding repeated elements", 1982).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bucket::Bucket;
use crate::message::client::HotKey;

/// A key's count is too low by at most this part of all requests.
const KEYS_MAX: usize = 1024;

const REPORTED_MAX: usize = 100;

#[derive(Debug, Default)]
pub struct HotKeySketch {
    /// The only bucket that counts, if any.
    bucket: Option<String>,
    /// By a hash of the whole key: the weight that keeps the key in the sketch, and its requests since it has entered.
    keys: BTreeMap<u64, (u64, HotKey)>,
}

impl HotKeySketch {
    pub fn of(bucket: Option<String>) -> Self {
        Self { bucket, ..Self::default() }
    }

    /// Counts a request. If the sketch overflows, every key loses one unit of weight, and keys at zero are evicted.
    pub fn count(&mut self, bucket: &Bucket, key: &[u8], is_write: bool) {
        if key.len() > bucket.key_len_max as usize || self.bucket.as_ref().is_some_and(|only| *only != bucket.name) {
            return;
        }
        let new = || (0, HotKey { bucket: bucket.name.clone(), key: Bytes::copy_from_slice(key), reads: 0, writes: 0 });
        let (weight, hot) = self.keys.entry(xxh3_64_with_seed(key, bucket.id.0.into())).or_insert_with(new);
        *weight += 1;
        hot.reads += u64::from(!is_write);
        hot.writes += u64::from(is_write);
        if self.keys.len() > KEYS_MAX {
            self.keys.values_mut().for_each(|(weight, _)| *weight -= 1);
            self.keys.retain(|_, (weight, _)| *weight > 0);
        }
    }

    /// Up to 100 keys, the hottest first.
    pub fn hottest(&self) -> Vec<HotKey> {
        let mut keys: Vec<_> = self.keys.values().map(|(_, hot)| hot).collect();
        keys.sort_by_key(|hot| Reverse(hot.reads + hot.writes));
        keys.into_iter().take(REPORTED_MAX).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_with_a_hundredth_of_the_requests_stands_out_from_many_others() {
        let (bucket, mut sketch) = (Bucket::default_bucket(3), HotKeySketch::default());
        for number in 0..50_000_u32 {
            let is_hot = number % 100 == 0;
            sketch.count(&bucket, &if is_hot { *b"cart" } else { number.to_be_bytes() }, is_hot);
            assert!(sketch.keys.len() <= KEYS_MAX);
        }
        assert_eq!(sketch.hottest()[0], HotKey { bucket: bucket.name, key: "cart".into(), reads: 0, writes: 500 });
    }
}
