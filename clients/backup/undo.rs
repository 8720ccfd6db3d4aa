//! The undo of a bad deploy: the keys that were changed between two times get their earlier values back.
//!
//! The history is read twice, first for the keys and their last versions, and then for their old values. So memory holds
//! the keys, but no values beyond one page.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::{ChangeCause, HistoryRead, KeyChange, RequestError};
use cartwheel_client::{Client, Error, Value};
use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use crate::change_copy::{Histories, PATIENCE, has_reached};
use crate::clock_steps::WrongClocks;
use crate::error::{BackupError, ranges_as_text};
use crate::item_value::{ItemValue, now_ms};

const KEYS_AT_ONCE: usize = 32;

/// The changes to undo.
#[derive(Clone, Debug, Default)]
pub struct Damage {
    /// The time of the first change, and of the last, in milliseconds since 1970.
    pub from_ms: u64,
    pub until_ms: u64,
    pub prefix: Bytes,
    /// Only these keys; empty for all.
    pub keys: BTreeSet<Bytes>,
    pub wrong_clocks: WrongClocks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UndoMode {
    Show,
    Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UndoState {
    /// The key is as the changes have left it, and would get its old value.
    Damaged,
    Undone,
    /// The key has its old value already.
    Intact,
    /// The key was written after the changes, and keeps that value.
    ChangedSince,
}

#[derive(Debug)]
pub struct UndoneKey {
    pub key: Bytes,
    pub state: UndoState,
    /// The value before the first change, unless it has expired by now.
    pub old: Option<Value>,
    /// The value that the undo has found.
    pub found: Option<Value>,
}

/// The keys that were changed, as a closed history has them.
pub struct Undo<'a> {
    histories: Histories<'a>,
    bucket: Bucket,
    damage: Damage,
    /// The number after the last segment.
    end: u64,
    keys: BTreeMap<Bytes, Changed>,
}

struct Changed {
    /// The position of the key's first change.
    first: (u64, u32),
    /// The version that the changes have left, which is 0 after a delete; `None` if the key was written since.
    version: Option<u64>,
    /// When that version expires.
    expires_ms: Option<u64>,
}

impl Changed {
    /// Whether a key with this version is as the changes have left it.
    fn has_left(&self, version: u64, now_ms: u64) -> bool {
        let has_expired = version == 0 && self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms);
        self.version.is_some_and(|own| own == version || has_expired)
    }
}

impl<'a> Undo<'a> {
    /// Finds the keys, and writes none.
    pub async fn plan(client: &'a Client, name: &str, damage: Damage) -> Result<Self, BackupError> {
        let (histories, name) = (Histories { client, patience: PATIENCE }, name.to_owned());
        let mut buckets = client.buckets().await?;
        buckets.retain(|own| own.name == name && own.has_history() && !own.is_deleted());
        let Some(bucket) = buckets.pop() else {
            return Err(BackupError::NothingToUndo { bucket: name });
        };
        let closed = histories.close(std::slice::from_ref(&bucket), 0).await?;
        let Some((Some(earliest_ms), end)) = closed.histories.first().map(|own| (own.earliest_ms, own.end)) else {
            return Err(BackupError::NotBegun { bucket: name });
        };
        let before_ms = damage.from_ms.saturating_sub(1);
        for time_ms in [before_ms, damage.until_ms] {
            damage.wrong_clocks.check(&closed.clock_steps_ms, time_ms)?;
        }
        if !(earliest_ms..=closed.time_ms).contains(&before_ms) {
            let ranges = ranges_as_text(vec![(earliest_ms + 1, closed.time_ms.max(earliest_ms + 1))]);
            return Err(BackupError::UndoOutsideHistory { bucket: name, from_ms: damage.from_ms, ranges });
        }
        let mut undo = Self { histories, bucket, damage, end, keys: BTreeMap::new() };
        let mut cursor = Some(Bytes::new());
        while let Some(next) = cursor {
            let changes;
            (changes, cursor) = undo.read(next).await?;
            for change in changes {
                undo.damage.note(&mut undo.keys, change);
            }
        }
        Ok(undo)
    }

