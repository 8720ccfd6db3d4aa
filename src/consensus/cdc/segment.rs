//! The registers of a history: numbered segments, which never change, and a control register.

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};

use crate::consensus::register::Outbox;
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{Got, KeyChange, RequestError};
use crate::message::{decode_value, encode};
use crate::time::WallTime;

pub const CONTROL_KEY: Bytes = Bytes::from_static(b"control");

pub const FIRST_SEGMENT: u64 = 1;

/// The key of a segment: the number of its log, which is always 0, and its own number.
pub fn segment_key(number: u64) -> Bytes {
    format!("00/{number:015}").into()
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// The cursor of the change feed after these changes.
    pub cursor: Bytes,
    /// The drainer's time, from which the retention counts.
    pub written_ms: u64,
    /// The greatest timestamp in this and all earlier segments.
    pub newest_ms: u64,
    /// No later segment has a change at or below this timestamp.
    pub closed_ms: u64,
    /// The closed timestamp of the previous segment.
    pub after_ms: u64,
    pub beginning: Beginning,
    pub outboxes: Vec<(Bytes, Outbox)>,
}

/// From when a history has every change, and every transaction whole (rule 18).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Beginning {
    /// Some proposer may not know of the history.
    #[default]
    Unannounced,
    /// All know of it, and the drainer has begun to read all keys since.
    Scanning,
    At(u64),
}

impl Segment {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(value: &[u8]) -> Result<Self, RequestError> {
        decode_value(value).map_err(RequestError::bad_reply)
    }

    /// The segment's time, unless the log has seen a later one, as when the drainer's clock is behind.
    pub fn latest_ms(&self) -> u64 {
        self.written_ms.max(self.newest_ms).max(self.closed_ms)
    }

    pub fn has_expired(&self, retention_ms: u64, now: WallTime) -> bool {
        self.latest_ms().saturating_add(retention_ms) < now.0
    }

    /// The changes of the segment with this number, by their timestamps, which never fall within a key.
    pub fn into_changes(self, number: u64) -> Result<Vec<KeyChange>, RequestError> {
        let mut all = Vec::new();
        // A late change must not alter a closed cut (rule 16).
        let least_ms = if failpoints::is_planted(PlantedBug::KeepAClosedTimestamp) { 0 } else { self.after_ms + 1 };
        for (key, outbox) in self.outboxes {
            let changes = outbox.changes().ok_or_else(|| malformed("an outbox"))?;
            let (start, mut newer) = (all.len(), (outbox.value, outbox.version));
            for (_, change) in changes.into_iter().rev() {
                let (new, new_version) = std::mem::replace(&mut newer, (change.old.clone(), change.old_version));
                all.push(KeyChange {
                    position: (number, 0),
                    time_ms: change.timestamp_ms.max(least_ms),
                    key: key.clone(),
                    cause: change.cause,
                    old: change.old,
                    old_version: change.old_version,
                    new,
                    new_version,
                    merged_from_ms: change.merged_from_ms,
                });
            }
            all[start..].reverse();
        }
        all.sort_by_key(|change| change.time_ms);
        for (index, change) in (0..).zip(&mut all) {
            change.position.1 = index;
        }
        Ok(all)
    }
}

pub(super) fn malformed(what: &str) -> RequestError {
    RequestError::BadReply { cause: format!("{what} of the history does not decode") }
}

/// The control register. Its length never changes, so that the retention can free space on a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Control {
    /// The commit floor: transactions commit above this timestamp.
    pub floor_ms: u64,
    /// Nobody may use a segment below this number, whether or not it exists (rule 5).
    pub first: u64,
    /// The segments below this number are deleted.
    pub deleted: u64,
    /// The greatest timestamp in the segments below `first`.
    pub dropped_ms: u64,
    /// The time up to which `backup follow` has stored the history; zero if it never has.
    pub backed_up_ms: u64,
}

impl Control {
    pub const NEW: Self =
        Self { floor_ms: 0, first: FIRST_SEGMENT, deleted: FIRST_SEGMENT, dropped_ms: 0, backed_up_ms: 0 };

    /// Notes the time up to which a follower has the history. A follower without a backup reports the history's earliest
    /// time, which rises with the retention: so a time that the retention has reached counts only as the first report.
    #[must_use]
    pub fn with_backup(self, time_ms: u64) -> Self {
        if self.backed_up_ms > 0 && time_ms <= self.dropped_ms {
            return self;
        }
        Self { backed_up_ms: self.backed_up_ms.max(time_ms), ..self }
    }

    pub fn encode(self) -> Bytes {
        let Self { floor_ms, first, deleted, dropped_ms, backed_up_ms } = self;
        [floor_ms, first, deleted, dropped_ms, backed_up_ms].map(u64::to_be_bytes).concat().into()
    }

    pub fn decode(mut value: &[u8]) -> Result<Self, RequestError> {
        let mut next = || value.try_get_u64().map_err(|_| malformed("the control register"));
        Ok(Self { floor_ms: next()?, first: next()?, deleted: next()?, dropped_ms: next()?, backed_up_ms: next()? })
    }

    /// The register in the reply to its get.
    pub fn of(got: &Got) -> Result<Self, RequestError> {
        got.values.first().map_or(Ok(Self::NEW), |found| Self::decode(&found.value))
    }
}

/// A search for the first number at which a test fails, if the test holds for all lower numbers and for no higher one.
/// It doubles its steps, and then halves them (Bentley and Yao, 1976).
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// The test holds below this number.
    low: u64,
    /// The test has failed at this number.
    high: Option<u64>,
    step: u64,
}

impl Search {
    /// Searches from `low` on. The test counts as failed at `high`.
    pub fn new(low: u64, high: Option<u64>) -> Self {
        Self { low, high: high.map(|high| high.max(low)), step: 0 }
    }

    /// The number to test; `None` at the end.
    pub fn probe(&self) -> Option<u64> {
        match self.high {
            None => Some(self.low.saturating_add(self.step)),
            Some(high) if self.low < high => Some(self.low + (high - self.low) / 2),
            Some(_) => None,
        }
    }

    pub fn note(&mut self, number: u64, holds: bool) {
        if holds {
            self.low = number.saturating_add(1);
            self.step = self.step.saturating_mul(2).saturating_add(1);
        } else {
            self.high = Some(number);
        }
    }

    pub fn result(&self) -> u64 {
        self.low
    }
}
