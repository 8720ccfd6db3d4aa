//! The key under which an item is stored, so no rule may change.
//!
//! ```text
//!   segment hash in hexadecimal ":" partition key, with "%" and "/" escaped  "/" sort key
//! ```

use bytes::Bytes;
use cartwheel_wire::key::{SORT_KEY_SEPARATOR, split_key};
use cartwheel_wire::table::{KeySchema, TableSchema};

use crate::key::{has_key, segment_hash};
use crate::value::{Item, Value};

/// The key of an item; `None` unless the item has a valid primary key.
pub fn item_key(schema: &TableSchema, item: &Item) -> Option<Bytes> {
    if !has_key(item, &schema.key) {
        return None;
    }
    let mut key = item_partition(item.get(&schema.key.partition.name)?);
    key.push(SORT_KEY_SEPARATOR);
    if let Some(sort) = &schema.key.sort {
        key.extend_from_slice(&item.get(&sort.name)?.key_bytes()?);
    }
    Some(key.into())
}

/// The key attributes of the item with this stored key; `None` if no item can have the key. The hash is not checked.
pub fn key_attributes(schema: &KeySchema, key: &[u8]) -> Option<Item> {
    let (partition, sort) = split_key(key)?;
    let partition = Value::from_key_bytes(schema.partition.key_type, &partition_bytes(partition)?)?;
    let mut item = Item::from([(schema.partition.name.clone(), partition)]);
    if let Some(attribute) = &schema.sort {
        item.insert(attribute.name.clone(), Value::from_key_bytes(attribute.key_type, sort)?);
    }
    Some(item)
}

/// The stored partition key of the items with this value of the partition key.
pub fn item_partition(value: &Value) -> Vec<u8> {
    let mut key = format!("{:06x}:", segment_hash(value)).into_bytes();
    for &byte in value.key_bytes().unwrap_or_default().iter() {
        match byte {
            b'%' => key.extend(b"%25"),
            SORT_KEY_SEPARATOR => key.extend(b"%2F"),
            _ => key.push(byte),
        }
    }
    key
}

/// The bytes of the value from which [`item_partition`] has made a partition key.
pub fn partition_bytes(partition: &[u8]) -> Option<Vec<u8>> {
    let mut rest = partition.splitn(2, |byte| *byte == b':').nth(1)?;
    let mut bytes = Vec::new();
    loop {
        let (byte, after) = match rest {
            [b'%', b'2', b'5', after @ ..] => (b'%', after),
            [b'%', b'2', b'F', after @ ..] => (SORT_KEY_SEPARATOR, after),
            [byte, after @ ..] => (*byte, after),
            [] => return Some(bytes),
        };
        bytes.push(byte);
        rest = after;
    }
}
