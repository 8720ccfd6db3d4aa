//! The keys of items and of index entries. They are stored, so no rule may change.
//!
//! ```text
//!   item    segment hash ":" partition key, with "%" and "/" escaped  "/" sort key
//!   entry   index number ":" segment hash ":" hash of the partition key "/" escaped sort key, 0, 1 | key of the item
//!   local   the item's key up to "/" | entry
//! ```
//!
//! Numbers and hashes are hexadecimal. The segment hash makes each segment of a Scan one range of keys.

use bytes::Bytes;
use cartwheel::key::{SORT_KEY_SEPARATOR, split_key};
use cartwheel::table::{Index, KeySchema, TableSchema};
use cartwheel_items::{Item, SortCondition, Value, has_key, segment_hash, segment_range};
use xxhash_rust::xxh3::xxh3_64;

pub use cartwheel_items::{item_key, item_partition};

/// Ends the sort key of an entry, in which each zero byte is followed by 0xff. A shorter sort key then sorts first.
const TERMINATOR: [u8; 2] = [0, 1];

/// The keys of the entries that an item has in the global indexes of its table.
pub fn entry_keys(schema: &TableSchema, key: &[u8], item: &Item) -> Vec<Bytes> {
    schema.global_indexes().filter_map(|index| entry_key(index, key, item)).collect()
}

/// The entries that an item has in the local indexes of its table: each is a key of the item's partition key.
pub fn local_entries(schema: &TableSchema, key: &[u8], item: &Item) -> Vec<Bytes> {
    let entries = schema.local_indexes().filter_map(|index| entry_key(index, key, item));
    entries.map(|entry| [partition_part(key), &[SORT_KEY_SEPARATOR], &entry].concat().into()).collect()
}

/// The key of an item's entry; `None` if the item is not in the index.
pub fn entry_key(index: &Index, key: &[u8], item: &Item) -> Option<Bytes> {
    let (partition, sort) = values_of(&index.key, item)?;
    let mut entry = entry_partition(index, partition);
    entry.push(SORT_KEY_SEPARATOR);
    entry.extend(sort.map(escaped).unwrap_or_default());
    entry.extend(TERMINATOR);
    entry.extend(key);
    Some(entry.into())
}

/// The number of an entry's index, and the key of its item.
pub fn parse_entry(entry: &Bytes) -> Option<(u32, Bytes)> {
    let (partition, sort) = split_key(entry)?;
    let (number, _) = str::from_utf8(partition).ok()?.split_once(':')?;
    let end = sort.windows(2).position(|pair| pair == TERMINATOR)? + TERMINATOR.len();
    split_key(&sort[end..])?;
    Some((u32::from_str_radix(number, 16).ok()?, entry.slice_ref(&sort[end..])))
}

/// The bytes of the index's sort key in an entry.
pub fn entry_sort_bytes(entry: &[u8]) -> Vec<u8> {
    let (mut bytes, mut rest) = (Vec::new(), sort_part(entry));
    while let [byte @ 0, 0xff, after @ ..] | [byte @ 1..=u8::MAX, after @ ..] = rest {
        bytes.push(*byte);
        rest = after;
    }
    bytes
}

/// The partition key of an index entry. Two values may share its hash, so a query compares each item's attribute too.
pub fn entry_partition(index: &Index, value: &Value) -> Vec<u8> {
    format!("{:x}:{:06x}:{:016x}", index.number, segment_hash(value), xxh3_64(&bytes_of(value))).into_bytes()
}

fn values_of<'a>(schema: &KeySchema, item: &'a Item) -> Option<(&'a Value, Option<&'a Value>)> {
    if !has_key(item, schema) {
        return None;
    }
    Some((item.get(&schema.partition.name)?, schema.sort.as_ref().and_then(|sort| item.get(&sort.name))))
}

fn bytes_of(value: &Value) -> Vec<u8> {
    value.key_bytes().unwrap_or_default().into_owned()
}

fn escaped(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    for byte in bytes_of(value) {
        bytes.push(byte);
        if byte == 0 {
            bytes.push(0xff);
        }
    }
    bytes
}

/// The byte strings that have a prefix, from `start` on and before `end`.
#[derive(Clone, Debug, Default)]
pub struct KeyRange {
    pub prefix: Vec<u8>,
    pub start: Vec<u8>,
    pub end: Option<Vec<u8>>,
}

impl KeyRange {
    /// The keys of one segment of a table, or of a global index.
    pub fn of_segment(index: Option<&Index>, segment: u32, segments: u32) -> Self {
        let prefix = index.map(|index| format!("{:x}:", index.number)).unwrap_or_default();
        let hashes = segment_range(segment, segments);
        let bound = |hash: u32| format!("{prefix}{hash:06x}").into_bytes();
        Self { prefix: Vec::new(), start: bound(hashes.start), end: Some(bound(hashes.end)) }
    }

    /// The sort keys of the items that meet a condition.
    pub fn of_items(condition: Option<&SortCondition>) -> Self {
        Self::of_condition(condition, bytes_of, &[0])
    }

    /// The sort keys of the entries that meet a condition.
    pub fn of_entries(condition: Option<&SortCondition>) -> Self {
        Self::of_condition(condition, escaped, &[0, 2])
    }

