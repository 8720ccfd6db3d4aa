//! The rules for the key attributes of tables and indexes.

use std::ops::Range;

use cartwheel_wire::table::{Index, IndexProjection, KeyAttribute, KeySchema, KeyType, TableSchema};
use xxhash_rust::xxh3::xxh3_64;

use crate::invalid::{Fault, Invalid};
use crate::value::{Item, MAX_ITEM_BYTES, Value, item_size};

const MAX_PARTITION_KEY_BYTES: usize = 2048;
const MAX_SORT_KEY_BYTES: usize = 1024;
pub const SEGMENT_HASH_BITS: u32 = 20;

pub const KEY_MISMATCH: &str = "The provided key element does not match the schema";

/// The top 20 bits of the hash of a partition key, by which a Scan is ordered.
pub fn segment_hash(partition: &Value) -> u32 {
    (xxh3_64(&partition.key_bytes().unwrap_or_default()) >> (64 - SEGMENT_HASH_BITS)) as u32
}

/// The hashes of one of the segments of a Scan.
pub fn segment_range(segment: u32, segments: u32) -> Range<u32> {
    let start = |segment: u64| ((segment << SEGMENT_HASH_BITS) / u64::from(segments.max(1))) as u32;
    start(segment.into())..start(u64::from(segment) + 1)
}

pub fn key_type_name(key_type: KeyType) -> &'static str {
    match key_type {
        KeyType::String => "S",
        KeyType::Number => "N",
        KeyType::Binary => "B",
    }
}

pub fn is_key_attribute(name: &str, key: &KeySchema) -> bool {
    key.attributes().any(|attribute| attribute.name == name)
}

/// Whether an index returns an attribute without being asked for it.
pub fn is_projected(name: &str, index: &Index, schema: &TableSchema) -> bool {
    match &index.projection {
        IndexProjection::All => true,
        IndexProjection::Include(names) if names.iter().any(|included| included == name) => true,
        _ => is_key_attribute(name, &index.key) || is_key_attribute(name, &schema.key),
    }
}

/// Each key attribute with the size limit of its value, in bytes.
pub fn with_limits(key: &KeySchema) -> impl Iterator<Item = (&KeyAttribute, usize)> {
    key.attributes().zip([MAX_PARTITION_KEY_BYTES, MAX_SORT_KEY_BYTES])
}

fn fits(value: &Value, attribute: &KeyAttribute, limit: usize) -> bool {
    value.key_type() == Some(attribute.key_type) && (1..=limit).contains(&value.size())
}

/// Whether an item belongs into an index: it has each key attribute, of the right type and size.
pub fn has_key(item: &Item, key: &KeySchema) -> bool {
    with_limits(key)
        .all(|(attribute, limit)| item.get(&attribute.name).is_some_and(|value| fits(value, attribute, limit)))
}

fn empty_key(value: &Value, before: &str, after: &str) -> Invalid {
    let kind = if matches!(value, Value::String(_)) { "string" } else { "binary" };
    Invalid::new(format!(
        "One or more parameter values are not valid. {before}The AttributeValue for a key attribute cannot contain an \
         empty {kind} value.{after}"
    ))
    .because(Fault::EmptyKey)
}

pub fn check_key_size(value: &Value, attribute: &KeyAttribute, limit: usize) -> Result<(), Invalid> {
    match value.size() {
        0 => Err(empty_key(value, "", &format!(" Key: {}", attribute.name))),
        size if size <= limit => Ok(()),
        _ if limit == MAX_PARTITION_KEY_BYTES => {
            Err(Invalid::parameter("Size of hashkey has exceeded the maximum size limit of2048 bytes"))
        }
        _ => Err(Invalid::parameter("Aggregated size of all range keys has exceeded the size limit of 1024 bytes")),
    }
}

/// Checks the size and the primary key, but not the keys of indexes.
pub fn check_item(item: &Item, schema: &TableSchema) -> Result<(), Invalid> {
    check_size(item)?;
    check_primary_key(item, &schema.key)
}

pub fn check_size(item: &Item) -> Result<(), Invalid> {
    if item_size(item) > MAX_ITEM_BYTES {
        return Err(Invalid::new("Item size has exceeded the maximum allowed size"));
    }
    Ok(())
}

/// The item may have other attributes too.
pub fn check_primary_key(item: &Item, key: &KeySchema) -> Result<(), Invalid> {
    for (attribute, limit) in with_limits(key) {
        let name = &attribute.name;
        let value = item.get(name).ok_or_else(|| Invalid::parameter(format!("Missing the key {name} in the item")))?;
        if value.key_type() != Some(attribute.key_type) {
            let expected = key_type_name(attribute.key_type);
            let actual = value.type_name();
            return Err(Invalid::parameter(format!(
                "Type mismatch for key {name} expected: {expected} actual: {actual}"
            )));
        }
        check_key_size(value, attribute, limit)?;
    }
    Ok(())
}

/// Checks the `Key` of a request, which has no other attributes.
pub fn check_key(item: &Item, key: &KeySchema) -> Result<(), Invalid> {
    if item.len() != key.attributes().count() {
        return Err(Invalid::new(KEY_MISMATCH));
    }
    for (attribute, limit) in with_limits(key) {
        match item.get(&attribute.name) {
            Some(value) if value.key_type() == Some(attribute.key_type) => check_key_size(value, attribute, limit)?,
            _ => return Err(Invalid::new(KEY_MISMATCH)),
        }
    }
    Ok(())
}

/// Checks the types and sizes of index keys. A value unchanged from `before` passes: it may be older than the index.
pub fn check_index_keys(item: &Item, before: Option<&Item>, schema: &TableSchema) -> Result<(), Invalid> {
    let mut misfits = Vec::new();
    for index in &schema.indexes {
        for (attribute, limit) in with_limits(&index.key) {
            if let Some(value) = item.get(&attribute.name)
                && !fits(value, attribute, limit)
                && before.is_none_or(|before| before.get(&attribute.name) != Some(value))
            {
                misfits.push((&index.name, attribute, limit, value));
            }
        }
    }
    let Some((index, attribute, limit, value)) = misfits.into_iter().min_by_key(|(index, ..)| *index) else {
        return Ok(());
    };
    let name = &attribute.name;
    Err(if value.key_type() != Some(attribute.key_type) {
        let types = format!("Expected: {} Actual: {}", key_type_name(attribute.key_type), value.type_name());
        Invalid::parameter(format!("Type mismatch for Index Key {name} {types} IndexName: {index}"))
    } else if value.size() > limit {
        let sizes = format!("Actual Size: {} bytes Max Size: {limit} bytes", value.size());
        Invalid::parameter(format!("Size limit exceeded for Index Key {name} {sizes} IndexName: {index}"))
    } else if before.is_some() {
        let cause =
            "The update expression attempted to update a secondary index key to a value that is not supported. ";
        empty_key(value, cause, "")
    } else {
        let cause = "A value specified for a secondary index key is not supported. ";
        empty_key(value, cause, &format!(" IndexName: {index}, IndexKey: {name}"))
    })
}
