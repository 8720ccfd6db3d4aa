//! The operations on a register, each a pure function from a value to a value and a verdict.

use bytes::Bytes;
use std::sync::Arc;

use super::ballot::Ballot;
use super::outcome::{Applied, Verdict};
use super::port::{PortWrite, WriteTime, WriteUse};
use crate::consensus::messages::transaction::{AttemptId, IntentOwner, OnConflict, RecordStep};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{Expiry, Sibling};
use crate::time::WallTime;
use crate::version::{Attributes, RequestId, Stamp};

/// One attempt of a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    pub change: Change,
    pub guard: Guard,
    pub request: RequestId,
    /// The client's timestamp, which all attempts share. For a get, the ballot of a vote that the get must settle.
    pub stamp: Stamp,
    /// Whether an earlier attempt may have been applied, or may still be.
    pub is_retry: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// A get.
    Nothing,
    Store {
        value: Bytes,
        attributes: Option<Box<Attributes>>,
        expiry: Expiry,
    },
    Delete,
    /// Adds to a value of decimal text; a missing key counts as 0, and only such a key takes the expiry. The total must
    /// not pass the bound in the direction of `delta`.
    Increment {
        delta: i64,
        bound: Option<i64>,
        expiry: Expiry,
    },
    /// Redis commands, or the write of an item of a table.
    Port(Arc<PortWrite>),
    Transaction(Arc<TransactionChange>),
}

/// A step of a transaction (TRANSACTIONS.md), or of a drainer (HISTORY.md).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionChange {
    /// Stores the result of `change` as an intent, if the operation's guard holds.
    Prepare {
        owner: IntentOwner,
        change: Change,
        on_conflict: OnConflict,
        returns_value: bool,
    },
    Resolve {
        attempt: AttemptId,
        committed: Option<u64>,
        timestamp_ms: Option<u64>,
    },
    /// Removes the changes up to a ballot from the outbox of the history with this number.
    Trim(u32, Ballot),
    Record(AttemptId, RecordStep),
    Lock(IntentOwner, OnConflict),
}

/// The condition of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    Always,
    Exists,
    /// A key without a value has the version 0.
    Version(u64),
    Value(Bytes),
}

impl Operation {
    pub fn get() -> Self {
        let request = RequestId::new(0);
        Self { change: Change::Nothing, guard: Guard::Always, request, stamp: Stamp::ZERO, is_retry: false }
    }

    pub fn is_write(&self) -> bool {
        self.change != Change::Nothing
    }

    /// A lower bound for the timestamps of all attempts of this write.
    pub(super) fn earliest_stamp(&self) -> Stamp {
        if let Change::Port(write) = &self.change
            && let WriteUse::Retry(since) = write.usage
            && !failpoints::is_planted(PlantedBug::RunAForgottenRetry)
        {
            return Stamp::next(since, Stamp::ZERO);
        }
        self.stamp
    }

    pub fn resolves_intent(&self) -> bool {
        matches!(&self.change, Change::Transaction(step) if matches!(**step, TransactionChange::Resolve { .. }))
    }

    /// Whether the operation is a transaction step other than a prepare. A full disk or a quota must not refuse such a
    /// step: intents would stay, or no transaction could free space.
    pub fn is_bookkeeping(&self) -> bool {
        let Change::Transaction(step) = &self.change else {
            return false;
        };
        !matches!(**step, TransactionChange::Prepare { .. })
    }

    /// Whether this is a get whose `stamp` names a vote above `ballot`. That vote could be chosen later, unless the get
    /// rewrites the record.
    pub fn knows_vote_above(&self, ballot: Stamp) -> bool {
        !self.is_write() && self.stamp > ballot
    }

    /// Whether `value` has an expiry, or the operation would read the time, as for a new expiry. A port may run its write on
    /// a copy of the value to find out, so ask only while the time is unknown.
    pub(super) fn needs_time(&self, value: Option<&Sibling>) -> bool {
        if value.is_some_and(|old| old.expires_ms.is_some()) {
            return true;
        }
        match &self.change {
            Change::Nothing | Change::Delete | Change::Transaction(_) => false,
            Change::Store { expiry, .. } => *expiry != Expiry::Never,
            Change::Increment { expiry, .. } => value.is_none() && *expiry != Expiry::Never,
            Change::Port(write) => write.port.rules.reads_time(write, value),
        }
    }

