//! Packs: many small entries stored together as one RocksDB value.
//!
//! ```text
//!   key     the first ten bits of the entries' keys, as u16      big-endian
//!   value   (key bin, value bin | nil)*                          MessagePack, in key order; nil removes
//! ```
//!
//! A group commit appends its changes to a pack as one merge operand. Flushes, compactions and reads merge operands.
//!
//! Every write changes a Merkle leaf, and the leaves are read only at a start, so an entry for each leaf would waste a
//! memtable insert on every write.
//!
//! A tool must not open the store without the merge operator: RocksDB 11.8.1 then drops the log from the first operand
//! on, and reports success. The synced mark detects that loss.

use std::cell::Cell;
use std::cmp::Reverse;
use std::iter;

use bytes::Bytes;
use cartwheel::store::{BatchEntry, Family, StoreError, StoreOperation};
use itertools::Itertools;
use rmp::Marker;
use rmp::encode::ByteBuf;
use rocksdb::{MergeOperands, Options};

/// The column family stored in packs: every record write changes a Merkle leaf, but leaves are read only at startup.
pub(crate) const PACKED: Family = Family::Trees;

/// The key bits that select a pack: 64 partitions' leaves, 2 MB per keyspace. A merge holds a few copies.
const PACK_MASK: u16 = 0xFFC0;

/// The bytes that encode the key length and the value length of a small entry.
const LENGTHS_LEN: usize = 4;

/// The key of the pack that holds an entry. Packs sort in the same order as their entries.
pub(crate) fn pack_of(key: &[u8]) -> [u8; 2] {
    ((prefix(key) >> 48) as u16 & PACK_MASK).to_be_bytes()
}

/// Encodes changes, sorted by key, as a merge operand. The last change of a key wins.
pub(crate) fn encode(changes: &[&BatchEntry]) -> Vec<u8> {
    let len = changes.iter().map(|change| change.bytes() + LENGTHS_LEN);
    let mut pack = ByteBuf::with_capacity(len.sum());
    let by_key = changes.chunk_by(|one, next| one.key == next.key);
    for change in by_key.filter_map(<[_]>::last) {
        let Ok(()) = rmp::encode::write_bin(&mut pack, &change.key);
        match &change.value {
            Some(value) => {
                let Ok(()) = rmp::encode::write_bin(&mut pack, value);
            }
            None => pack.as_mut_vec().push(Marker::Null.to_u8()),
        }
    }
    pack.into_vec()
}

/// The keys and values of a pack, in order.
pub(crate) fn decode(pack: &Bytes) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
    let (mut rest, mut entries) = (&pack[..], Vec::new());
    while !rest.is_empty() {
        let at = pack.len() - rest.len();
        let (key, value) = take_entry(&mut rest).ok_or_else(|| StoreError {
            operation: StoreOperation::Verify,
            cause: format!("a pack of {} bytes is malformed at byte {at}", pack.len()),
        })?;
        entries.extend(value.map(|value| (pack.slice_ref(key), pack.slice_ref(value))));
    }
    Ok(entries)
}

/// Lets RocksDB merge the packs of a family.
pub(crate) fn set_merge_operator(options: &mut Options) {
    let operator = |removals| {
        move |_: &[u8], oldest: Option<&[u8]>, operands: &MergeOperands| {
            merge(&oldest.into_iter().chain(operands).collect_vec(), removals)
        }
    };
    options.set_merge_operator("cartwheel.packs", operator(Removals::Drop), operator(Removals::Keep));
}

/// Whether a merge keeps removal entries, as it must while an older part of the pack may exist.
#[derive(Clone, Copy, PartialEq)]
enum Removals {
    Keep,
    Drop,
}

/// An entry in a merge: ordered by key, then the newest first.
#[derive(PartialEq, PartialOrd)]
struct Entry<'a> {
    /// The key's first eight bytes, which decide most comparisons without reading the whole key.
    prefix: u64,
    key: &'a [u8],
    part: Reverse<u32>,
    is_removal: bool,
    encoded: &'a [u8],
}

