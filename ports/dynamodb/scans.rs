//! Scans of a table or an index.

use bytes::Bytes;
use cartwheel::message::client::{RequestError, Scan};
use cartwheel_dynamodb_api::{MAX_PAGE_BYTES, Wants};
use cartwheel_items::{Item, has_key};

use crate::index_entries::{ITEMS_AT_ONCE, IndexEntries, outline_of};
use crate::keys::KeyRange;
use crate::last_key;
use crate::reads::{Reader, grown};

/// The bytes of items that a local index lacks, after which its Scan ends a page.
const SKIPPED_BYTES_MAX: usize = 4 * MAX_PAGE_BYTES;

/// A scan of small items gets more of them at once, since each round of gets wakes the threads of two owners.
const SCAN_BYTES_AT_ONCE: usize = 256 * 1024;

/// Large items may follow small ones, so one round of gets may still take this many times 400 KiB.
const SCAN_ITEMS_AT_ONCE_MAX: usize = 64;

/// The items that the Scan of a local index has passed, since the index lacks them.
#[derive(Default)]
struct Skipped {
    bytes: usize,
    /// The key attributes at which the page has ended for that reason.
    reached: Option<Item>,
}

impl<F: FnMut(&[u8]) -> Wants> Reader<'_, F> {
    /// Returns the key attributes at which the Scan of a local index has ended early.
    pub(crate) async fn scan(&mut self, segment: u32, segments: u32) -> Result<Option<Item>, RequestError> {
        let mut skipped = Skipped::default();
        let global = self.read.index.filter(|index| index.is_global);
        let entries = IndexEntries::new(&self.session, self.bucket, &self.read.table.schema);
        let mut range = KeyRange::of_segment(global, segment, segments);
        if let Some(after) = self.after(global) {
            range.skip_through(&after, false);
        }
        if range.is_empty() {
            return Ok(None);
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
                None => self.take_items(&page.keys, &mut skipped).await? == Wants::NoMore,
            };
            if is_full || page.next.is_empty() {
                if let Some(index_page) = index_page {
                    self.take_page(index_page);
                }
                return Ok(skipped.reached);
            }
            scan.cursor = page.next;
            scan.limit = grown(scan.limit);
        }
    }

    async fn take_items(&mut self, mut keys: &[Bytes], skipped: &mut Skipped) -> Result<Wants, RequestError> {
        let (schema, mut at_once, mut longest) = (&self.read.table.schema, ITEMS_AT_ONCE, 1);
        while let Some(some) = keys.split_off(..at_once.min(keys.len()))
            && !some.is_empty()
        {
            let replies = self.session.as_node().get_all(&self.bucket.name, some.to_vec()).await?;
            for (key, got) in some.iter().zip(replies) {
                let Some(stored) = got.values.first() else {
                    continue;
                };
                longest = longest.max(stored.value.len());
                at_once = (SCAN_BYTES_AT_ONCE / longest).clamp(ITEMS_AT_ONCE, SCAN_ITEMS_AT_ONCE_MAX);
                if let Some(local) = self.read.index
                    && !has_key(&outline_of(schema, &stored.value)?.attributes, &local.key)
                {
                    skipped.bytes += stored.value.len();
                    if skipped.bytes >= SKIPPED_BYTES_MAX
                        && let Some(reached) = last_key::of_unindexed_item(schema, local, key)
                    {
                        skipped.reached = Some(reached);
                        return Ok(Wants::NoMore);
                    }
                } else if (self.take)(&stored.value) == Wants::NoMore {
                    return Ok(Wants::NoMore);
                }
            }
        }
        Ok(Wants::More)
    }
}
