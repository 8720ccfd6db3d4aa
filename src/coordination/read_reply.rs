//! Builds the reply to a get from the merged record.

use bytes::Bytes;

use super::step::Step;
use crate::bucket::ValueType;
use crate::crdt::{counter, set};
use crate::limits::ANSWER_VALUES_LEN_MAX;
use crate::message::client::{Got, RequestError, Sibling};
use crate::replica::{Excerpt, siblings_of};
use crate::time::WallTime;
use crate::version::Record;

pub(super) fn reply_of<C>(
    record: &Record,
    from_fallbacks: bool,
    notfound_ok: bool,
    step: &mut Step<'_, C>,
) -> Result<Got, RequestError> {
    record.check_time(step.common.time)?;
    if record.values_len() > ANSWER_VALUES_LEN_MAX {
        return Err(too_large(record, step));
    }
    // A fallback has only the writes made since the owners went down, so a key missing there may still exist.
    let is_unknown = record.history().is_empty();
    if is_unknown && from_fallbacks && !notfound_ok {
        let owners = step.common.replica_set.readers().len();
        return Err(RequestError::NoOwnerReplied { owners });
    }
    let context = if is_unknown {
        Bytes::new()
    } else if step.common.may_miss_a_retry() {
        step.seal(&record.context_with_ids())
    } else {
        step.seal(&record.context())
    };
    Ok(Got {
        values: values_of(
            record,
            step.common.target.bucket.value_type,
            step.common.time,
        ),
        context,
        explain: step.common.explain.take(),
        from_fallbacks,
    })
}

fn values_of(record: &Record, value_type: ValueType, now: WallTime) -> Vec<Sibling> {
    let plain = |value| Sibling {
        value,
        attributes: None,
    };
    match value_type {
        ValueType::Bytes => siblings_of(record, now),
        ValueType::Set => set::elements(record, now)
            .into_iter()
            .cloned()
            .map(plain)
            .collect(),
        ValueType::Counter => counter::total(record, now)
            .map(|total| plain(total.to_string().into()))
            .into_iter()
            .collect(),
    }
}

/// The error for a record that merges have made too large for one reply. The client resolves the siblings in parts.
fn too_large<C>(record: &Record, step: &Step<'_, C>) -> RequestError {
    let excerpt = Excerpt::of(record, ANSWER_VALUES_LEN_MAX);
    RequestError::RecordTooLarge {
        siblings: record.siblings() as u64,
        bytes: record.values_len() as u64,
        bytes_max: ANSWER_VALUES_LEN_MAX as u64,
        values: excerpt.values,
        context: step.seal(&excerpt.context),
    }
}
