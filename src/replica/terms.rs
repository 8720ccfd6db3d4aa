//! The conditions and typed operations of writes, decided by the coordinator's own replica (REPLICATION.md, sections 15
//! and 16).

use std::borrow::Cow;

use super::command::{ClientWrite, Terms};
use super::merge::Processed;
use super::mint::Mint;
use super::write::Written;
use crate::crdt::counter::{self, Increment};
use crate::crdt::set;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{CONTEXT_LEN_MAX, RECORD_LEN_MAX};
use crate::message::Message;
use crate::message::client::{Condition, Put, RequestError, Update};
use crate::version::{ConflictRule, Context, Dot, Origin, Record, Stamp, Version};

/// The context of a read names every run, so merged runs must leave it room.
const COUNTER_LEN_MAX: usize = CONTEXT_LEN_MAX / 2;

/// Checks the condition of a write.
pub(super) fn check(write: &ClientWrite, local: &Record, rule: ConflictRule) -> Result<(), RequestError> {
    let Some((terms, condition)) = write.terms.as_deref().zip(write.condition()) else {
        return Ok(());
    };
    check_condition(condition, write, terms, &known(terms, local, rule)?)
}

/// The local record has the racing writes, and the read has found the writes that this owner has missed.
fn known(terms: &Terms, local: &Record, rule: ConflictRule) -> Result<Record, RequestError> {
    let mut record = local.clone();
    record.merge(&terms.found, rule);
    record.check_time(terms.now)?;
    Ok(record)
}

fn check_condition(
    condition: Condition,
    write: &ClientWrite,
    terms: &Terms,
    record: &Record,
) -> Result<(), RequestError> {
    let is_retry = record.written_by(write.request).is_some() || record.dedup_ids().contains(write.request);
    let mut values = record.visible(terms.now).peekable();
    let exists = values.peek().is_some();
    let holds = match condition {
        Condition::Absent => !exists,
        Condition::Unchanged => {
            exists && values.all(|value| value.dots().any(|dot| write.context.history.contains(dot)))
        }
    };
    if holds || is_retry { Ok(()) } else { Err(RequestError::ConditionFailed { exists }) }
}

struct CounterOwner<'a> {
    mint: &'a mut Mint,
    ours: &'a Processed<'a>,
}

impl counter::Owner for CounterOwner<'_> {
    fn origin(&self) -> Origin {
        self.mint.origin()
    }

    fn mint(&mut self) -> Dot {
        self.mint.next()
    }

    fn is_settled(&self, dot: Dot) -> bool {
        self.ours.has_ended(dot)
    }
}

/// Applies an increment, a merge of increments, or a delete to a counter.
pub(super) fn change_counter(
    mut record: Record,
    (write, terms): (&ClientWrite, &Terms),
    mint: &mut Mint,
    ours: &Processed<'_>,
) -> Result<Written, RequestError> {
    let (owner, mut context) = (&mut CounterOwner { mint, ours }, Context::default());
    let (now, expires_ms) = (terms.now, terms.expires_ms);
    let dot = match (&write.value, terms.update) {
        (None, _) => {
            let dot;
            (dot, context) = counter::delete(&mut record, &write.context, owner)?;
            dot
        }
        (_, Some(Update::Increment(delta))) => {
            record.check_time(now)?;
            let mut expires_ms = expires_ms;
            if counter::expiry(&record, now).is_none() && !failpoints::is_planted(PlantedBug::RestartCounterExpiry) {
                expires_ms =
                    counter::expiry(&known(terms, &record, ConflictRule::Siblings)?, now).unwrap_or(expires_ms);
            }
            counter::increment(&mut record, Increment { delta, now, expires_ms }, owner)?
        }
        (Some((value, _)), _) => {
            let has_room = record.values_len() + value.len() <= COUNTER_LEN_MAX;
            let dot = has_room.then(|| counter::merge(&mut record, value, expires_ms, owner)).flatten();
            dot.ok_or_else(|| RequestError::Malformed {
                kind: Put::KIND.0,
                cause: format!(
                    "{} bytes are no increments of a lost node, or take the counter over {COUNTER_LEN_MAX}",
                    value.len()
                ),
            })?
        }
    };
    context.history.insert(dot);
    Ok(Written { record, dot: Some(dot), stamp: Stamp::ZERO, context, dedup_ids_dropped: 0 })
}

/// An add as the put that replaces the element's earlier versions.
pub(super) fn resolved<'a>(
    write: &'a ClientWrite,
    local: &Record,
    ours: &Processed<'_>,
) -> Result<Cow<'a, ClientWrite>, RequestError> {
    if let Some(element) =
        write.context.observed.as_ref().filter(|_| failpoints::is_planted(PlantedBug::ObserveAtEachAttempt))
    {
        let mut write = write.clone();
        write.context.history.join(&set::adds_of(element, local, |_| true).history);
        return Ok(Cow::Owned(write));
    }
    let terms = write.terms.as_ref().filter(|terms| terms.update == Some(Update::Add));
    let (Some(terms), Some((element, _))) = (terms, &write.value) else {
        return Ok(Cow::Borrowed(write));
    };
    let mut elements = set::elements(local, terms.now);
    let is_new = elements.insert(element, 0).is_none();
    let (count, bytes) =
        (elements.len() as u64, (local.visible(terms.now).map(Version::len).sum::<usize>() + element.len()) as u64);
    let (elements_max, bytes_max) = (u64::from(write.siblings_max), RECORD_LEN_MAX as u64);
    if is_new && count > elements_max || bytes > bytes_max {
        return Err(RequestError::SetFull { elements: count, elements_max, bytes, bytes_max });
    }
    // Two adds whose retries replaced each other would both be gone.
    let is_replaced = |version: &Version| !write.repeated && !version.repeated || ours.has_ended(version.dot);
    // Concurrent adds of one element are several versions, which must not count against the limit.
    Ok(Cow::Owned(ClientWrite {
        context: set::adds_of(element, local, is_replaced),
        siblings_max: u32::MAX,
        ..write.clone()
    }))
}
