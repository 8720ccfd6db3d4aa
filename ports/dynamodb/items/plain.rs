//! Items as plain JSON, without the tags of their types.
//!
//! JSON has neither sets nor binary values, so these are objects with one marked member: `{"$set": […]}` and
//! `{"$binary": BASE64}`. A map whose only member has the name of a marker is wrapped in `{"$map": …}`. Every item
//! therefore reads back unchanged. The binary attributes of the primary key need no marker: the schema has their type.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel_wire::table::{KeySchema, KeyType, TableSchema};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::encoding::{Wording, check_name, read_item, write_all, write_text};
use crate::invalid::Invalid;
use crate::json::{Document, Json};
use crate::key::is_key_attribute;
use crate::number::Number;
use crate::value::{Item, MAX_ITEM_BYTES, MAX_LEVELS, TYPE_NAMES, Value};

/// The longest stored form of an item.
const MAX_JSON_BYTES: usize = 12 * MAX_ITEM_BYTES;

/// An object whose values are still text, so that their numbers keep all digits.
type Members<'a> = BTreeMap<String, &'a RawValue>;

const SET: &str = "$set";
const BINARY: &str = "$binary";
const MAP: &str = "$map";

/// The only member of a line of an export, and of the output of `aws dynamodb get-item`.
const ITEM: &str = "Item";

/// An item as one line of plain JSON.
pub fn plain_json(item: &Item, key: &KeySchema) -> String {
    let mut out = Vec::new();
    write_all(&mut out, b"{}", item, |out, (name, value)| {
        write_text(out, name);
        out.push(b':');
        match value {
            Value::Binary(bytes) if is_key_attribute(name, key) => write_base64(out, bytes),
            value => write_value(out, value),
        }
    });
    String::from_utf8(out).unwrap_or_default()
}

fn write_map(out: &mut Vec<u8>, map: &Item) {
    write_all(out, b"{}", map, |out, (name, value)| {
        write_text(out, name);
        out.push(b':');
        write_value(out, value);
    });
}

fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    write_text(out, &BASE64_STANDARD.encode(bytes));
}

fn write_marked(out: &mut Vec<u8>, marker: &str, write: impl FnOnce(&mut Vec<u8>)) {
    _ = write!(out, "{{\"{marker}\":");
    write(out);
    out.push(b'}');
}

/// The marker of a map that has no other member.
fn marker_of<V>(map: &BTreeMap<String, V>) -> Option<(&'static str, &V)> {
    let (name, value) = map.first_key_value().filter(|_| map.len() == 1)?;
    [SET, BINARY, MAP].into_iter().find(|marker| marker == name).map(|marker| (marker, value))
}

fn write_value(out: &mut Vec<u8>, value: &Value) {
    let write_binary = |out: &mut Vec<u8>, bytes: &Vec<u8>| write_marked(out, BINARY, |out| write_base64(out, bytes));
    let write_number = |out: &mut Vec<u8>, number: &Number| _ = write!(out, "{number:#}");
    match value {
        Value::String(text) => write_text(out, text),
        Value::Number(number) => write_number(out, number),
        Value::Binary(bytes) => write_binary(out, bytes),
        Value::Bool(flag) => _ = write!(out, "{flag}"),
        Value::Null => out.extend_from_slice(b"null"),
        Value::StringSet(set) => {
            write_marked(out, SET, |out| write_all(out, b"[]", set, |out, text| write_text(out, text)))
        }
        Value::NumberSet(set) => write_marked(out, SET, |out| write_all(out, b"[]", set, write_number)),
        Value::BinarySet(set) => write_marked(out, SET, |out| write_all(out, b"[]", set, write_binary)),
        Value::List(list) => write_all(out, b"[]", list, write_value),
        Value::Map(map) if marker_of(map).is_some() => write_marked(out, MAP, |out| write_map(out, map)),
        Value::Map(map) => write_map(out, map),
    }
}