impl<'a> Entry<'a> {
    fn take(rest: &mut &'a [u8], part: u32) -> Option<Self> {
        let before = *rest;
        let (key, value) = take_entry(rest)?;
        Some(Self {
            prefix: prefix(key),
            key,
            part: Reverse(part),
            is_removal: value.is_none(),
            encoded: &before[..before.len() - rest.len()],
        })
    }
}

/// Merges a pack's parts, oldest first. Returns `None` if a part is malformed, which RocksDB reports as corruption.
fn merge(parts: &[&[u8]], removals: Removals) -> Option<Vec<u8>> {
    let unread = Cell::new(parts.iter().map(|part| part.len()).sum::<usize>());
    let parts = (0..).zip(parts.iter().copied());
    let parts = parts.map(|(part, mut rest)| iter::from_fn(move || Entry::take(&mut rest, part)));
    let all = parts.kmerge().inspect(|entry| unread.set(unread.get() - entry.encoded.len()));
    let newest = all.dedup_by(|one, next| one.prefix == next.prefix && one.key == next.key);
    let mut merged = Vec::new();
    for entry in newest.filter(|entry| !entry.is_removal || removals == Removals::Keep) {
        merged.extend_from_slice(entry.encoded);
    }
    // A part ends early at a malformed entry, which leaves bytes unread.
    (unread.get() == 0).then_some(merged)
}

/// Takes a key and its value (`None` for a removal) off the front of `rest`; `None` if `rest` is empty or malformed.
fn take_entry<'a>(rest: &mut &'a [u8]) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let key = take_bytes(rest)?;
    match rest.strip_prefix(&[Marker::Null.to_u8()]) {
        Some(behind) => {
            *rest = behind;
            Some((key, None))
        }
        None => Some((key, Some(take_bytes(rest)?))),
    }
}

fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = rmp::decode::read_bin_len(rest).ok()?;
    rest.split_off(..len as usize)
}

/// The first eight bytes of a key, padded with zeros.
fn prefix(key: &[u8]) -> u64 {
    (0..8).fold(0, |prefix, at| prefix << 8 | u64::from(key.get(at).copied().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// Keys that differ in their length alone, or behind the prefix; values that are empty, or have a long length.
    fn round(random: &mut StdRng) -> Vec<BatchEntry> {
        let change = |_| {
            let mut key = vec![0; random.random_range(0..10)];
            key.push(random.random_range(0..2));
            let value = vec![random.random(); 150 * random.random_range(0..3)];
            let value = random.random_ratio(2, 3).then(|| value.into());
            BatchEntry { family: PACKED, key: key.into(), value }
        };
        (0..8).map(change).sorted_by_key(|change| change.key.clone()).collect()
    }

    #[test]
    fn merges_in_any_grouping_leave_the_last_change_of_each_key() {
        for seed in 0..200 {
            let random = &mut StdRng::seed_from_u64(seed);
            let rounds = (0..6).map(|_| round(random)).collect_vec();
            let parts = rounds.iter().map(|round| encode(&round.iter().collect_vec())).collect_vec();
            let parts = parts.iter().map(Vec::as_slice).collect_vec();
            let (older, newer) = parts.split_at(random.random_range(0..6));
            let (older, newer) = (merge(older, Removals::Drop).unwrap(), merge(newer, Removals::Keep).unwrap());
            let merged = merge(&[&older, &newer], Removals::Drop).unwrap();

            let mut last = BTreeMap::new();
            last.extend(rounds.iter().flatten().map(|change| (&change.key, change)));
            let live = last.into_values().filter(|change| change.value.is_some()).collect_vec();
            assert_eq!(merged, encode(&live), "seed {seed}");
            let live = live.iter().map(|change| (change.key.clone(), change.value.clone().unwrap()));
            assert_eq!(decode(&merged.into()).unwrap(), live.collect_vec());
        }
    }

    #[test]
    fn a_pack_that_ends_within_an_entry_is_refused() {
        let (key, value) = (Bytes::from("key"), Some("value".into()));
        let pack = Bytes::from(encode(&[&BatchEntry { family: PACKED, key, value }]));
        for len in 1..pack.len() {
            assert_eq!(merge(&[&pack[..len], &pack], Removals::Keep), None);
            assert!(decode(&pack.slice(..len)).is_err());
        }
    }
}
