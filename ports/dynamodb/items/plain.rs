//! Items as plain JSON, without the tags of their types.
//!
//! Plain JSON has neither sets nor binary values: a set is written as an array, and binary as a string in base64. They
//! are read back as a list and a string, except that the schema tells which key attributes are binary.

use std::collections::BTreeMap;
use std::io::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_wire::table::{KeyType, TableSchema};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::encoding::{check_name, decode_item, write_all, write_text};
use crate::invalid::Invalid;
use crate::number::Number;
use crate::value::{Item, MAX_ITEM_BYTES, MAX_LEVELS, TYPE_NAMES, Value};

/// The longest stored form of an item.
const MAX_JSON_BYTES: usize = 12 * MAX_ITEM_BYTES;

/// An object whose values are still text, so that their numbers keep all digits.
type Members<'a> = BTreeMap<String, &'a RawValue>;

/// An item as one line of plain JSON.
pub fn plain_json(item: &Item) -> String {
    let mut out = Vec::new();
    write_map(&mut out, item);
    String::from_utf8(out).unwrap_or_default()
}

fn write_map(out: &mut Vec<u8>, map: &Item) {
    write_all(out, b"{}", map, |out, (name, value)| {
        write_text(out, name);
        out.push(b':');
        write_value(out, value);
    });
}

fn write_value(out: &mut Vec<u8>, value: &Value) {
    let write_binary = |out: &mut Vec<u8>, bytes: &Vec<u8>| write_text(out, &BASE64_STANDARD.encode(bytes));
    let write_number = |out: &mut Vec<u8>, number: &Number| _ = write!(out, "{number:#}");
    match value {
        Value::String(text) => write_text(out, text),
        Value::Number(number) => write_number(out, number),
        Value::Binary(bytes) => write_binary(out, bytes),
        Value::Bool(flag) => _ = write!(out, "{flag}"),
        Value::Null => out.extend_from_slice(b"null"),
        Value::StringSet(set) => write_all(out, b"[]", set, |out, text| write_text(out, text)),
        Value::NumberSet(set) => write_all(out, b"[]", set, write_number),
        Value::BinarySet(set) => write_all(out, b"[]", set, write_binary),
        Value::List(list) => write_all(out, b"[]", list, write_value),
        Value::Map(map) => write_map(out, map),
    }
}

/// Reads an item of a table from plain JSON or from DynamoDB's JSON. Checks what `decode_item` checks.
///
/// A key attribute is never a map, so it tells the two apart. An item without key attributes is DynamoDB's JSON if each
/// of its attributes has one type tag.
pub fn decode_any_item(json: &[u8], schema: &TableSchema) -> Result<Item, Invalid> {
    if json.len() > MAX_JSON_BYTES {
        return Err(too_large());
    }
    let members: Members = parse(json)?;
    match schema.key.attributes().find_map(|attribute| members.get(&attribute.name)) {
        Some(key) if key.get().starts_with('{') => return decode_item(json),
        // A mistake in one tagged value must not turn all attributes into maps.
        None if members.values().all(|value| has_one_tag(value)) => return decode_item(json),
        _ => {}
    }
    let mut item = read_map(members, 1, &mut 0)?;
    let keys = [&schema.key].into_iter().chain(schema.indexes.iter().map(|index| &index.key));
    for attribute in keys.flat_map(|key| key.attributes()) {
        if attribute.key_type == KeyType::Binary
            && let Some(Value::String(text)) = item.get(&attribute.name)
        {
            let no_base64 = |_| Invalid::new(format!("The binary key attribute {} is not base64", attribute.name));
            let bytes = BASE64_STANDARD.decode(text).map_err(no_base64)?;
            item.insert(attribute.name.clone(), Value::Binary(bytes));
        }
    }
    Ok(item)
}

fn has_one_tag(value: &RawValue) -> bool {
    let Ok(members) = parse::<Members>(value.get().as_bytes()) else {
        return false;
    };
    members.len() == 1 && members.keys().all(|tag| TYPE_NAMES.contains(&tag.as_str()))
}

fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Invalid> {
    serde_json::from_slice(json).map_err(|error| Invalid::malformed(error.to_string()))
}

