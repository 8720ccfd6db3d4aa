//! A register's part in the history of its bucket: a timestamp, and an outbox of changes (HISTORY.md).
//!
//! ```text
//!   before the register's version   1 << 63 | history number u64 | timestamp u64 | ballot of the last event u64
//!   the outbox                      (ballot u64 | length u32 | a change in MessagePack) …
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use super::ballot::Ballot;
use crate::failpoints::{self, PlantedBug};
use crate::limits::OUTBOX_LEN_MAX;
use crate::message::client::{ChangeCause, ErrorKind, RequestError, Sibling};
use crate::message::{decode_value, encode};
use crate::time::WallTime;

/// No version has this bit, since ballots fit a signed integer.
const HISTORY_MARK: u64 = 1 << 63;

const HEAD_LEN: usize = 24;

/// The time after a register's last write at which the job `gc` looks whether the history of its outbox has ended.
const DUE_AFTER_MS: u64 = 5_000;

/// One change. The next change, or else the register, has its new value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxChange {
    pub timestamp_ms: u64,
    pub cause: ChangeCause,
    pub old: Option<Sibling>,
    pub old_version: u64,
    /// See [`KeyChange::merged_from_ms`](crate::message::client::KeyChange::merged_from_ms).
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub merged_from_ms: Option<u64>,
}

/// What a bucket keeps its changes for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HistoryUse {
    /// Readers need every change, so a write that can't be logged is refused.
    #[default]
    Lasting,
    /// A backup or an export needs one instant, and no write is refused for that.
    Temporary,
}

/// The outbox of a key with the key's value, as a drainer reads it and a segment stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The [number](crate::bucket::Bucket::history_number) of the history.
    pub history: u32,
    changes: Bytes,
    pub value: Option<Sibling>,
    pub version: u64,
}

impl Outbox {
    /// The changes with their ballots, oldest first; `None` if they don't decode.
    pub fn changes(&self) -> Option<Vec<(Ballot, OutboxChange)>> {
        let (mut rest, mut changes) = (&self.changes[..], Vec::new());
        while !rest.is_empty() {
            let (ballot, change) = next_change(&mut rest)?;
            changes.push((ballot, decode_value(change).ok()?));
        }
        Some(changes)
    }

    /// The ballot and the timestamp of the newest change.
    pub fn newest(&self) -> Option<(Ballot, u64)> {
        let mut rest = &self.changes[..];
        let (ballot, change) = std::iter::from_fn(|| next_change(&mut rest)).last()?;
        Some((ballot, timestamp_of(change)?))
    }
}

fn next_change<'a>(rest: &mut &'a [u8]) -> Option<(Ballot, &'a [u8])> {
    let ballot = Ballot(rest.try_get_u64().ok()?);
    let len = rest.try_get_u32().ok()?;
    Some((ballot, rest.split_off(..len as usize)?))
}

fn timestamp_of(change: &[u8]) -> Option<u64> {
    Some(decode_value::<OutboxChange>(change).ok()?.timestamp_ms)
}

#[derive(Clone, Debug, Default)]
pub(super) struct KeyHistory {
    pub(super) number: u32,
    /// No later change of the key has an earlier timestamp.
    pub(super) timestamp_ms: u64,
    /// The ballot of the last change or Prepare of a write, by which the change feed tells these from a trim.
    event: Ballot,
    pub(super) changes: Bytes,
    pub(super) due_ms: u64,
    pub(super) usage: HistoryUse,
    /// Whether the stored record lacks this history.
    pub(super) is_new: bool,
}

impl KeyHistory {
    pub(super) fn new(number: u32) -> Self {
        Self { number, is_new: true, ..Self::default() }
    }

    /// Splits the state of a register into its head, which is empty without a history, and the rest.
    #[inline]
    pub(super) fn split(state: &[u8]) -> (&[u8], &[u8]) {
        let has_head = state.first().is_some_and(|first| *first >= 0x80);
        state.split_at(if has_head { HEAD_LEN.min(state.len()) } else { 0 })
    }

    pub(super) fn parse(mut head: &[u8]) -> Option<Self> {
        let number = head.try_get_u64().ok()? as u32;
        let (timestamp_ms, event) = (head.try_get_u64().ok()?, Ballot(head.try_get_u64().ok()?));
        Some(Self { number, timestamp_ms, event, ..Self::default() })
    }

    pub(super) fn encode_before(&self, rest: &[u8]) -> Vec<u8> {
        let head = [HISTORY_MARK | u64::from(self.number), self.timestamp_ms, self.event.0].map(u64::to_be_bytes);
        [head.as_flattened(), rest].concat()
    }

