//! The operations on a register, each a pure function from a value to a value and a verdict.

use bytes::Bytes;
use std::sync::Arc;

use super::item::{ItemApplied, ItemChange, ItemEffect, ItemUse};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{Expiry, RequestError, Sibling};
use crate::message::transaction::{AttemptId, IntentOwner, OnConflict, RecordStep};
use crate::message::{Kind, decode, encode};
use crate::redis::{Commands, CommandsRun, Effect, Failure, Reply, integer};
use crate::ring::Ring;
use crate::time::WallTime;
use crate::version::{Attributes, RequestId, Stamp};

/// The replies that Redis commands with a write may have, whatever the size of their key's value.
const REPLIES_LEN_FREE: usize = 256 * 1024;

/// One attempt of a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    pub change: Change,
    pub guard: Guard,
    pub request: RequestId,
    /// The client's timestamp, which all attempts share. For a get, the ballot of a vote that the get must settle.
    pub stamp: Stamp,
    /// Whether an earlier attempt may have been applied, or may still be.
    pub is_repeat: bool,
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
    /// Redis commands.
    Commands(Arc<Commands>),
    Transaction(Arc<TransactionChange>),
    /// The write of an item of a table. Its outcome has an encoded `ItemReply`.
    Item(Arc<ItemChange>),
}

/// A step of a transaction (TRANSACTIONS.md). Its outcome has an encoded `StepReply`.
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
    },
    Record(AttemptId, RecordStep),
    Reserve(IntentOwner),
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

/// The result of an operation, small enough for a dedup entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The value was changed. The number is the total of an increment.
    Changed(i64),
    /// A get, or the delete of a missing key.
    Unchanged,
    ConditionFailed,
    /// An increment of this total would pass its bound, or the range of 64 bits.
    OutOfRange(i64),
    NotAnInteger,
    /// The reply to one Redis command, which has changed the value or not.
    Integer(i64),
    Ok,
    Nil,
    /// Redis commands have other replies, or the operation is a step of a transaction.
    Replies,
    /// The key has an intent, whose encoded owner is in place of the replies. The operation has had no effect.
    Blocked,
}

/// What the client of an operation is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub verdict: Verdict,
    /// The version that the operation has written, or else has found.
    pub version: u64,
    /// The value that a get or a failed condition has found, if the register still has that version.
    pub value: Option<Sibling>,
    /// The encoded replies of [`Verdict::Replies`]; `None` for a retry whose replies were not kept.
    pub replies: Option<Bytes>,
    /// After Redis commands, the size of a collection that is near its limit.
    pub len_near_limit: Option<usize>,
}

impl Outcome {
    /// The owner of the intent for which the operation has to wait.
    pub fn blocked_by(&self) -> Option<IntentOwner> {
        if self.verdict != Verdict::Blocked {
            return None;
        }
        decode(Kind(0), self.replies.as_ref()?).ok()
    }
}

impl Operation {
    pub fn get() -> Self {
        let request = RequestId::new(0);
        Self { change: Change::Nothing, guard: Guard::Always, request, stamp: Stamp::ZERO, is_repeat: false }
    }

    pub fn is_write(&self) -> bool {
        self.change != Change::Nothing
    }

    /// A stamp that no attempt of this write precedes.
    pub(super) fn earliest_stamp(&self) -> Stamp {
        if let Change::Item(change) = &self.change
            && let ItemUse::Retry(since) = change.usage
            && !failpoints::is_planted(PlantedBug::RunAForgottenRetry)
        {
            return Stamp::next(since, Stamp::ZERO);
        }
        self.stamp
    }

    pub fn resolves_intent(&self) -> bool {
        matches!(&self.change, Change::Transaction(step) if matches!(**step, TransactionChange::Resolve { .. }))
    }

    /// Whether the operation is a step that a full disk or a quota must not refuse: intents would stay, or no transaction
    /// could free space.
    pub fn is_bookkeeping(&self) -> bool {
        let Change::Transaction(step) = &self.change else {
            return false;
        };
        !matches!(**step, TransactionChange::Prepare { .. })
    }

    /// Whether the operation stores a value whatever the key holds, as a session does, and no lock.
    pub(super) fn is_blind(&self) -> bool {
        if self.guard != Guard::Always {
            return false;
        }
        match &self.change {
            Change::Commands(commands) => commands.calls.iter().all(|call| call.effect() != Effect::Update),
            Change::Store { .. } => true,
            // An item's expiry is an absolute time, and so starts no lease.
            Change::Item(_) => true,
            Change::Nothing | Change::Delete | Change::Increment { .. } | Change::Transaction(_) => false,
        }
    }

    /// Refuses Redis commands of a cluster version that is not active, with `VersionInactive`.
    pub fn require_version(&self, ring: &Ring) -> Result<(), RequestError> {
        if let Change::Commands(commands) = &self.change {
            for call in &commands.calls {
                ring.require_version(call.since(), call.name())?;
            }
        }
        Ok(())
    }

