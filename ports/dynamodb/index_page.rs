//! The items of one page of an index (docs/internals/INDEXES.md).
//!
//! An entry only names an item. The item's place in the page is the index key that the item has when it is read, which
//! may be before or after the entry, so no item is passed on until the page is complete.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::RequestError;
use cartwheel::table::{Index, IndexProjection, TableSchema};
use cartwheel_dynamodb_api::{MAX_PAGE_BYTES, Range};
use cartwheel_items::{Item, Outline, encode_item, is_projected, item_size};

use crate::index_entries::{NamedItem, decoded};
use crate::keys::{KeyRange, entry_key, parse_entry, sort_part};
use crate::last_key;

pub struct IndexPage<'a> {
    schema: &'a TableSchema,
    index: &'a Index,
    range: Range<'a>,
    /// The sort keys of a query's entries, or the whole keys of a scan's entries.
    keys: KeyRange,
    limit: usize,
    /// Whether the page keeps whole items, whatever the index projects.
    pub fetches: bool,
    /// The keys of the items in `passed` and `ahead`.
    found: BTreeSet<Bytes>,
    /// The items up to the last entry that was read, by the keys of their present entries.
    passed: BTreeMap<Bytes, Bytes>,
    passed_bytes: usize,
    /// The items that have moved beyond the last entry that was read, with their sizes: at most a page of them.
    ahead: BTreeMap<Bytes, (Bytes, usize)>,
    ahead_bytes: usize,
}

impl<'a> IndexPage<'a> {
    pub fn new(schema: &'a TableSchema, index: &'a Index, range: Range<'a>, keys: KeyRange, limit: usize) -> Self {
        let (found, passed, ahead) = Default::default();
        Self {
            schema,
            index,
            range,
            keys,
            limit,
            fetches: false,
            found,
            passed,
            passed_bytes: 0,
            ahead,
            ahead_bytes: 0,
        }
    }

    /// Adds an item unless it is outside the range, or in the page already. Returns by how many bytes the page has grown.
    pub fn add(&mut self, NamedItem { entry, key, mut stored, outline }: NamedItem) -> Result<usize, RequestError> {
        let Outline { mut size, attributes: item, .. } = outline;
        let mut place = entry_key(self.index, &key, &item);
        if failpoints::is_planted(PlantedBug::TrustAnIndexEntry) {
            place = Some(entry.clone());
        }
        let Some(place) = place else {
            return Ok(0);
        };
        let is_in_range = match self.range {
            // Two partition keys may share the hash in their entries.
            Range::Query { partition, .. } => {
                item.get(&self.index.key.partition.name) == Some(partition) && self.keys.contains(sort_part(&place))
            }
            Range::Scan { .. } => self.keys.contains(&place),
        };
        if !is_in_range || place != entry && failpoints::is_planted(PlantedBug::DropAMovedItem) {
            return Ok(0);
        }
        if !self.found.insert(key) {
            return Ok(0);
        }
        // A page of small projections may have thousands of large items.
        if self.index.projection != IndexProjection::All && !self.fetches {
            let mut item = decoded(&stored)?;
            item.retain(|name, _| is_projected(name, self.index, self.schema));
            (stored, size) = (encode_item(&item).into(), item_size(&item));
        }
        let len = stored.len();
        self.ahead.insert(place, (stored, size));
        self.ahead_bytes += size;
        Ok(len.saturating_sub(self.drop_furthest()))
    }

    /// Drops the items of `ahead` that have a full page of `ahead` before them, and returns their stored bytes. The items
    /// of `passed` don't count, since they may sort after an item that has moved back.
    fn drop_furthest(&mut self) -> usize {
        let (is_reversed, mut dropped) = (self.is_reversed(), 0);
        loop {
            let is_over_limit = self.ahead.len() > self.limit;
            let Some(furthest) = (if is_reversed { self.ahead.first_entry() } else { self.ahead.last_entry() }) else {
                return dropped;
            };
            let size = furthest.get().1;
            if !is_over_limit && self.ahead_bytes - size < MAX_PAGE_BYTES {
                return dropped;
            }
            let (place, (stored, _)) = furthest.remove_entry();
            self.ahead_bytes -= size;
            dropped += stored.len();
            if let Some((_, key)) = parse_entry(&place) {
                self.found.remove(&key);
            }
        }
    }

    /// Moves the items that sort up to `entry` from `ahead` to `passed`. Call it once all entries up to it are added.
    pub fn pass(&mut self, entry: &Bytes) {
        let is_reversed = self.is_reversed();
        while let Some(next) = if is_reversed { self.ahead.last_entry() } else { self.ahead.first_entry() } {
            let is_passed = if is_reversed { next.key() >= entry } else { next.key() <= entry };
            if !is_passed {
                return;
            }
            let (place, (stored, size)) = next.remove_entry();
            self.ahead_bytes -= size;
            self.passed_bytes += size;
            self.passed.insert(place, stored);
        }
    }

