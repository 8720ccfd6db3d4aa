//! The keys that a page of a listing has gathered, and the reply that it makes of them.

use bytes::Bytes;

use super::disputes::{Dispute, Disputes};
use super::merge::Finding;
use crate::bucket::Bucket;
use crate::coordination::query::got_of;
use crate::limits::QUERY_PAGE_BYTES;
use crate::message::client::{Listed, ListedItem, ListedItems};
use crate::store::StoredKey;
use crate::time::WallTime;
use crate::version::ContextSecret;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedPage {
    keys: Vec<(Bytes, Finding)>,
    disputes: Disputes,
    /// The bytes of the records.
    bytes: usize,
    /// The cursor of the next page; empty after the last.
    pub next: Bytes,
    pub(super) incomplete: Vec<u16>,
}

impl ListedPage {
    pub(super) fn add(&mut self, key: &StoredKey, finding: Finding) {
        match &finding {
            Finding::Agreed(record) => self.bytes += record.len(),
            Finding::Disputed => {
                self.disputes.keys.push(Dispute { name: key.key(), partition: key.slice().partition.0 })
            }
            Finding::Live => {}
        }
        self.keys.push((key.key(), finding));
    }

    /// The further keys that the page is likely to have room for; zero once it is full.
    pub(super) fn room(&self, bucket: &Bucket, limit: usize) -> usize {
        if self.disputes.is_full(bucket) {
            return 0;
        }
        let keys = limit - self.keys.len();
        match self.bytes {
            0 => keys,
            bytes => keys.min((QUERY_PAGE_BYTES.saturating_sub(bytes) * self.keys.len()).div_ceil(bytes)),
        }
    }

    /// The reply with keys alone, and those of its keys that a get may find deleted.
    pub fn into_keys(self) -> (Listed, Vec<Dispute>) {
        let keys = self.keys.into_iter().map(|(key, _)| key).collect();
        (Listed { keys, next: self.next, incomplete: self.incomplete }, self.disputes.keys)
    }

    pub fn into_items(self, bucket: &Bucket, now: WallTime, secret: &ContextSecret) -> ListedItems {
        let mut items = Vec::with_capacity(self.keys.len());
        for (key, finding) in self.keys {
            let got = match finding {
                Finding::Agreed(record) => got_of(bucket, &key, &record, now, secret),
                Finding::Disputed | Finding::Live => None,
            };
            if got.as_ref().is_none_or(|got| !got.values.is_empty()) {
                items.push(ListedItem { key, got });
            }
        }
        ListedItems { items, next: self.next, incomplete: self.incomplete }
    }
}
