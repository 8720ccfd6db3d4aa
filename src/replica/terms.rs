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
use crate::limits::RECORD_LEN_MAX;
use crate::message::client::{Condition, RequestError, Update};
use crate::version::{ConflictRule, Context, Record, Stamp, Version};

/// Checks the condition of a write. Returns the increment, if the write is one.
pub(super) fn check(
    write: &ClientWrite,
    local: &Record,
    rule: ConflictRule,
) -> Result<Option<Increment>, RequestError> {
    let Some(terms) = &write.terms else {
        return Ok(None);
    };
    if let Some(condition) = terms.condition {
        // The local record has the racing writes, and the read has found the writes that this owner has missed.
        let mut record = local.clone();
        record.merge(&terms.found, rule);
        record.check_time(terms.now)?;
        check_condition(condition, write, terms, &record)?;
    }
    Ok(match terms.update {
        Some(Update::Increment(delta)) => Some(Increment {
            delta,
            now: terms.now,
            expires_ms: terms.expires_ms,
        }),
        _ => None,
    })
}

fn check_condition(
    condition: Condition,
    write: &ClientWrite,
    terms: &Terms,
    record: &Record,
) -> Result<(), RequestError> {
    let is_retry =
        record.written_by(write.request).is_some() || record.dedup_ids().contains(write.request);
    let mut values = record.visible(terms.now).peekable();
    let exists = values.peek().is_some();
    let holds = match condition {
        Condition::Absent => !exists,
        Condition::Unchanged => {
            exists
                && values.all(|value| value.dots().any(|dot| write.context.history.contains(dot)))
        }
    };
    if holds || is_retry {
        Ok(())
    } else {
        Err(RequestError::ConditionFailed { exists })
    }
}

pub(super) fn increment(
    mut record: Record,
    increment: Increment,
    mint: &mut Mint,
    ours: &Processed<'_>,
) -> Result<Written, RequestError> {
    let dot = counter::increment(
        &mut record,
        increment,
        mint.origin(),
        |dot| ours.has_ended(dot),
        || mint.next(),
    )?;
    let mut context = Context::default();
    context.history.insert(dot);
    Ok(Written {
        record,
        dot: Some(dot),
        stamp: Stamp::ZERO,
        context,
        dedup_ids_dropped: 0,
    })
}

/// An add as the put that replaces the element's earlier versions.
pub(super) fn resolved<'a>(
    write: &'a ClientWrite,
    local: &Record,
    ours: &Processed<'_>,
) -> Result<Cow<'a, ClientWrite>, RequestError> {
    if let Some(element) = write
        .context
        .observed
        .as_ref()
        .filter(|_| failpoints::is_planted(PlantedBug::ObserveAtEachAttempt))
    {
        let mut write = write.clone();
        write
            .context
            .history
            .join(&set::adds_of(element, local, |_| true).history);
        return Ok(Cow::Owned(write));
    }
    let terms = write
        .terms
        .as_ref()
        .filter(|terms| terms.update == Some(Update::Add));
    let (Some(terms), Some((element, _))) = (terms, &write.value) else {
        return Ok(Cow::Borrowed(write));
    };
    let mut elements = set::elements(local, terms.now);
    let is_new = elements.insert(element);
    let (count, bytes) = (
        elements.len() as u64,
        (local.values_len() + element.len()) as u64,
    );
    let (elements_max, bytes_max) = (u64::from(write.siblings_max), RECORD_LEN_MAX as u64);
    if is_new && count > elements_max || bytes > bytes_max {
        return Err(RequestError::SetFull {
            elements: count,
            elements_max,
            bytes,
            bytes_max,
        });
    }
    // Two adds whose retries replaced each other would both be gone.
    let is_replaced =
        |version: &Version| !write.repeated && !version.repeated || ours.has_ended(version.dot);
    // Concurrent adds of one element are several versions, which must not count against the limit.
    Ok(Cow::Owned(ClientWrite {
        context: set::adds_of(element, local, is_replaced),
        siblings_max: u32::MAX,
        ..write.clone()
    }))
}