/// Reads an item of a table from plain JSON, DynamoDB's JSON or a line of an export. Checks what `decode_item` checks.
///
/// A key attribute is never a map, so it tells the two apart. An item without key attributes is DynamoDB's JSON if each
/// of its attributes has one type tag.
pub fn decode_any_item(json: &[u8], schema: &TableSchema) -> Result<Item, Invalid> {
    Ok(decode_with_notation(json, schema)?.0)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemNotation {
    Plain,
    Typed,
    /// A typed item as the only member `Item`.
    Export,
}

/// Like [`decode_any_item`].
pub fn decode_with_notation(json: &[u8], schema: &TableSchema) -> Result<(Item, ItemNotation), Invalid> {
    if json.len() > MAX_JSON_BYTES {
        return Err(too_large());
    }
    // The numbers of a plain item may be beyond this parser, and only a plain item has numbers.
    if let Ok(document) = Document::parse(json)
        && let Some((typed, notation)) = typed_item(document.root(), schema)
    {
        // DynamoDB keeps the last of a repeated member, which would drop a value of the file.
        if let Some(name) = document.root().repeated_member() {
            return Err(Invalid::malformed(crate::members::repeated(name)));
        }
        return Ok((read_item(typed, Wording::Current)?, notation));
    }
    let mut item = read_map(members_of(json)?, 1, &mut 0)?;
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
    Ok((item, ItemNotation::Plain))
}

/// The item of a document in DynamoDB's JSON; `None` if the document is plain.
fn typed_item<'a>(root: Json<'a>, schema: &TableSchema) -> Option<(Json<'a>, ItemNotation)> {
    let mut members = root.members().ok().filter(|_| !root.is_null())?;
    let inner = root.get(ITEM);
    if members.clone().all(|(name, _)| name == ITEM)
        && inner.members().is_ok_and(|mut members| members.any(|(_, value)| has_one_tag(value)))
    {
        return Some((inner, ItemNotation::Export));
    }
    let is_typed = match schema.key.attributes().find(|attribute| root.has(&attribute.name)) {
        Some(key) => has_one_tag(root.get(&key.name)),
        // A mistake in one tagged value must not turn all attributes into maps.
        None => members.all(|(_, value)| has_one_tag(value)),
    };
    is_typed.then_some((root, ItemNotation::Typed))
}

fn members_of(json: &[u8]) -> Result<Members<'_>, Invalid> {
    Ok(parse::<crate::Members<&RawValue>>(json)?.0)
}

