//! A client's put or delete, checked against its bucket, as the command for the coordinator's own replica.

use bytes::Bytes;

use super::request::{ClientRequest, KeyRequest};
use crate::bucket::{Bucket, ValueType};
use crate::limits::{ATTRIBUTES_LEN_MAX, ELEMENTS_MAX, FIELD_NAME_LEN_MAX};
use crate::message::client::{Condition, Delete, Expiry, MapUpdate, Operation, Put, RequestError, Store};
use crate::message::{Kind, Message};
use crate::replica::{ClientWrite, Terms, Update};
use crate::time::WallTime;
use crate::version::crdt::map::FieldChange;
use crate::version::{Attributes, ConflictRule, Context};

/// Validates a put or a delete, and builds the command for the local replica. `wall` is the node's clock, `time` is the
/// verified cluster time, and `open` verifies and decodes a context.
pub(super) fn client_write<C>(
    request: &ClientRequest<C>,
    bucket: &Bucket,
    (wall, time): (WallTime, WallTime),
    open: impl Fn(&[u8]) -> Result<Context, RequestError>,
) -> Result<ClientWrite, RequestError> {
    let condition = request.key_request.condition().cloned();
    if let Some(Condition::Version(_) | Condition::Value(_)) = condition {
        return Err(RequestError::NotLinearizable { name: bucket.name.clone() });
    }
    let (id, issued, sealed, change) = match &request.key_request {
        KeyRequest::Put(put @ Put { operation: Operation::Store(store), .. }) => {
            (put.request, put.issued, &store.context[..], Change::of(put, bucket, time)?)
        }
        KeyRequest::Put(put @ Put { operation: Operation::UpdateMap(update), .. }) => {
            (put.request, put.issued, &update.removed[..], Change::of(put, bucket, time)?)
        }
        KeyRequest::Put(put) => (put.request, put.issued, &[][..], Change::of(put, bucket, time)?),
        KeyRequest::Delete(delete) => (delete.request, delete.issued, &delete.context[..], Change::default()),
        KeyRequest::Get(_) => return Err(RequestError::UnknownKind { kind: request.key_request.kind().0 }),
    };
    let context = open(sealed)?;
    if let KeyRequest::Delete(delete) = &request.key_request {
        check_delete(delete, &context, bucket)?;
    }
    if condition == Some(Condition::Unchanged) && sealed.is_empty() {
        return Err(RequestError::ContextRequired);
    }
    let Change { value, expires_ms, update, elements, fields } = change;
    let increments_a_field = fields.iter().any(|(_, change)| matches!(change, FieldChange::Increment(_)));
    if request.repeated && (increments_a_field || matches!(update, Some(Update::Increment(_)))) {
        return Err(RequestError::IncrementInDoubt);
    }
    let value_type = bucket.value_type;
    let is_plain = expires_ms == 0 && condition.is_none() && value_type == ValueType::Bytes;
    let terms = || {
        Box::new(Terms { now: time, expires_ms, condition, update, elements, fields, value_type, ..Terms::default() })
    };
    Ok(ClientWrite {
        request: id,
        issued,
        // In last-writer-wins buckets timestamps decide conflicts, so a retry need not be marked as repeated.
        repeated: request.repeated && bucket.conflict != ConflictRule::Lww,
        context,
        value,
        siblings_max: bucket.siblings_limit(),
        now: wall,
        time,
        terms: (!is_plain).then(terms),
    })
}

/// What a write adds to its key; by default nothing.
#[derive(Default)]
struct Change {
    value: Option<(Bytes, Option<Box<Attributes>>)>,
    expires_ms: u64,
    update: Option<Update>,
    elements: Vec<Bytes>,
    fields: Vec<(String, FieldChange)>,
}

impl Change {
    fn of(put: &Put, bucket: &Bucket, now: WallTime) -> Result<Self, RequestError> {
        let expires_ms = Expiry::or_ttl(put.expiry, bucket.ttl_ms).time_from(now).unwrap_or(0);
        let mut change = Self { value: Some(Default::default()), expires_ms, ..Self::default() };
        match &put.operation {
            Operation::Store(store) => {
                check_type(
                    bucket,
                    ValueType::Bytes,
                    if store.condition.is_some() { "expire or conditional put" } else { "put" },
                )?;
                check_store(store, bucket)?;
                change.value = Some((store.value.clone(), store.attributes.clone()));
            }
            Operation::Add(elements) => {
                check_elements(Put::KIND, elements, bucket, "add")?;
                elements.iter().try_for_each(|element| check_value(element, bucket))?;
                (change.update, change.elements) = (Some(Update::Add), elements.clone());
                change.elements.sort_unstable();
                change.elements.dedup();
            }
            Operation::Increment(delta) => {
                check_type(bucket, ValueType::Counter, "increment")?;
                change.update = Some(Update::Increment(*delta));
            }
            Operation::UpdateMap(update) => {
                check_type(bucket, ValueType::Map, "on fields")?;
                (change.update, change.fields) = (Some(Update::Fields), field_changes(update, bucket)?);
            }
            Operation::IncrementWithin { .. }
            | Operation::Commands { .. }
            | Operation::TransactionStep(_)
            | Operation::WriteItem { .. } => {
                return Err(RequestError::NotLinearizable { name: bucket.name.clone() });
            }
            Operation::MergeIncrements(increments) => {
                if bucket.value_type != ValueType::Map {
                    check_type(bucket, ValueType::Counter, "increment")?;
                }
                check_value(increments, bucket)?;
                (change.update, change.value) = (Some(Update::MergeIncrements), Some((increments.clone(), None)));
            }
        }
        Ok(change)
    }
}

