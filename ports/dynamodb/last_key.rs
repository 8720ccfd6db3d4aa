//! The `LastEvaluatedKey` of a page that ends at a key without an item, which only the stored key can tell.

use bytes::Bytes;
use cartwheel::table::{Index, KeyAttribute, KeyType, TableSchema};
use cartwheel_items::{Item, Value, key_attributes};

use crate::keys::{entry_sort_bytes, parse_entry};

/// The key attributes of the item with this stored key; `None` if no item can have the key.
pub fn of_item(schema: &TableSchema, key: &[u8]) -> Option<Item> {
    key_attributes(&schema.key, key)
}

/// The key attributes, of the table and of the index, of an entry. The entry has only a hash of `partition`.
pub fn of_entry(schema: &TableSchema, index: &Index, partition: &Value, entry: &Bytes) -> Option<Item> {
    let (_, key) = parse_entry(entry)?;
    let mut item = of_item(schema, &key)?;
    item.insert(index.key.partition.name.clone(), partition.clone());
    if let Some(attribute) = &index.key.sort {
        insert(&mut item, attribute, &entry_sort_bytes(entry))?;
    }
    Some(item)
}

/// The key attributes, of the table and of a local index, of an item that the index lacks. A Scan ignores the value of
/// the index's sort key.
pub fn of_unindexed_item(schema: &TableSchema, index: &Index, key: &[u8]) -> Option<Item> {
    let (mut item, attribute) = (of_item(schema, key)?, index.key.sort.as_ref()?);
    let any = match attribute.key_type {
        KeyType::String => Value::String("0".to_owned()),
        KeyType::Number => Value::Number("0".parse().ok()?),
        KeyType::Binary => Value::Binary(b"0"[..].into()),
    };
    item.entry(attribute.name.clone()).or_insert(any);
    Some(item)
}

fn insert(item: &mut Item, attribute: &KeyAttribute, bytes: &[u8]) -> Option<()> {
    item.insert(attribute.name.clone(), Value::from_key_bytes(attribute.key_type, bytes)?);
    Some(())
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::keys::tests::schema;
    use crate::keys::{entry_key, item_key};

    #[test]
    fn the_key_attributes_of_every_type_come_back_from_the_stored_keys() {
        let binaries = [&b"\0"[..], b"%2F/%25%", b"\0\x01\0\xff:"].map(|bytes| Value::Binary(bytes.into()));
        let strings = ["a:b/c", "%", "é\0"].map(|text| Value::String(text.to_owned()));
        let numbers = ["0", "-1", "10", "0.05", "-123.456", "1e-130", "-9.9999999999999999999999999999999999999e125"];
        let numbers = numbers.map(|text| Value::Number(text.parse().unwrap()));
        for (key_type, values) in
            [(KeyType::Binary, &binaries[..]), (KeyType::String, &strings), (KeyType::Number, &numbers)]
        {
            let mut schema = schema();
            for key in [&mut schema.key, &mut schema.indexes[0].key] {
                key.partition.key_type = key_type;
                key.sort.as_mut().unwrap().key_type = key_type;
            }
            for (first, value) in values.iter().enumerate() {
                let own = |offset: usize| values[(first + offset) % values.len()].clone();
                let mut item = Item::from([("p".to_owned(), value.clone()), ("s".to_owned(), own(1))]);
                let key = item_key(&schema, &item).unwrap();
                assert_eq!(of_item(&schema, &key).as_ref(), Some(&item));
                item.insert("t".to_owned(), own(2));
                let entry = entry_key(&schema.indexes[0], &key, &item).unwrap();
                assert_eq!(of_entry(&schema, &schema.indexes[0], &own(1), &entry), Some(item));
            }
        }
    }
}