    /// The keys that were asked for, and that no write has changed between the two times.
    pub fn unchanged_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.damage.keys.iter().filter(|key| !self.keys.contains_key(*key))
    }

    /// Compares each key with its old value, in the order of their first changes, and passes the result to `report`.
    pub async fn run<E: From<BackupError>>(
        &self,
        mode: UndoMode,
        mut report: impl FnMut(UndoneKey) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut cursor, mut left) = (Some(Bytes::new()), self.keys.len());
        while left > 0
            && let Some(next) = cursor
        {
            let mut changes;
            (changes, cursor) = self.read(next).await.map_err(BackupError::from)?;
            changes.retain(|change| self.keys.get(&change.key).is_some_and(|own| own.first == change.position));
            left -= changes.len();
            let mut keys = stream::iter(changes).map(|change| self.undo(change.into(), mode)).buffered(KEYS_AT_ONCE);
            while let Some(key) = keys.try_next().await.map_err(BackupError::from)? {
                report(key)?;
            }
        }
        // The bucket was truncated, or its history was replaced, between the two reads.
        if left > 0 {
            return Err(BackupError::NothingToUndo { bucket: self.bucket.name.clone() }.into());
        }
        Ok(())
    }

    /// A page of the changes, and the cursor of the next one.
    async fn read(&self, cursor: Bytes) -> Result<(Vec<KeyChange>, Option<Bytes>), Error> {
        let (bucket, from_ms) = (self.bucket.name.clone(), self.damage.from_ms);
        let page = self.histories.ask(&HistoryRead { bucket, cursor, from_ms, ..HistoryRead::default() }).await?;
        let has_all = has_reached(&page, &self.bucket, self.end)?;
        Ok((page.changes, if has_all { None } else { Some(page.cursor) }))
    }

    async fn undo(&self, first: cartwheel_client::Change, mode: UndoMode) -> Result<UndoneKey, Error> {
        let (client, key) = (self.histories.client, first.key);
        let (bucket, now_ms) = (client.bucket(&self.bucket.name), now_ms(client));
        let old = first.old.filter(|old| !ItemValue::from(old.clone()).has_expired(now_ms));
        let mut object = bucket.get(&key).await?;
        let (found, version) = (object.values.pop(), object.version.unwrap_or(0));
        let wanted = old.clone().map(ItemValue::from);
        let state = if wanted == found.clone().map(ItemValue::from) {
            UndoState::Intact
        } else if !self.keys.get(&key).is_some_and(|own| own.has_left(version, now_ms)) {
            UndoState::ChangedSince
        } else if mode == UndoMode::Show {
            UndoState::Damaged
        } else {
            let written = match wanted {
                Some(value) => value.put(&bucket, &key).if_version(version).await.map(drop),
                None => bucket.delete(&key).if_version(version).await.map(drop),
            };
            match written {
                Ok(()) => UndoState::Undone,
                Err(error) if matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => {
                    UndoState::ChangedSince
                }
                Err(error) => return Err(error),
            }
        };
        Ok(UndoneKey { key, state, old, found })
    }
}

impl Damage {
    /// Takes the next change at or after `from_ms`.
    fn note(&self, keys: &mut BTreeMap<Bytes, Changed>, change: KeyChange) {
        let KeyChange { key, position, time_ms, cause, new, new_version, .. } = change;
        let expires_ms = new.and_then(|new| new.expires_ms);
        let (is_bad, is_expiry) = (time_ms <= self.until_ms, cause == ChangeCause::Expiry);
        if let Some(changed) = keys.get_mut(&key) {
            // An expiry is no write: the deploy may have set it.
            let is_written_since = changed.version.is_none() || !is_bad && !is_expiry;
            changed.version = if is_written_since { None } else { Some(new_version) };
            changed.expires_ms = expires_ms;
        } else if is_bad
            && !is_expiry
            && key.starts_with(&self.prefix)
            && (self.keys.is_empty() || self.keys.contains(&key))
        {
            keys.insert(key, Changed { first: position, version: Some(new_version), expires_ms });
        }
    }
}
