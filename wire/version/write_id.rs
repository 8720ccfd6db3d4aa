//! Request id of a write.
//!
//! A request id is random by default. An id set by the caller is hashed together with the write's content, so retries
//! of a write get the same id, and reusing an id for another write by mistake does no harm.

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use crate::failpoints::{self, PlantedBug};
use crate::message::client::{Condition, Delete, Operation, Put, Store};
use crate::version::{Attributes, RequestId};

/// Derives a put's request id from the put's content and the caller's id `given`.
pub fn of_put(mut given: RequestId, put: &Put) -> RequestId {
    let mut parts = vec![put.bucket.as_bytes(), &put.key];
    match &put.operation {
        Operation::Store(Store { value, attributes, context, condition }) => {
            given = with_condition(given, condition.as_ref());
            parts.extend([&context[..], value]);
            parts.extend(attributes.as_deref().into_iter().flat_map(texts));
        }
        Operation::Add(elements) => parts.extend(elements.iter().map(|element| &element[..])),
        Operation::MergeIncrements(bytes) | Operation::TransactionStep(bytes) => parts.push(bytes),
        Operation::WriteItem { write, .. } => parts.push(write),
        Operation::Commands { calls, version } => {
            given = with_condition(given, version.map(Condition::Version).as_ref());
            parts.push(calls);
        }
        // The context of the removal is left out, as for a remove from a set.
        Operation::UpdateMap(update) => {
            parts.extend(update.values.iter().flat_map(|(name, value)| [name.as_bytes(), value]));
            for (name, delta) in &update.increments {
                given = hashed(given, &[name.as_bytes(), &delta.to_be_bytes()]);
            }
        }
        Operation::Increment(delta) => given = hashed(given, &[&delta.to_be_bytes()]),
        Operation::IncrementWithin { delta, bound } => {
            given = hashed(given, &[&delta.to_be_bytes(), &bound.to_be_bytes()])
        }
    }
    hashed(given, &parts)
}

/// Derives a delete's request id from the delete's content and the caller's id `given`.
pub fn of_delete(given: RequestId, delete: &Delete) -> RequestId {
    let parts = [delete.bucket.as_bytes(), &delete.key, &delete.context];
    hashed(with_condition(given, delete.condition.as_ref()), &parts)
}

/// Derives the request id of a remove from a set or a map. Its context is left out, since each attempt of a caller reads anew.
pub fn of_remove(given: RequestId, bucket: &str, key: &[u8], elements: &[Bytes]) -> RequestId {
    let elements = elements.iter().map(|element| &element[..]);
    hashed(given, &Vec::from_iter([bucket.as_bytes(), key].into_iter().chain(elements).chain([&b"remove"[..]])))
}

/// Derives the id of one element's version from the request id of its add: versions with one id are one write.
pub fn of_element(add: RequestId, element: &[u8]) -> RequestId {
    hashed(add, &[element])
}

/// Hashes a version or value condition into the id, since such a condition takes the place of a context.
fn with_condition(given: RequestId, condition: Option<&Condition>) -> RequestId {
    match condition {
        Some(Condition::Version(version)) => hashed(given, &[b"version", &version.to_be_bytes()]),
        Some(Condition::Value(value)) => hashed(given, &[b"value", value]),
        _ => given,
    }
}

fn texts(attributes: &Attributes) -> impl Iterator<Item = &[u8]> {
    let metadata = attributes.metadata.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]);
    std::iter::once(attributes.content_type.as_bytes()).chain(metadata)
}

fn hashed(given: RequestId, parts: &[&[u8]]) -> RequestId {
    if failpoints::is_planted(PlantedBug::CollideRequestIds) {
        return RequestId([given.0[0]; 16]);
    }
    let mut hasher = Xxh3::new();
    hasher.update(&given.0);
    for part in parts {
        // Hash each part's length too, or "ab" + "c" would have the same hash as "a" + "bc".
        hasher.update(&(part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    RequestId::new(hasher.digest128())
}

#[cfg(test)]
mod tests {
    use crate::message::client::QuorumOptions;
    use bytes::Bytes;

    use super::*;

    const GIVEN: RequestId = RequestId([7; 16]);

    fn put(key: &'static str, value: &'static str) -> Put {
        Put {
            bucket: "carts".to_owned(),
            key: Bytes::from_static(key.as_bytes()),
            operation: Operation::store(Bytes::from_static(value.as_bytes()), Bytes::new()),
            request: GIVEN,
            options: QuorumOptions::default(),
            issued: None,
            expiry: None,
        }
    }

    #[test]
    fn the_same_write_has_the_same_id_and_another_write_has_another() {
        let id = of_put(GIVEN, &put("ab", "c"));
        assert_eq!(of_put(GIVEN, &put("ab", "c")), id);
        assert_ne!(of_put(GIVEN, &put("a", "bc")), id);
        assert_ne!(of_put(GIVEN, &put("ab", "d")), id);
        assert_ne!(of_put(RequestId([8; 16]), &put("ab", "c")), id);
    }
}