    /// Whether a get knows of a vote above this ballot. That vote could be chosen later, unless the get writes.
    pub fn knows_vote_above(&self, ballot: Stamp) -> bool {
        !self.is_write() && self.stamp > ballot
    }

    /// Whether `value` has an expiry, or the operation would read the time, as for a new expiry. Redis commands run on a
    /// copy of the value to find out, so ask only while the time is unknown.
    pub(super) fn needs_time(&self, value: Option<&Sibling>) -> bool {
        if value.is_some_and(|old| old.expires_ms.is_some()) {
            return true;
        }
        match &self.change {
            Change::Nothing | Change::Delete | Change::Transaction(_) | Change::Item(_) => false,
            Change::Store { expiry, .. } => *expiry != Expiry::Never,
            Change::Increment { expiry, .. } => value.is_none() && *expiry != Expiry::Never,
            Change::Commands(commands) => {
                if failpoints::is_planted(PlantedBug::DemandTimeForAllCommands) {
                    return true;
                }
                // A script that is declined now could fit its time in the next run.
                commands.run(value.cloned(), WallTime::UNKNOWN).is_none_or(|run| run.has_read_time)
            }
        }
    }

    /// Applies the operation to a value that has this version, and has not expired at `now`.
    pub(super) fn apply(&self, current: &mut Option<Sibling>, version: u64, now: WallTime) -> Applied {
        let verdict = match &self.change {
            _ if !self.guard.holds(current.as_ref(), version) => Verdict::ConditionFailed,
            Change::Commands(commands) => return run(current, commands, now),
            Change::Item(change) => return write_item(current, change, self.stamp.time()),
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
        Applied { verdict, has_changed: matches!(verdict, Verdict::Changed(_)), replies: None, len_near_limit: None }
    }
}

pub(super) struct Applied {
    pub verdict: Verdict,
    pub has_changed: bool,
    pub replies: Option<Bytes>,
    pub len_near_limit: Option<usize>,
}

fn run(current: &mut Option<Sibling>, commands: &Commands, now: WallTime) -> Applied {
    let unchanged = |replies: Vec<Reply>| Applied {
        verdict: Verdict::Replies,
        has_changed: false,
        replies: Some(encode(&replies)),
        len_near_limit: None,
    };
    let Some(CommandsRun { mut key, replies, .. }) = commands.run(current.clone(), now) else {
        return unchanged(Vec::new());
    };
    // The calls may be a transaction, which must not stop halfway.
    let calls = &commands.calls;
    // A script could return the same errors after a write, so its calls are declined instead.
    let errors = if commands.has_script() { 0 } else { calls.len() };
    let refused = || unchanged(vec![Reply::Error(Failure::TOO_MUCH_WORK); errors]);
    if key.charge(0).is_err() || replies.len() > 1 && replies.iter().any(Reply::is_over_a_limit) {
        return refused();
    }
    let verdict = match replies[..] {
        [Reply::Integer(number)] => Verdict::Integer(number),
        [Reply::Ok] => Verdict::Ok,
        [Reply::Nil] => Verdict::Nil,
        _ => Verdict::Replies,
    };
    let replies = (verdict == Verdict::Replies).then(|| encode(&replies));
    let (has_changed, len_near_limit) = (key.is_changed, key.len_near_limit());
    let next = key.into_value();
    // The replies wait for the quorum, beside those of many other keys, so a small value must not give large replies.
    let values_len: usize = current.iter().chain(&next).map(|own| own.value.len()).sum();
    let calls_len: usize = calls.iter().map(|call| 32 + call.arguments_len()).sum();
    if replies.as_ref().is_some_and(|replies| replies.len() > REPLIES_LEN_FREE + 4 * (values_len + calls_len)) {
        return refused();
    }
    *current = next;
    Applied { verdict, has_changed, replies, len_near_limit }
}

fn write_item(current: &mut Option<Sibling>, change: &ItemChange, now: WallTime) -> Applied {
    let ItemApplied { effect, reply } = change.table.items.apply(change, current.as_ref(), now);
    let verdict = match effect {
        ItemEffect::Fail => Verdict::ConditionFailed,
        _ if change.usage == ItemUse::Check => Verdict::Unchanged,
        ItemEffect::Keep => Verdict::Unchanged,
        ItemEffect::Delete => current.take().map_or(Verdict::Unchanged, |_| Verdict::Changed(0)),
        ItemEffect::Store(value) => {
            *current = Some(value);
            Verdict::Changed(0)
        }
    };
    Applied {
        verdict,
        has_changed: verdict == Verdict::Changed(0),
        replies: Some(encode(&reply)),
        len_near_limit: None,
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

fn increment(current: &mut Option<Sibling>, delta: i64, bound: Option<i64>, expires_ms: Option<u64>) -> Verdict {
    let Ok(before) = current.as_ref().map_or(Ok(0), |current| integer(&current.value)) else {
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
