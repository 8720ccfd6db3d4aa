//! The condition of a write, decided by the coordinator's own replica (REPLICATION.md, "Conditional writes").

use super::command::{ClientWrite, Terms};
use crate::message::client::{Condition, RequestError};
use crate::version::{ConflictRule, Record};

/// Checks the condition of a write, if any. A retry of an applied write always passes.
pub(super) fn check(write: &ClientWrite, local: &Record, rule: ConflictRule) -> Result<(), RequestError> {
    let Some((terms, condition)) = write.terms.as_deref().zip(write.condition()) else {
        return Ok(());
    };
    check_condition(condition, write, terms, &known(terms, local, rule)?)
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
    let is_retry = record.written_by(write.request).is_some() || record.dedup_ids().contains(write.request);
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
    if holds || is_retry { Ok(()) } else { Err(RequestError::condition_failed(exists)) }
}
