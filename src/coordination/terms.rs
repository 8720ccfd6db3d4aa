//! The terms of a write, checked against its bucket.

use super::request::{ClientRequest, KeyRequest};
use crate::bucket::{Bucket, ValueType};
use crate::message::client::{Condition, RequestError, Update};
use crate::replica::Terms;
use crate::time::WallTime;

/// The terms of a write at the cluster time `now`; `None` for a plain write that never expires.
pub(super) fn terms_of<C>(
    request: &ClientRequest<C>,
    bucket: &Bucket,
    now: WallTime,
) -> Result<Option<Box<Terms>>, RequestError> {
    let after = |ttl_ms| {
        if ttl_ms == 0 { 0 } else { now.0.saturating_add(ttl_ms) }
    };
    let (expires_ms, update, context) = match &request.key_request {
        KeyRequest::Put(put) => {
            (put.expires_ms.unwrap_or_else(|| after(put.ttl_ms.unwrap_or(bucket.ttl_ms))), put.update, &put.context)
        }
        KeyRequest::Delete(delete) => (0, None, &delete.context),
        KeyRequest::Get(_) => return Ok(None),
    };
    let condition = request.key_request.condition();
    let is_put = matches!(request.key_request, KeyRequest::Put(_));
    let operation = match (bucket.value_type, update, condition) {
        (ValueType::Bytes, None, Some(Condition::Absent)) if !is_put => Some("delete if absent"),
        (ValueType::Bytes, None, _)
        | (ValueType::Set, Some(Update::Add), None)
        | (ValueType::Counter, Some(Update::Increment(_) | Update::MergeIncrements), None) => None,
        (_, None, None) => is_put.then_some("put"),
        (_, _, Some(_)) => Some("with a condition"),
        (_, Some(Update::Add), _) => Some("add"),
        (_, Some(Update::Increment(_) | Update::MergeIncrements), _) => Some("increment"),
    };
    if let Some(operation) = operation {
        return Err(RequestError::WrongType { value_type: bucket.value_type, operation: operation.to_owned() });
    }
    if condition == Some(Condition::Unchanged) && context.is_empty() {
        return Err(RequestError::ContextRequired);
    }
    if request.repeated && matches!(update, Some(Update::Increment(_))) {
        return Err(RequestError::IncrementInDoubt);
    }
    let is_plain = expires_ms == 0 && condition.is_none() && bucket.value_type == ValueType::Bytes;
    Ok((!is_plain).then(|| {
        Box::new(Terms { now, expires_ms, condition, update, value_type: bucket.value_type, ..Terms::default() })
    }))
}