    /// A value's encoding with `past` appended is above all keys with that value, and not above any later key.
    fn of_condition(condition: Option<&SortCondition>, encoded: fn(&Value) -> Vec<u8>, past: &[u8]) -> Self {
        let after = |value| [&encoded(value), past].concat();
        let range = |start, end| Self { prefix: Vec::new(), start, end };
        match condition {
            None => Self::default(),
            Some(SortCondition::Equal(value)) => range(encoded(value), Some(after(value))),
            Some(SortCondition::Less(value)) => range(Vec::new(), Some(encoded(value))),
            Some(SortCondition::LessOrEqual(value)) => range(Vec::new(), Some(after(value))),
            Some(SortCondition::Greater(value)) => range(after(value), None),
            Some(SortCondition::GreaterOrEqual(value)) => range(encoded(value), None),
            Some(SortCondition::Between(low, high)) => range(encoded(low), Some(after(high))),
            Some(SortCondition::BeginsWith(value)) => Self { prefix: encoded(value), ..Self::default() },
        }
    }

    /// The range of the keys that are `head` and then a key of this range.
    pub fn after(&self, head: &[u8]) -> Self {
        let joined = |key: &[u8]| [head, key].concat();
        Self { prefix: joined(&self.prefix), start: joined(&self.start), end: self.end.as_deref().map(joined) }
    }

    /// Narrows the range to the keys after `key`, in the direction of the read.
    pub fn skip_through(&mut self, key: &[u8], is_reversed: bool) {
        if !is_reversed {
            self.start = [key, &[0]].concat().max(std::mem::take(&mut self.start));
        } else if self.end.as_deref().is_none_or(|end| key < end) {
            self.end = Some(key.to_vec());
        }
    }

    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        key.starts_with(&self.prefix) && *self.start <= *key && self.end.as_deref().is_none_or(|end| key < end)
    }
}

pub fn partition_part(key: &[u8]) -> &[u8] {
    split_key(key).map_or(key, |(partition, _)| partition)
}

pub fn sort_part(key: &[u8]) -> &[u8] {
    split_key(key).map_or(&[], |(_, sort)| sort)
}

#[cfg(test)]
pub mod tests {
    use cartwheel::table::{IndexProjection, KeyAttribute, KeyType};

    use super::*;

    /// A table with the key (p, s), and an index with the key (s, t); all are binary.
    pub fn schema() -> TableSchema {
        let attribute = |name: &str| KeyAttribute { name: name.to_owned(), key_type: KeyType::Binary };
        let key = |partition, sort| KeySchema { partition: attribute(partition), sort: Some(attribute(sort)) };
        let index = Index {
            name: "index".to_owned(),
            key: key("s", "t"),
            projection: IndexProjection::All,
            is_global: true,
            number: 33,
            is_backfilling: false,
        };
        TableSchema {
            key: key("p", "s"),
            indexes: vec![index],
            ttl: None,
            created_ms: 0,
            revision: 1,
            is_protected: false,
            ttl_delay_ms: 0,
            stream: None,
            is_history_for_stream: false,
            former_streams: Vec::new(),
            settings: String::new(),
        }
    }

    fn item(values: [&[u8]; 3]) -> Item {
        ["p", "s", "t"]
            .iter()
            .zip(values)
            .map(|(name, bytes)| (name.to_string(), Value::Binary(bytes.into())))
            .collect()
    }

    #[test]
    fn the_stored_keys_never_change() {
        let item = item([b"a/%", b"b/", b"c\0"]);
        let key = item_key(&schema(), &item).unwrap();
        let entry = entry_keys(&schema(), &key, &item).remove(0);
        assert_eq!(entry.escape_ascii().to_string(), r"21:09a064:9a064dd03e421cc7/c\x00\xff\x00\x010834d2:a%2F%25/b/");
        assert_eq!(parse_entry(&entry), Some((33, key)));
    }

    #[test]
    fn the_longest_keys_fit_a_bucket() {
        let item = item([&[b'/'; 2048], &[0; 1024], &[0; 1024]]);
        let key = item_key(&schema(), &item).unwrap();
        assert!(entry_keys(&schema(), &key, &item)[0].len() < cartwheel::limits::KEY_LEN_CEILING as usize);
    }

    #[test]
    fn a_range_has_exactly_the_keys_that_meet_its_condition() {
        let values: [&[u8]; 9] = [b"\0", b"\0\0", b"\0\x01", b"\0\x02", b"\0\xff", b"\x01", b"a", b"a\0", b"\xff"];
        for (bound, value) in values.iter().flat_map(|bound| values.map(|value| (*bound, value))) {
            let item = item([b"p", value, value]);
            let key = item_key(&schema(), &item).unwrap();
            let entry = entry_keys(&schema(), &key, &item).remove(0);
            assert_eq!(parse_entry(&entry).unwrap().1, key);
            let operand = || Value::Binary(bound.into());
            for (condition, is_met) in [
                (SortCondition::Equal(operand()), value == bound),
                (SortCondition::Less(operand()), value < bound),
                (SortCondition::LessOrEqual(operand()), value <= bound),
                (SortCondition::Greater(operand()), value > bound),
                (SortCondition::GreaterOrEqual(operand()), value >= bound),
                (SortCondition::BeginsWith(operand()), value.starts_with(bound)),
            ] {
                assert_eq!(KeyRange::of_items(Some(&condition)).contains(sort_part(&key)), is_met, "{condition:?}");
                assert_eq!(KeyRange::of_entries(Some(&condition)).contains(sort_part(&entry)), is_met, "{condition:?}");
            }
        }
    }
}