/// The changes of an update in the order of their names, which must be valid and distinct.
fn field_changes(update: &MapUpdate, bucket: &Bucket) -> Result<Vec<(String, FieldChange)>, RequestError> {
    check_count(Put::KIND, update.values.len() + update.increments.len(), "fields to set or increment")?;
    let mut changes = Vec::new();
    for (name, value) in &update.values {
        check_value(value, bucket)?;
        let content_type = update.content_types.as_ref().and_then(|types| types.get(name)).cloned().unwrap_or_default();
        if content_type.len() > ATTRIBUTES_LEN_MAX {
            return Err(RequestError::AttributesTooLarge {
                len: content_type.len() as u64,
                limit: ATTRIBUTES_LEN_MAX as u64,
            });
        }
        changes.push((name.clone(), FieldChange::Set(value.clone(), content_type)));
    }
    changes.extend(update.increments.iter().map(|(name, delta)| (name.clone(), FieldChange::Increment(*delta))));
    changes.sort_by(|one, other| one.0.cmp(&other.0));
    let malformed = |cause| Err(RequestError::Malformed { kind: Put::KIND.0, cause });
    if let Some((name, _)) = changes.iter().find(|(name, _)| !(1..=FIELD_NAME_LEN_MAX).contains(&name.len())) {
        return malformed(format!("a field's name has {} bytes: give 1 to {FIELD_NAME_LEN_MAX}", name.len()));
    }
    if let Some(pair) = changes.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return malformed(format!("the field {:?} is set or incremented twice: change it once", pair[0].0));
    }
    Ok(changes)
}

fn check_delete(delete: &Delete, context: &Context, bucket: &Bucket) -> Result<(), RequestError> {
    // The context of a remove from a set or a map may cover nothing. The remove must still record its request id.
    let is_remove = matches!(bucket.value_type, ValueType::Set | ValueType::Map) && !delete.context.is_empty();
    if context.is_empty() && !is_remove && bucket.conflict != ConflictRule::Lww {
        return Err(RequestError::ContextRequired);
    }
    if delete.condition == Some(Condition::Absent) {
        return Err(wrong_type(bucket, "delete if absent"));
    }
    Ok(())
}

/// Checks that the bucket holds sets, and that the request has 1 to `ELEMENTS_MAX` elements.
pub(super) fn check_elements(
    kind: Kind,
    elements: &[Bytes],
    bucket: &Bucket,
    operation: &str,
) -> Result<(), RequestError> {
    check_type(bucket, ValueType::Set, operation)?;
    check_count(kind, elements.len(), "elements")
}

pub(super) fn check_count(kind: Kind, count: usize, items: &str) -> Result<(), RequestError> {
    match count {
        0 => Err(RequestError::Malformed { kind: kind.0, cause: format!("give 1 to {ELEMENTS_MAX} {items}") }),
        1..=ELEMENTS_MAX => Ok(()),
        items => Err(RequestError::BatchTooLong { items: items as u64, limit: ELEMENTS_MAX as u64 }),
    }
}

fn check_type(bucket: &Bucket, needed: ValueType, operation: &str) -> Result<(), RequestError> {
    if bucket.value_type == needed { Ok(()) } else { Err(wrong_type(bucket, operation)) }
}

pub(super) fn wrong_type(bucket: &Bucket, operation: &str) -> RequestError {
    RequestError::WrongType { value_type: bucket.value_type, operation: operation.to_owned() }
}

pub(super) fn check_store(store: &Store, bucket: &Bucket) -> Result<(), RequestError> {
    check_value(&store.value, bucket)?;
    let len = store.attributes.as_deref().map_or(0, Attributes::len);
    if len > ATTRIBUTES_LEN_MAX {
        return Err(RequestError::AttributesTooLarge { len: len as u64, limit: ATTRIBUTES_LEN_MAX as u64 });
    }
    Ok(())
}

pub(super) fn check_value(value: &[u8], bucket: &Bucket) -> Result<(), RequestError> {
    let (len, limit) = (value.len() as u64, u64::from(bucket.value_len_max));
    // The drainer retries a refused segment for ever, so a limit on segments would block the history.
    if len > limit && !bucket.holds_history() {
        return Err(RequestError::ValueTooLarge { len, limit });
    }
    Ok(())
}