    /// What the change feed compares in place of the version, and which equals no version; `None` before the first event.
    pub(super) fn feed_version(&self) -> Option<u64> {
        let has_event = self.event > Ballot::NONE && !failpoints::is_planted(PlantedBug::LogOnlyNewVersions);
        has_event.then_some(HISTORY_MARK | self.event.0)
    }

    pub(super) fn note_batch(&mut self, now: WallTime) {
        self.due_ms = now.0.saturating_add(DUE_AFTER_MS);
        if failpoints::is_planted(PlantedBug::KeepAnEndedOutbox) {
            self.due_ms = u64::MAX;
        }
    }

    pub(super) fn note_prepare(&mut self, ballot: Ballot) {
        if !failpoints::is_planted(PlantedBug::OmitPreparesFromTheFeed) {
            self.event = ballot;
        }
    }

    /// Refuses a write, or the Prepare of one, that has no timestamp or no room (rules 6 and 9).
    pub(super) fn admit(&mut self, now: WallTime) -> Result<(), RequestError> {
        if self.usage == HistoryUse::Temporary {
            return Ok(());
        }
        if now == WallTime::UNKNOWN {
            return Err(RequestError::TimeUnverified);
        }
        if self.changes.len() >= OUTBOX_LEN_MAX {
            if !failpoints::is_planted(PlantedBug::DropAFullOutbox) {
                let message = format!(
                    "the key has {} bytes of changes that are not in its history yet, and the limit is {OUTBOX_LEN_MAX}: write it more slowly, and see whether `cartwheel health` names a lagging history",
                    self.changes.len()
                );
                return Err(RequestError::Other { kind: ErrorKind::Retry, message });
            }
            self.changes = Bytes::new();
        }
        Ok(())
    }

    /// Appends a change at `time`, or at the key's timestamp if that is later.
    pub(super) fn append(&mut self, ballot: Ballot, time: WallTime, cause: ChangeCause, old: (Option<Sibling>, u64)) {
        let may_fall = failpoints::is_planted(PlantedBug::LetATimestampFall);
        self.timestamp_ms = if may_fall { time.0 } else { self.timestamp_ms.max(time.0) };
        self.event = ballot;
        let (old, old_version) = old;
        let mut change =
            OutboxChange { timestamp_ms: self.timestamp_ms, cause, old, old_version, merged_from_ms: None };
        if self.usage == HistoryUse::Temporary && self.changes.len() >= OUTBOX_LEN_MAX {
            self.merge_into(&mut change);
        }
        let change = encode(&change);
        // Only the first change of a batch copies the outbox, which is a part of the stored record until then.
        let mut changes = BytesMut::from(std::mem::take(&mut self.changes));
        changes.put_u64(ballot.0);
        changes.put_u32(change.len() as u32);
        changes.put_slice(&change);
        self.changes = changes.freeze();
    }

    /// Empties the outbox, and makes the next change stand for all of its changes (rule 28).
    fn merge_into(&mut self, next: &mut OutboxChange) {
        if let Some((_, first)) = next_change(&mut &self.changes[..])
            && let Ok(first) = decode_value::<OutboxChange>(first)
        {
            next.merged_from_ms = Some(first.merged_from_ms.unwrap_or(first.timestamp_ms));
            (next.old, next.old_version) = (first.old, first.old_version);
            self.changes = Bytes::new();
        }
    }

    /// Removes the changes up to a ballot, and returns whether there were any (rule 4).
    pub(super) fn trim(&mut self, up_to: Ballot) -> bool {
        let (mut rest, mut kept, mut trimmed_ms) = (&self.changes[..], self.changes.len(), None);
        while let Some((ballot, change)) = next_change(&mut rest) {
            if ballot > up_to && (trimmed_ms.is_none() || timestamp_of(change) != trimmed_ms) {
                break;
            }
            if failpoints::is_planted(PlantedBug::TrimByTimestamp) {
                trimmed_ms = timestamp_of(change);
            }
            kept = rest.len();
        }
        let trimmed = self.changes.len() - kept;
        self.changes.advance(trimmed);
        trimmed > 0
    }

    /// `None` if the outbox is empty.
    pub(super) fn outbox(&self, value: &Option<Sibling>, version: u64) -> Option<Outbox> {
        let outbox = || Outbox { history: self.number, changes: self.changes.clone(), value: value.clone(), version };
        (!self.changes.is_empty()).then(outbox)
    }
}
