//! Expiry of versions (REPLICATION.md, "Expiry").

use bytes::Bytes;

use super::ConflictRule;
use super::encoding::EXPIRES;
use super::record::{Extras, Record, Value, Version};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::RequestError;
use crate::time::WallTime;

impl Version {
    /// The time from which the value is invisible; `None` if it never expires.
    pub fn expiry(&self) -> Option<WallTime> {
        Some(WallTime(self.extras.expires_ms)).filter(|expiry| expiry.0 > 0)
    }

    pub fn has_expired(&self, now: WallTime) -> bool {
        self.expiry().is_some_and(|expiry| expiry <= now)
    }
}

impl Record {
    /// The live versions that have not expired.
    pub fn visible(&self, now: WallTime) -> impl Iterator<Item = &Version> {
        self.live().filter(move |version| !version.has_expired(now))
    }

    /// Fails if `now` is unknown and a live version has an expiry, since its visibility can't be decided.
    pub fn check_time(&self, now: WallTime) -> Result<(), RequestError> {
        if now == WallTime::UNKNOWN && self.live().any(|version| version.expiry().is_some()) {
            return Err(RequestError::TimeUnverified);
        }
        Ok(())
    }

    /// The earliest expiry of a verified record. Only a record with an expiry is decoded.
    pub fn first_expiry_of(record: &Bytes) -> Option<WallTime> {
        record.first().filter(|format| **format & EXPIRES != 0)?;
        if let Some(expiry) = Self::register_expiry(record) {
            return Some(expiry);
        }
        Self::decode_unchecked(record).ok()?.live().filter_map(Version::expiry).min()
    }

    /// The time at which the job `gc` has to look at a verified record: the due time if the record is unresolved, and
    /// otherwise its first expiry.
    pub fn due_time_of(record: &Bytes) -> Option<WallTime> {
        record.first().filter(|format| **format & EXPIRES != 0)?;
        if let Some(expiry) = Self::register_expiry(record) {
            return Some(expiry);
        }
        let record = Self::decode_unchecked(record).ok()?;
        match record.unresolved() {
            Some(unresolved) => Some(WallTime(unresolved.due_ms)),
            None => record.live().filter_map(Version::expiry).min(),
        }
    }

    /// Deletes the expired versions. Their dots stay in the history, so every owner gets the same versions, and no
    /// concurrent write is touched. Returns whether a version was deleted.
    pub fn expire(&mut self, now: WallTime, rule: ConflictRule) -> bool {
        let has_expired = self.versions.iter().any(|version| version.has_expired(now));
        if rule == ConflictRule::Lww {
            // The stamp has to stay, or an older write would win.
            for version in self.versions.iter_mut().filter(|version| version.has_expired(now)) {
                (version.value, version.extras) = (Value::Tombstone, Extras::default());
            }
        } else if has_expired && failpoints::is_planted(PlantedBug::ExpireConcurrentWrites) {
            self.versions.clear();
        } else {
            // A late attempt of a retried write would bring the value back for another time to live.
            for version in self.versions.iter().filter(|version| version.repeated && version.has_expired(now)) {
                self.dedup_ids.pin(version.request, version.dot);
            }
            self.versions.retain(|version| !version.has_expired(now));
        }
        has_expired
    }
}
