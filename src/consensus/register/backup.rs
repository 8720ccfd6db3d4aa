//! Registers in backups and erasures: their records without replies or histories.

use bytes::Bytes;

use super::{Ballot, Register};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::Sibling;
use crate::time::WallTime;
use crate::version::{ConflictRule, Dot, Record, RecordError};

impl Record {
    /// An encoded and verified record without the replies that a register keeps for retries, which may hold a removed
    /// value. Its digest stays the same. A retry that needs such a reply gets an unknown outcome.
    pub fn without_replies(bytes: Bytes) -> Result<Bytes, RecordError> {
        if Self::register_stamp(&bytes).is_none() {
            return Ok(bytes);
        }
        let mut record = Self::decode_unchecked(&bytes)?;
        let mut is_changed = false;
        for state in record.versions_mut().iter_mut().filter_map(|version| version.extras.register.as_mut()) {
            if let Some(shorter) = super::without_replies(state) {
                **state = shorter.into();
                is_changed = true;
            }
        }
        Ok(if is_changed { record.encode() } else { bytes })
    }

    /// Whether an encoded and verified record is a register of a bucket that has or had a history.
    pub fn has_history(bytes: &Bytes) -> bool {
        let has_head = |record: Self| {
            let state = record.versions().first().and_then(|version| version.extras.register.as_deref());
            state.is_some_and(|state| super::without_history(state).is_some())
        };
        Self::is_register(bytes) && Self::decode_unchecked(bytes).is_ok_and(has_head)
    }

    /// An encoded and verified record without its part in a history, for a cluster in which a new one begins. Its digest stays the same.
    pub fn without_history(bytes: Bytes) -> Result<Bytes, RecordError> {
        if !Self::is_register(&bytes) {
            return Ok(bytes);
        }
        let mut record = Self::decode_unchecked(&bytes)?;
        let Some(extras) = record.versions_mut().first_mut().map(|version| &mut version.extras) else {
            return Ok(bytes);
        };
        let Some(state) = extras.register.as_deref().and_then(super::without_history) else {
            return Ok(bytes);
        };
        extras.register = Some(Box::new(state));
        extras.unresolved.take_if(|unresolved| unresolved.intent.is_empty());
        if let Some(unresolved) = &mut extras.unresolved {
            unresolved.outbox = Bytes::new();
        }
        Ok(record.encode())
    }

    /// An encoded and verified register as it was before its intent and the changes in its outbox. A single owner may have
    /// changes that were never chosen, and the history has all others (HISTORY.md, rule 22). `None` if it does not decode.
    pub fn before_outbox(bytes: Bytes) -> Option<Bytes> {
        if !Self::is_unresolved(&bytes) || failpoints::is_planted(PlantedBug::RestoreWithTheOutbox) {
            return Self::without_history(bytes).ok();
        }
        let mut record = Self::decode_unchecked(&bytes).ok()?;
        let (value, version) = Register::of(&record)?.before_outbox()?;
        let stored = record.versions_mut().first_mut()?;
        *stored = Register::restored(value, version).into_version(Ballot(stored.stamp.0), stored.dot);
        Some(record.encode())
    }

    /// The encoded register that a change of a history has left. `version` is that of its new value, or else of its old one.
    pub fn of_change(value: Option<Sibling>, version: u64, dot: Dot) -> Bytes {
        let own_version = if value.is_some() { version } else { 0 };
        let mut record = Self::new();
        let stored = Register::restored(value, own_version).into_version(Ballot(version.max(1)), dot);
        record.write(stored, ConflictRule::Linearizable);
        record.encode()
    }

    /// Whether an encoded and verified record is a register that keeps replies, and has a dedup entry from before `time`.
    pub fn has_replies_before(bytes: &Bytes, time: WallTime) -> bool {
        if !Self::is_register(bytes) {
            return false;
        }
        let record = Self::decode_unchecked(bytes).unwrap_or_default();
        let mut states = record.versions().iter().filter_map(|version| version.extras.register.as_deref());
        states.any(|state| super::has_replies_before(state, time))
    }

    /// A verified record from a peer, without the replies that an erasure at this time has yet to drop on that peer.
    pub fn without_replies_before(bytes: Bytes, erasure: Option<WallTime>) -> Bytes {
        if erasure.is_some_and(|time| Self::has_replies_before(&bytes, time))
            && let Ok(shorter) = Self::without_replies(bytes.clone())
        {
            return Self::with_feed_dot(shorter, Self::feed_dot(&bytes));
        }
        bytes
    }
}
