//! The condition of a write, decided by the coordinator's own replica (REPLICATION.md, "Conditional writes").

use std::collections::BTreeSet;

use bytes::Bytes;

use super::command::{ClientWrite, Terms};
use super::write::stamp_of;
use crate::message::client::{Condition, ErrorKind, RequestError};
use crate::version::{ConflictRule, Dot, Record, Stamp};

/// Checks the condition of a write, if any. A retry of an applied write always passes.
pub(super) fn check(write: &ClientWrite, local: &Record, rule: ConflictRule) -> Result<(), RequestError> {
    let Some((terms, condition)) = write.terms.as_deref().zip(write.condition()) else {
        return Ok(());
    };
    check_condition(condition, write, terms, &known(terms, local, rule)?)
}

/// Checks what a write with promises needs beyond its condition, so that its client is told of a win or a loss only if
/// that is certain. `has_earlier` says that this replica knows an earlier attempt of the write.
pub(super) fn check_promised(
    write: &ClientWrite,
    local: &Record,
    rule: ConflictRule,
    has_earlier: bool,
) -> Result<(), RequestError> {
    let Some((terms, condition)) = write.terms.as_deref().zip(write.condition()) else {
        return Ok(());
    };
    let record = known(terms, local, rule)?;
    if has_earlier || is_retry(write, &record) {
        if has_no_rival(write, &record, rule) {
            return Ok(());
        }
        let message = "an earlier attempt was applied, but another write may have won: read the key".to_owned();
        return Err(RequestError::Other { kind: ErrorKind::OutcomeUnknown, message });
    }
    let may_have_written = terms.promised.is_some_and(|promised| promised.is_retry);
    let is_deleted = rule == ConflictRule::Lww && *condition == Condition::Absent && !record.versions().is_empty();
    match check_condition(condition, write, terms, &record) {
        // The earlier attempt may be at an owner that the read has missed, or may have been replaced.
        Err(_) if may_have_written => Err(RequestError::RetryTooLate),
        // The deleted value may be that of the earlier attempt, and must not come back.
        Ok(()) if may_have_written && is_deleted => Err(RequestError::RetryTooLate),
        // The write would lose to the tombstone or the value that it follows. Its coordinator promises a later stamp.
        Ok(()) if rule == ConflictRule::Lww && stamp_of(write, Stamp::ZERO) <= record.stamp() => {
            Err(RequestError::Outranked { context: Bytes::new(), time_ms: record.stamp().time().0 })
        }
        checked => checked,
    }
}

/// Whether no other write can have won the race that an earlier attempt of this write has entered.
fn has_no_rival(write: &ClientWrite, record: &Record, rule: ConflictRule) -> bool {
    let is_only_version = record.versions().len() == 1 && record.written_by(write.request).is_some();
    if rule == ConflictRule::Lww || is_only_version && write.condition() == Some(&Condition::Absent) {
        return is_only_version;
    }
    // One replica has ordered all writes since the client's read, and this write has passed its check.
    let history = record.history();
    let counters = history.covered().map(|(origin, counter)| Dot { origin, counter });
    let later = counters.chain(history.dots()).filter(|dot| !write.context.history.contains(*dot));
    BTreeSet::from_iter(later.map(|dot| dot.origin)).len() <= 1
}

fn is_retry(write: &ClientWrite, record: &Record) -> bool {
    record.written_by(write.request).is_some() || record.dedup_ids().contains(write.request)
}

/// Merges the local record, which has the racing writes, with the result of the preceding read, which has the writes
/// that this owner has missed.
pub(super) fn known(terms: &Terms, local: &Record, rule: ConflictRule) -> Result<Record, RequestError> {
    let mut record = local.clone();
    record.merge(&terms.found, rule);
    record.check_time(terms.now)?;
    Ok(record)
}

fn check_condition(
    condition: &Condition,
    write: &ClientWrite,
    terms: &Terms,
    record: &Record,
) -> Result<(), RequestError> {
    let mut values = record.visible(terms.now).peekable();
    let exists = values.peek().is_some();
    let holds = match condition {
        Condition::Absent => !exists,
        // The coordinator admits these only in linearizable buckets.
        Condition::Version(_) | Condition::Value(_) => false,
        Condition::Unchanged => {
            exists && values.all(|value| value.dots().any(|dot| write.context.history.contains(dot)))
        }
    };
    if holds || is_retry(write, record) { Ok(()) } else { Err(RequestError::condition_failed(exists)) }
}