    /// Whether the page ends at or before the last entry that was read.
    pub fn is_full(&self) -> bool {
        self.passed.len() >= self.limit || self.passed_bytes >= MAX_PAGE_BYTES
    }

    /// Ends a query's page at the last entry that was read, and returns the entry's key attributes. A later page finds the
    /// items that have moved beyond the entry. `None` if the page is full anyway, or no item can have the entry.
    pub fn cut_at(&mut self, entry: &Bytes) -> Option<Item> {
        let Range::Query { partition, .. } = self.range else {
            return None;
        };
        self.pass(entry);
        if self.is_full() {
            return None;
        }
        let reached = last_key::of_entry(self.schema, self.index, partition, entry)?;
        self.ahead.clear();
        self.ahead_bytes = 0;
        Some(reached)
    }

    /// The encoded items in the order of the read. The page must be full or cut, or have passed all entries of its range.
    pub fn into_items(mut self) -> Vec<Bytes> {
        let is_reversed = self.is_reversed();
        if !self.is_full() {
            self.passed.extend(self.ahead.into_iter().map(|(place, (stored, _))| (place, stored)));
        }
        let mut items = Vec::from_iter(self.passed.into_values());
        if is_reversed {
            items.reverse();
        }
        items
    }

    fn is_reversed(&self) -> bool {
        matches!(self.range, Range::Query { is_reversed: true, .. })
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_items::{SortCondition, Value, decode_item};

    use super::*;
    use crate::keys::item_key;
    use crate::keys::tests::schema;

    fn item(name: u8, sort: u8) -> Item {
        [("p", name), ("s", 0), ("t", sort)].map(|(name, byte)| (name.to_owned(), Value::Binary(vec![byte]))).into()
    }

    /// Reads entries, each given as an item's name, the sort key of the entry, and the item's present sort key. The
    /// range is the sort keys below 100.
    fn names(entries: &[(u8, u8, u8)], limit: usize, is_reversed: bool) -> Vec<u8> {
        let (schema, partition) = (schema(), Value::Binary(vec![0]));
        let keys = KeyRange::of_entries(Some(&SortCondition::Less(Value::Binary(vec![100]))));
        let range = Range::Query { partition: &partition, sort: None, is_reversed };
        let mut page = IndexPage::new(&schema, &schema.indexes[0], range, keys, limit);
        for &(name, old, new) in entries {
            let key = item_key(&schema, &item(name, old)).unwrap();
            let entry = entry_key(&schema.indexes[0], &key, &item(name, old)).unwrap();
            let stored = Bytes::from(encode_item(&item(name, new)));
            let outline = Outline::of(&stored, |_| true).unwrap();
            page.add(NamedItem { entry: entry.clone(), key, stored, outline }).unwrap();
            page.pass(&entry);
            if page.is_full() {
                break;
            }
        }
        page.into_items().iter().map(|stored| decode_item(stored).unwrap()["p"].key_bytes().unwrap()[0]).collect()
    }

    #[test]
    fn an_item_that_has_moved_is_in_the_page_once_at_its_new_place() {
        assert_eq!(names(&[(1, 10, 25), (2, 20, 20), (3, 30, 30)], 9, false), [2, 1, 3]);
        assert_eq!(names(&[(1, 10, 10), (2, 20, 20), (3, 30, 5)], 9, false), [3, 1, 2]);
        assert_eq!(names(&[(1, 10, 40), (2, 20, 20), (1, 40, 50)], 9, false), [2, 1]);
        assert_eq!(names(&[(3, 30, 5), (2, 20, 20), (1, 10, 40)], 9, true), [1, 2, 3]);
    }

    #[test]
    fn an_item_that_has_moved_ahead_hides_no_item_before_its_new_place() {
        assert_eq!(names(&[(1, 10, 90), (2, 20, 20), (3, 30, 30), (4, 40, 40)], 2, false), [2, 3]);
        assert_eq!(names(&[(4, 40, 5), (3, 30, 30), (2, 20, 20)], 1, true), [3]);
    }

    #[test]
    fn a_page_keeps_only_the_nearest_of_the_items_that_have_moved_ahead() {
        assert_eq!(names(&[(1, 10, 90), (2, 11, 70), (3, 12, 95), (4, 13, 80)], 2, false), [2, 4]);
        assert_eq!(names(&[(1, 93, 10), (2, 92, 30), (3, 91, 5), (4, 90, 20)], 2, true), [2, 4]);
    }

    #[test]
    fn an_item_that_has_left_the_range_is_not_in_the_page() {
        assert_eq!(names(&[(1, 10, 200), (2, 20, 20)], 9, false), [2]);
    }
}