fn too_large() -> Invalid {
    Invalid::new("Item size has exceeded the maximum allowed size")
}

fn read_map(members: Members, level: usize, least_size: &mut usize) -> Result<Item, Invalid> {
    let mut map = Item::new();
    for (name, value) in members {
        check_name(&name)?;
        map.insert(name, read_value(value, level, least_size)?);
    }
    Ok(map)
}

/// `least_size` is a lower bound of the item's size so far, which bounds the memory of an item that is too large.
fn read_value(json: &RawValue, level: usize, least_size: &mut usize) -> Result<Value, Invalid> {
    if level > MAX_LEVELS {
        return Err(Invalid::new(format!("The attributes of an item have at most {MAX_LEVELS} levels of nesting")));
    }
    let text = json.get().as_bytes();
    *least_size += if matches!(text.first(), Some(b'[' | b'{')) { 4 } else { 1 };
    if *least_size > MAX_ITEM_BYTES {
        return Err(too_large());
    }
    Ok(match text.first() {
        Some(b'"') => Value::String(parse(text)?),
        Some(b't' | b'f') => Value::Bool(parse(text)?),
        Some(b'n') => Value::Null,
        Some(b'{') => Value::Map(read_map(parse(text)?, level + 1, least_size)?),
        Some(b'[') => {
            let mut list = Vec::new();
            for element in parse::<Vec<&RawValue>>(text)? {
                list.push(read_value(element, level + 1, least_size)?);
            }
            Value::List(list)
        }
        _ => Value::Number(json.get().parse()?),
    })
}

#[cfg(test)]
mod tests {
    use cartwheel_wire::table::{KeyAttribute, KeySchema};

    use super::*;

    fn read(json: &str) -> Result<Item, Invalid> {
        let partition = KeyAttribute { name: "id".to_owned(), key_type: KeyType::Binary };
        let schema = TableSchema {
            key: KeySchema { partition, sort: None },
            indexes: Vec::new(),
            ttl: None,
            created_ms: 0,
            revision: 1,
            is_protected: false,
            settings: String::new(),
            ttl_delay_ms: 0,
            stream: None,
            is_history_for_stream: false,
        };
        decode_any_item(json.as_bytes(), &schema)
    }

    #[test]
    fn plain_json_comes_back_with_all_digits() {
        let json = r#"{"a":[true,null,"\"\n",{"b":-1E125}],"id":"/w==","n":1234567890123456789.0123456789012345678}"#;
        let item = read(json).unwrap();
        assert_eq!(item["id"], Value::Binary(vec![0xff]));
        assert_eq!(plain_json(&item), json);
        assert!(read(r#"{"n":1234567890123456789.01234567890123456789}"#).is_err());
    }

    #[test]
    fn type_tags_are_told_from_maps_that_look_alike() {
        for (json, plain) in [
            (r#"{"id":{"B":"AA=="},"a":{"NS":["2","1"]}}"#, r#"{"a":[1,2],"id":"AA=="}"#),
            (r#"{"a":{"S":"x"}}"#, r#"{"a":"x"}"#),
            (r#"{"id":"AA==","a":{"S":"x"}}"#, r#"{"a":{"S":"x"},"id":"AA=="}"#),
            (r#"{"a":{"S":"x","XL":"y"}}"#, r#"{"a":{"S":"x","XL":"y"}}"#),
        ] {
            assert_eq!(plain_json(&read(json).unwrap()), plain);
        }
        assert!(read(r#"{"a":{"S":"x"},"b":{"N":"1,5"}}"#).is_err());
    }

    #[test]
    fn nesting_and_size_are_bounded() {
        let nested = |levels: usize| format!(r#"{{"a":{}{}}}"#, "[".repeat(levels), "]".repeat(levels));
        let deepest = read(&nested(MAX_LEVELS)).unwrap();
        assert_eq!(decode_item(&crate::encode_item(&deepest)).unwrap(), deepest);
        assert!(read(&nested(MAX_LEVELS + 1)).is_err() && read(&nested(100_000)).is_err());
        assert_eq!(read(&format!(r#"{{"a":[{}[]]}}"#, "[],".repeat(MAX_ITEM_BYTES / 4))), Err(too_large()));
    }
}
