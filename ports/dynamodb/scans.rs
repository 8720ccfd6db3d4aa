//! Scans of a table or an index.
//!
//! A Scan of a table is a listing with values, in the stored order. That of a global index, or of a table from before
//! cluster version 4, lists keys in their order, and gets the items.

use bytes::Bytes;
use cartwheel::key::{BucketId, KeyHash, SORT_KEY_SEPARATOR};
use cartwheel::message::client::{Got, ListItems, ListedItem, RequestError, Scan};
use cartwheel::ring::Ring;
use cartwheel::table::Index;
use cartwheel_dynamodb_api::{MAX_PAGE_BYTES, Wants};
use cartwheel_items::{Item, SEGMENT_HASH_BITS, Value, has_key, item_partition, segment_hash, segment_range};
use tokio::time::Instant;

use crate::index_entries::{ITEMS_AT_ONCE, IndexEntries, outline_of};
use crate::keys::KeyRange;
use crate::last_key;
use crate::reads::{PROGRESS_AFTER, Reader, grown};

/// The bytes of items that a local index lacks, after which its Scan ends a page.
const SKIPPED_BYTES_MAX: usize = 4 * MAX_PAGE_BYTES;

/// A scan of small items gets more of them at once, since each round of gets wakes the threads of two owners.
const SCAN_BYTES_AT_ONCE: usize = 256 * 1024;

/// Large items may follow small ones, so one round of gets may still take this many times 400 KiB.
const SCAN_ITEMS_AT_ONCE_MAX: usize = 64;

/// The bits of a key's hash below its segment hash.
const LOW_BITS: u32 = u64::BITS - SEGMENT_HASH_BITS;

/// The items that the Scan of a local index has passed, since the index lacks them.
#[derive(Default)]
struct Skipped {
    bytes: usize,
    /// The key attributes at which the page has ended for that reason, or after very many deleted items.
    reached: Option<Item>,
}

fn has_stored_order(ring: &Ring, table: BucketId, index: Option<&Index>) -> bool {
    ring.scans_in_stored_order(table) && index.is_none_or(|index| !index.is_global)
}

/// The number by which a Scan orders and divides its partition keys.
pub fn segment_hash_in(ring: &Ring, table: BucketId, index: Option<&Index>, partition: &Value) -> u32 {
    if !has_stored_order(ring, table, index) {
        return segment_hash(partition);
    }
    let key = [item_partition(partition), vec![SORT_KEY_SEPARATOR]].concat();
    (KeyHash::of(table, &key).0 >> LOW_BITS) as u32
}