fn has_one_tag(value: Json) -> bool {
    let Ok(mut members) = value.members() else {
        return false;
    };
    members.next().is_some_and(|(tag, _)| TYPE_NAMES.contains(&tag)) && members.next().is_none()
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
        Some(b'{') => {
            let members = members_of(text)?;
            match marker_of(&members).map(|(marker, json)| (marker, json.get().as_bytes())) {
                Some((SET, elements)) => read_set(elements, least_size)?,
                Some((BINARY, base64)) => Value::Binary(read_base64(base64)?),
                Some((_, map)) => Value::Map(read_map(members_of(map)?, level + 1, least_size)?),
                None => Value::Map(read_map(members, level + 1, least_size)?),
            }
        }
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

fn read_base64(json: &[u8]) -> Result<Vec<u8>, Invalid> {
    let bytes = parse::<String>(json).ok().and_then(|text| BASE64_STANDARD.decode(text).ok());
    bytes.ok_or_else(|| Invalid::new(format!("{BINARY} takes a string in base64")))
}

fn read_set(json: &[u8], least_size: &mut usize) -> Result<Value, Invalid> {
    let bad =
        || Invalid::new(format!("{SET} takes one or more distinct strings, numbers or binary values of one type"));
    let elements: Vec<&RawValue> = parse(json).map_err(|_| bad())?;
    *least_size += elements.len();
    if *least_size > MAX_ITEM_BYTES {
        return Err(too_large());
    }
    let (mut strings, mut numbers, mut binaries) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for element in &elements {
        let text = element.get().as_bytes();
        match text.first() {
            Some(b'"') => strings.insert(parse::<String>(text)?),
            Some(b'{') => match marker_of(&members_of(text)?) {
                Some((BINARY, base64)) => binaries.insert(read_base64(base64.get().as_bytes())?),
                _ => return Err(bad()),
            },
            _ => numbers.insert(element.get().parse::<Number>().map_err(|_| bad())?),
        };
    }
    match elements.len() {
        0 => Err(bad()),
        len if len == strings.len() => Ok(Value::StringSet(Vec::from_iter(strings))),
        len if len == numbers.len() => Ok(Value::NumberSet(Vec::from_iter(numbers))),
        len if len == binaries.len() => Ok(Value::BinarySet(Vec::from_iter(binaries))),
        _ => Err(bad()),
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_wire::table::KeyAttribute;

    use super::*;
    use crate::decode_item;

    fn key() -> KeySchema {
        KeySchema { partition: KeyAttribute { name: "id".to_owned(), key_type: KeyType::Binary }, sort: None }
    }

    fn read(json: &str) -> Result<Item, Invalid> {
        let schema = TableSchema {
            key: key(),
            indexes: Vec::new(),
            ttl: None,
            created_ms: 0,
            revision: 1,
            is_protected: false,
            settings: String::new(),
            ttl_delay_ms: 0,
            stream: None,
            is_history_for_stream: false,
            former_streams: Vec::new(),
        };
        decode_any_item(json.as_bytes(), &schema)
    }

    #[test]
    fn plain_json_comes_back_with_all_digits() {
        let json = r#"{"a":[true,null,"\"\n",{"b":-1E125}],"id":"/w==","n":1234567890123456789.0123456789012345678}"#;
        let item = read(json).unwrap();
        assert_eq!(item["id"], Value::Binary(vec![0xff]));
        assert_eq!(plain_json(&item, &key()), json);
        assert!(read(r#"{"n":1234567890123456789.01234567890123456789}"#).is_err());
    }

    #[test]
    fn type_tags_are_told_from_maps_that_look_alike() {
        for (json, plain) in [
            (r#"{"id":{"B":"AA=="},"a":{"NS":["2","1"]}}"#, r#"{"a":{"$set":[1,2]},"id":"AA=="}"#),
            (r#"{"a":{"S":"x"}}"#, r#"{"a":"x"}"#),
            (r#"{"id":"AA==","a":{"S":"x"}}"#, r#"{"a":{"S":"x"},"id":"AA=="}"#),
            (r#"{"a":{"S":"x","XL":"y"}}"#, r#"{"a":{"S":"x","XL":"y"}}"#),
        ] {
            assert_eq!(plain_json(&read(json).unwrap(), &key()), plain);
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

    #[test]
    fn an_item_reads_back_unchanged_from_its_plain_json_and_from_its_line_of_an_export() {
        let leaves =
            [r#"{"SS":["a","1"]}"#, r#"{"NS":["1"]}"#, r#"{"BS":["AA==",""]}"#, r#"{"B":"AA=="}"#, r#"{"S":"x"}"#];
        let mut values = Vec::from(leaves.map(str::to_owned));
        for _ in 0..2 {
            for inner in values.clone() {
                values.push(format!(r#"{{"L":[{inner}]}}"#));
                values.extend([SET, BINARY, MAP, ITEM, "S"].map(|name| format!(r#"{{"M":{{"{name}":{inner}}}}}"#)));
            }
        }
        for value in values {
            let typed = format!(r#"{{"id":{{"B":"AQ=="}},"Item":{value}}}"#);
            let item = decode_item(typed.as_bytes()).unwrap();
            assert_eq!(read(&plain_json(&item, &key())).as_ref(), Ok(&item), "{typed}");
            assert_eq!(read(&format!(r#"{{"Item":{typed}}}"#)), Ok(item), "{typed}");
        }
    }

    #[test]
    fn a_repeated_member_and_a_set_of_mixed_types_are_refused() {
        for json in [r#"{"a":1,"a":2}"#, r#"{"a":{"b":1,"b":2}}"#, r#"{"a":{"M":{"b":{"N":"1"},"b":{"N":"2"}}}}"#] {
            assert!(read(json).unwrap_err().message.contains("is repeated"), "{json}");
        }
        for set in ["[]", "[1,1.0]", r#"[1,"a"]"#, "[[1]]", "1"] {
            assert!(read(&format!(r#"{{"a":{{"$set":{set}}}}}"#)).is_err(), "{set}");
        }
    }
}