    /// Applies the operation to a value that has this version, and has not expired at `now`.
    pub(super) fn apply(&self, current: &mut Option<Sibling>, version: u64, now: WallTime) -> Applied {
        let verdict = match &self.change {
            _ if !self.guard.holds(current.as_ref(), version) => Verdict::ConditionFailed,
            Change::Port(write) => {
                let time = WriteTime { of_proposer: now, of_request: self.stamp.time() };
                return write.port.rules.apply(write, current, time);
            }
            // The register runs the steps of transactions itself.
            Change::Nothing | Change::Transaction(_) => Verdict::Unchanged,
            Change::Delete => current.take().map_or(Verdict::Unchanged, |_| Verdict::Changed(0)),
            Change::Store { value, attributes, expiry } => {
                let expires_ms = expiry.time_from(now);
                *current = Some(Sibling { value: value.clone(), attributes: attributes.clone(), expires_ms });
                Verdict::Changed(0)
            }
            Change::Increment { delta, bound, expiry } => increment(current, *delta, *bound, expiry.time_from(now)),
        };
        Applied { is_blind: matches!(self.change, Change::Store { .. }), ..Applied::of(verdict) }
    }
}

impl Guard {
    fn holds(&self, current: Option<&Sibling>, version: u64) -> bool {
        match self {
            Self::Always => true,
            Self::Exists => current.is_some(),
            Self::Version(expected) => *expected == version,
            Self::Value(expected) => current.is_some_and(|current| current.value == expected),
        }
    }
}

/// Parses a canonical decimal integer: no plus sign, no leading zero, and no `-0`. The increments of all protocols read
/// a stored value with this function.
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let is_canonical = matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]) && text.len() <= 20;
    if is_canonical { std::str::from_utf8(text).ok()?.parse().ok() } else { None }
}

fn increment(current: &mut Option<Sibling>, delta: i64, bound: Option<i64>, expires_ms: Option<u64>) -> Verdict {
    let Some(before) = current.as_ref().map_or(Some(0), |current| parse_integer(&current.value)) else {
        return Verdict::NotAnInteger;
    };
    let is_within = |total: &i64| bound.is_none_or(|bound| if delta < 0 { *total >= bound } else { *total <= bound });
    let Some(total) = before.checked_add(delta).filter(is_within) else {
        return Verdict::OutOfRange(before);
    };
    let counter = current.get_or_insert(Sibling { value: Bytes::new(), attributes: None, expires_ms });
    counter.value = total.to_string().into();
    Verdict::Changed(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(text: &'static str, delta: i64, bound: Option<i64>) -> Verdict {
        increment(&mut Some(Sibling { value: text.into(), attributes: None, expires_ms: None }), delta, bound, None)
    }

    #[test]
    fn a_bound_stops_an_increment_in_its_own_direction() {
        assert_eq!(
            [added("9", 1, Some(10)), added("10", 1, Some(10))],
            [Verdict::Changed(10), Verdict::OutOfRange(10)]
        );
        assert_eq!([added("2", -2, Some(0)), added("1", -2, Some(0))], [Verdict::Changed(0), Verdict::OutOfRange(1)]);
    }

    #[test]
    fn an_increment_refuses_text_and_an_overflow() {
        assert_eq!(
            [added("ten", 1, None), added("1", i64::MAX, None)],
            [Verdict::NotAnInteger, Verdict::OutOfRange(1)]
        );
    }

    #[test]
    fn only_the_first_increment_sets_the_expiry() {
        let mut counter = None;
        for expires_ms in [5, 9] {
            increment(&mut counter, 1, None, Some(expires_ms));
        }
        assert_eq!(counter, Some(Sibling { value: "2".into(), attributes: None, expires_ms: Some(5) }));
    }
}