impl<F: FnMut(&[u8]) -> Wants> Reader<'_, F> {
    /// Returns the key attributes at which the Scan has ended early.
    pub(crate) async fn scan(&mut self, segment: u32, segments: u32) -> Result<Option<Item>, RequestError> {
        let mut skipped = Skipped::default();
        if has_stored_order(&self.session.gateway.ring(), self.bucket.id, self.read.index) {
            self.scan_records(segment_range(segment, segments), &mut skipped).await?;
        } else {
            self.scan_keys(segment, segments, &mut skipped).await?;
        }
        Ok(skipped.reached)
    }

    async fn scan_records(&mut self, hashes: std::ops::Range<u32>, skipped: &mut Skipped) -> Result<(), RequestError> {
        if hashes.is_empty() {
            return Ok(());
        }
        let first_hash = KeyHash(u64::from(hashes.start) << LOW_BITS);
        let last_hash = KeyHash((u64::from(hashes.end) << LOW_BITS).wrapping_sub(1));
        let cursor = self.session.gateway.listing_cursor(self.bucket, self.after(None).as_deref(), first_hash);
        let mut list = ListItems { bucket: self.bucket.name.clone(), cursor, limit: self.limit() };
        let (schema, began) = (&self.read.table.schema, Instant::now());
        loop {
            let page = self.session.list_items(&list, last_hash).await?;
            if self.take_items(page.items, skipped).await? == Wants::NoMore || page.next.is_empty() {
                return Ok(());
            }
            if began.elapsed() >= PROGRESS_AFTER
                && let Some(key) = self.session.gateway.key_before(self.bucket, &page.next)
            {
                skipped.reached = match self.read.index {
                    Some(local) => last_key::of_unindexed_item(schema, local, &key),
                    None => last_key::of_item(schema, &key),
                };
                if skipped.reached.is_some() {
                    return Ok(());
                }
            }
            list.cursor = page.next;
            list.limit = grown(list.limit);
        }
    }

    async fn scan_keys(&mut self, segment: u32, segments: u32, skipped: &mut Skipped) -> Result<(), RequestError> {
        let global = self.read.index.filter(|index| index.is_global);
        let entries = IndexEntries::new(&self.session, self.bucket, &self.read.table.schema);
        let mut range = KeyRange::of_segment(global, segment, segments);
        if let Some(after) = self.after(global) {
            range.skip_through(&after, false);
        }
        if range.is_empty() {
            return Ok(());
        }
        let mut index_page = global.map(|index| self.index_page(index, range.clone()));
        let mut scan = Scan {
            bucket: if global.is_some() { entries.bucket.clone() } else { self.bucket.name.clone() },
            start: range.start.into(),
            end: range.end.unwrap_or_default().into(),
            limit: self.limit(),
            ..Scan::default()
        };
        loop {
            let page = self.session.scan(&scan).await?;
            let is_full = match &mut index_page {
                Some(index_page) => {
                    self.fill(index_page, &entries, &entries.read(page.keys).await?).await?;
                    index_page.is_full()
                }
                None => {
                    let items = page.keys.into_iter().map(|key| ListedItem { key, got: None });
                    self.take_items(items.collect(), skipped).await? == Wants::NoMore
                }
            };
            if is_full || page.next.is_empty() {
                if let Some(index_page) = index_page {
                    self.take_page(index_page);
                }
                return Ok(());
            }
            scan.cursor = page.next;
            scan.limit = grown(scan.limit);
        }
    }

    /// Takes items in their order, and gets those that the listing has no value for.
    async fn take_items(&mut self, mut items: Vec<ListedItem>, skipped: &mut Skipped) -> Result<Wants, RequestError> {
        let (mut at_once, mut longest) = (ITEMS_AT_ONCE, 1);
        for at in 0..items.len() {
            if items[at].got.is_none() {
                let unknown = Vec::from_iter(items[at..].iter_mut().filter(|item| item.got.is_none()).take(at_once));
                let keys = unknown.iter().map(|item| item.key.clone()).collect();
                let replies = self.session.as_node().get_all(&self.bucket.name, keys).await?;
                for (item, got) in unknown.into_iter().zip(replies) {
                    item.got = Some(got);
                }
            }
            let Some(stored) = items[at].got.take().and_then(|Got { mut values, .. }| values.pop()) else {
                continue;
            };
            longest = longest.max(stored.value.len());
            at_once = (SCAN_BYTES_AT_ONCE / longest).clamp(ITEMS_AT_ONCE, SCAN_ITEMS_AT_ONCE_MAX);
            if self.take_item(&items[at].key, &stored.value, skipped)? == Wants::NoMore {
                return Ok(Wants::NoMore);
            }
        }
        Ok(Wants::More)
    }

    fn take_item(&mut self, key: &Bytes, stored: &Bytes, skipped: &mut Skipped) -> Result<Wants, RequestError> {
        let schema = &self.read.table.schema;
        if let Some(local) = self.read.index
            && !has_key(&outline_of(schema, stored)?.attributes, &local.key)
        {
            skipped.bytes += stored.len();
            if skipped.bytes >= SKIPPED_BYTES_MAX {
                skipped.reached = last_key::of_unindexed_item(schema, local, key);
            }
            return Ok(if skipped.reached.is_some() { Wants::NoMore } else { Wants::More });
        }
        Ok((self.take)(stored))
    }
}
