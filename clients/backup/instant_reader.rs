//! Turns a listing of a linearizable bucket into the bucket at one instant (HISTORY.md, rule 30).

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::key::KeyHash;
use cartwheel::message::client::{HistoryRead, KeyChange};
use cartwheel_client::Client;
use xxhash_rust::xxh3::xxh3_128;

use crate::BackupError;
use crate::change_copy::{Histories, PATIENCE, has_reached};
use crate::item_value::ItemValue;

/// After each part of the listing, call [`close`](Self::close), write what [`next_old_values`](Self::next_old_values)
/// returns, and then the keys of the part that [`take`](Self::take) accepts.
pub struct InstantReader<'a> {
    histories: Histories<'a>,
    bucket: &'a Bucket,
    /// The instant, in milliseconds since 1970.
    pub time_ms: u64,
    cursor: Bytes,
    /// The end of the history at the last closing; `None` once the reader has reached it.
    end: Option<u64>,
    /// The last key of the listing that is written. A listing has the order of these pairs.
    passed: Option<(KeyHash, Bytes)>,
    /// The later keys that have changed, by their hashes. Their old values are written.
    changed: BTreeSet<(KeyHash, u128)>,
}

impl<'a> InstantReader<'a> {
    /// Takes the present as the instant. The bucket must have a history, which may be temporary.
    pub async fn begin(client: &'a Client, bucket: &'a Bucket) -> Result<Self, BackupError> {
        let histories = Histories { client, patience: PATIENCE };
        let first = histories.close(std::slice::from_ref(bucket), 0).await?.histories.pop();
        let Some(first) = first.filter(|history| history.earliest_ms.is_some()) else {
            return Err(BackupError::NotBegun { bucket: bucket.name.clone() });
        };
        // No segment of the first closing has a change after the time of the second.
        let time_ms = histories.close(std::slice::from_ref(bucket), 0).await?.time_ms;
        let cursor = HistoryCursor::at(first.id, first.end).encode();
        Ok(Self { histories, bucket, time_ms, cursor, end: None, passed: None, changed: BTreeSet::new() })
    }

    /// Makes the history have every change that the listing has shown so far.
    pub async fn close(&mut self) -> Result<(), BackupError> {
        let closed = self.histories.close(std::slice::from_ref(self.bucket), 0).await?;
        self.end = closed.histories.first().map(|history| history.end);
        Ok(())
    }

    /// The values at the instant of some keys that have changed before the listing has passed them; `None` after the last.
    pub async fn next_old_values(&mut self) -> Result<Option<Vec<(Bytes, ItemValue)>>, BackupError> {
        let Some(end) = self.end else {
            return Ok(None);
        };
        let (bucket, cursor, from_ms) = (self.bucket.name.clone(), self.cursor.clone(), self.time_ms + 1);
        let page = self.histories.ask(&HistoryRead { bucket, cursor, from_ms, ..HistoryRead::default() }).await?;
        if has_reached(&page, self.bucket, end)? {
            self.end = None;
        }
        if page.changes.iter().any(|change| change.hides(self.time_ms)) {
            return Err(BackupError::TooBusy { bucket: self.bucket.name.clone() });
        }
        self.cursor = page.cursor;
        let mut old_values = Vec::new();
        for KeyChange { key, old, .. } in page.changes {
            let hash = KeyHash::of(self.bucket.id, &key);
            let is_passed = self.passed.as_ref().is_some_and(|(last_hash, last)| (hash, &key) <= (*last_hash, last));
            if !is_passed && self.changed.insert((hash, xxh3_128(&key))) {
                old_values.extend(old.map(|old| (key, ItemValue::from(old))));
            }
        }
        Ok(Some(old_values))
    }

    /// Whether the listed value of a key is the one to write.
    pub fn take(&mut self, key: &Bytes) -> bool {
        let hash = KeyHash::of(self.bucket.id, key);
        if self.passed.as_ref().is_none_or(|(last_hash, last)| (*last_hash, last) < (hash, key)) {
            self.passed = Some((hash, key.clone()));
        }
        self.changed.is_empty() || !self.changed.remove(&(hash, xxh3_128(key)))
    }
}
