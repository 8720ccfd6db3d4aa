//! Builds the reply to a get from the merged record.

use bytes::Bytes;

use super::request::KeyRequest;
use super::step::Step;
use crate::bucket::ValueType;
use crate::limits::ANSWER_VALUES_LEN_MAX;
use crate::map::FieldType;
use crate::message::client::Part;
use crate::message::client::{Got, RequestError, Sibling};
use crate::replica::{ShownSiblings, siblings_of};
use crate::time::WallTime;
use crate::version::Context;
use crate::version::Record;
use crate::version::crdt::{counter, map, set};

/// The options of a get that shape its reply.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    notfound_ok: bool,
    part: Option<Part>,
}

impl Wanted {
    pub(super) fn of(request: KeyRequest) -> Self {
        match request {
            KeyRequest::Get(get) => Self { notfound_ok: get.options.notfound_ok, part: get.part },
            KeyRequest::Put(_) | KeyRequest::Delete(_) => Self::default(),
        }
    }
}

pub(super) fn reply_of<C>(
    record: &Record,
    from_fallbacks: bool,
    wanted: &Wanted,
    step: &mut Step<'_, C>,
) -> Result<Got, RequestError> {
    let (value_type, now) = (step.common.target.bucket.value_type, step.common.time);
    record.check_time(now)?;
    if record.values_len() > ANSWER_VALUES_LEN_MAX && matches!(wanted.part, None | Some(Part::Settled)) {
        let mut unexpired = record.clone();
        unexpired.expire(now, step.common.target.bucket.conflict);
        if unexpired.values_len() > ANSWER_VALUES_LEN_MAX {
            return Err(too_large(&unexpired, step));
        }
    }
    // A fallback has only the writes made since the owners went down, so a key or an add missing there may still exist.
    let may_exist = record.history().is_empty() || matches!(wanted.part, Some(Part::Elements(_)));
    if may_exist && from_fallbacks && !wanted.notfound_ok {
        let owners = step.common.replica_set.readers().len();
        return Err(RequestError::NoOwnerReplied { owners });
    }
    let mut values = values_of(record, value_type, now);
    let context = match &wanted.part {
        Some(Part::Elements(names)) if value_type == ValueType::Map => {
            values.retain(|sibling| {
                let field = sibling.attributes.as_deref().and_then(FieldType::of);
                field.is_some_and(|(_, name)| names.iter().any(|wanted| wanted == name))
            });
            step.seal(&map::context_of(names, record))
        }
        Some(Part::Elements(elements)) => {
            values.retain(|sibling| elements.contains(&sibling.value));
            step.seal(&set::observed(elements, record))
        }
        _ if record.history().is_empty() => Bytes::new(),
        _ => step.seal(&context_of(record, step)),
    };
    if wanted.part == Some(Part::Head) {
        for sibling in &mut values {
            (sibling.value, sibling.attributes) = Default::default();
        }
    }
    if value_type == ValueType::Bytes {
        step.counters.siblings.count(values.len());
    }
    Ok(Got { values, context, explain: step.common.explain.take(), from_fallbacks, version: None })
}

fn context_of<C>(record: &Record, step: &Step<'_, C>) -> Context {
    let mut context = if step.common.may_miss_a_retry() { record.context_with_ids() } else { record.context() };
    context.observed = observed_of(record, step.common.target.bucket.value_type);
    context
}

/// What a reader of the whole record has observed of its counters, for its context.
pub(crate) fn observed_of(record: &Record, value_type: ValueType) -> Option<Bytes> {
    match value_type {
        ValueType::Bytes | ValueType::Set => None,
        ValueType::Counter => Some(counter::observed(record)),
        ValueType::Map => Some(map::observed(record)),
    }
}

/// The unexpired values that a get returns: the siblings, a set's elements, a counter's total as decimal text, or a
/// map's fields.
pub(crate) fn values_of(record: &Record, value_type: ValueType, now: WallTime) -> Vec<Sibling> {
    let plain =
        |value, expires_ms| Sibling { value, attributes: None, expires_ms: Some(expires_ms).filter(|at| *at > 0) };
    match value_type {
        ValueType::Bytes => siblings_of(record, now),
        ValueType::Set => set::elements(record, now)
            .into_iter()
            .map(|(element, expires_ms)| plain(element.clone(), expires_ms))
            .collect(),
        ValueType::Counter => counter::total(record, now)
            .zip(counter::expiry(record, now))
            .map(|(total, expires_ms)| plain(total.to_string().into(), expires_ms))
            .into_iter()
            .collect(),
        ValueType::Map => map::fields(record, now),
    }
}

/// The error for a record that merges have made too large for one reply. The client resolves the siblings in parts.
fn too_large<C>(record: &Record, step: &Step<'_, C>) -> RequestError {
    let shown = ShownSiblings::of(record, ANSWER_VALUES_LEN_MAX);
    RequestError::RecordTooLarge {
        siblings: record.siblings() as u64,
        bytes: record.values_len() as u64,
        bytes_max: ANSWER_VALUES_LEN_MAX as u64,
        values: shown.values,
        context: step.seal(&shown.context),
    }
}
