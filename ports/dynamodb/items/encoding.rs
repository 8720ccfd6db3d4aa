//! DynamoDB's JSON, in which items are sent and stored.

use std::collections::BTreeSet;
use std::io::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::invalid::{Fault, Invalid, echo};
use crate::json::{Document, Json};
use crate::number::Number;
use crate::value::{Item, MAX_LEVELS, TYPE_NAMES, Value};

/// DynamoDB has two validators, whose messages differ. Transactions and `BatchWriteItem` have the older one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wording {
    Current,
    Older,
}

/// Checks numbers, sets, names and nesting, but neither keys nor the size.
pub fn decode_item(bytes: &[u8]) -> Result<Item, Invalid> {
    let document = Document::parse(bytes)?;
    if document.root().is_null() {
        return Err(Invalid::malformed("An item can not be null"));
    }
    read_item(document.root(), Wording::Current)
}

/// Checks what `decode_item` checks.
pub fn read_item(json: Json, wording: Wording) -> Result<Item, Invalid> {
    read_map(json, wording, 1)
}

pub fn read_value(json: Json, wording: Wording) -> Result<Value, Invalid> {
    read_at_level(json, wording, 1)
}

pub fn check_name(name: &str) -> Result<&str, Invalid> {
    match name.len() {
        0 => Err(Invalid::new("Empty attribute name")),
        1..65536 => Ok(name),
        _ => Err(Invalid::parameter("Attribute name is too large, must be less than 65536 bytes")),
    }
}

fn read_map(json: Json, wording: Wording, level: usize) -> Result<Item, Invalid> {
    let mut map = Item::new();
    for (name, value) in json.members()? {
        map.insert(check_name(name)?.to_owned(), read_at_level(value, wording, level)?);
    }
    Ok(map)
}

fn read_at_level(json: Json, wording: Wording, level: usize) -> Result<Value, Invalid> {
    if level > MAX_LEVELS {
        return Err(Invalid::new(
            "Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported limit",
        ));
    }
    let not_one = |problem| {
        Invalid::new(format!("Supplied AttributeValue {problem}, must contain exactly one of the supported datatypes"))
    };
    let mut value = None;
    for (tag, content) in json.entry()?.members()? {
        let is_typed = TYPE_NAMES.contains(&tag) && !content.is_null();
        if is_typed && value.replace(read_content(tag, content, wording, level)?).is_some() {
            return Err(not_one("has more than one datatypes set").because(Fault::SeveralTypes));
        }
    }
    value.ok_or_else(|| not_one("is empty").because(Fault::NoType))
}

fn read_content(tag: &str, json: Json, wording: Wording, level: usize) -> Result<Value, Invalid> {
    Ok(match tag {
        "S" => Value::String(json.text_or_empty()?.to_owned()),
        "N" => Value::Number(read_number(json.text_or_empty()?, wording)?),
        "B" => Value::Binary(read_binary(json.text_or_empty()?)?),
        "BOOL" => Value::Bool(json.flag()? == Some(true)),
        "NULL" if json.flag()? == Some(true) => Value::Null,
        "NULL" => {
            let invalid = Invalid::parameter("Null attribute value types must have the value of true");
            return Err(invalid.because(Fault::FalseNull));
        }
        "SS" => Value::StringSet(read_set(tag, json, wording, |text| Ok(text.to_owned()))?),
        "NS" => Value::NumberSet(read_set(tag, json, wording, |text| read_number(text, wording))?),
        "BS" => Value::BinarySet(read_set(tag, json, wording, read_binary)?),
        "L" => {
            let mut list = Vec::with_capacity(json.elements()?.count());
            for element in json.elements()? {
                list.push(read_at_level(element, wording, level + 1)?);
            }
            Value::List(list)
        }
        _ => Value::Map(read_map(json, wording, level + 1)?),
    })
}

fn read_number(text: &str, wording: Wording) -> Result<Number, Invalid> {
    if text.is_empty() && wording == Wording::Older {
        return Err(Invalid::new("The parameter cannot be converted to a numeric value"));
    }
    text.parse()
}

fn read_binary(text: &str) -> Result<Vec<u8>, Invalid> {
    if !text.len().is_multiple_of(4) {
        let message = format!("Base64 encoded length is expected a multiple of 4 bytes but found: {}", text.len());
        return Err(Invalid::malformed(message));
    }
    BASE64_STANDARD.decode(text).map_err(|_| Invalid::malformed("Invalid last non-pad Base64 character dectected"))
}

fn read_set<T: Ord>(
    tag: &str,
    json: Json,
    wording: Wording,
    read: impl Fn(&str) -> Result<T, Invalid>,
) -> Result<Vec<T>, Invalid> {
    let mut set = Vec::with_capacity(json.elements()?.count());
    for member in json.elements()? {
        set.push(read(member.text()?.ok_or_else(|| Invalid::malformed("A member of a set can not be null"))?)?);
    }
    if set.is_empty() {
        let message = match tag {
            "SS" => "An string set  may not be empty",
            "NS" => "An number set  may not be empty",
            _ => "Binary sets should not be empty",
        };
        return Err(Invalid::parameter(message).because(Fault::EmptySet));
    }
    set.sort_unstable();
    if set.is_sorted_by(|left, right| left < right) {
        return Ok(set);
    }
    let mut shown: Vec<&str> = json.elements()?.take(100).flat_map(Json::text_or_empty).map(echo).collect();
    if wording == Wording::Current {
        // DynamoDB's current validator lists the members before the first duplicate in sorted order.
        let mut seen = BTreeSet::new();
        let distinct = shown.iter().take_while(|member| seen.insert(**member)).count();
        shown[..distinct].sort_by_cached_key(|member| read(member).ok());
    }
    Err(duplicates(tag, &shown, wording))
}

fn duplicates(tag: &str, members: &[&str], wording: Wording) -> Invalid {
    let collection = match (tag, wording) {
        ("SS", Wording::Current) => format!("{members:?} "),
        ("SS", Wording::Older) => format!("[{}] ", members.join(", ")),
        ("BS", Wording::Current) => format!("[\"{}\"]of type BS ", members.join("\",\"")),
        ("BS", Wording::Older) => format!("[{}]of type BS ", members.join(", ")),
        (_, Wording::Current) => String::new(),
        (_, Wording::Older) => return Invalid::new("Input collection contains duplicates"),
    };
    Invalid::parameter(format!("Input collection {collection}contains duplicates."))
}

#[derive(Clone, Copy)]
enum Notation {
    Plain,
    /// Uses exponents: without them, a number that counts as two bytes could take 132.
    Short,
}

/// The stored form: equal items give equal bytes, and those are at most twelve times `MAX_ITEM_BYTES`.
pub fn encode_item(item: &Item) -> Vec<u8> {
    let mut out = Vec::with_capacity(crate::value::item_size(item) + 16 * item.len() + 2);
    write_map(&mut out, item, Notation::Short);
    out
}

/// Appends an item as replies have it, where no number has an exponent.
pub fn write_item(out: &mut Vec<u8>, item: &Item) {
    write_map(out, item, Notation::Plain);
}

pub fn write_text(out: &mut Vec<u8>, text: &str) {
    // Without an early exit, this check is vectorised; serde_json looks at each byte by itself.
    if text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\')) {
        _ = serde_json::to_writer(out, text);
    } else {
        out.reserve(text.len() + 8);
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
    }
}

pub(crate) fn write_all<T>(
    out: &mut Vec<u8>,
    brackets: &[u8; 2],
    parts: impl IntoIterator<Item = T>,
    write: impl Fn(&mut Vec<u8>, T),
) {
    out.push(brackets[0]);
    for (position, part) in parts.into_iter().enumerate() {
        if position > 0 {
            out.push(b',');
        }
        write(out, part);
    }
    out.push(brackets[1]);
}

fn write_map(out: &mut Vec<u8>, map: &Item, notation: Notation) {
    write_all(out, b"{}", map, |out, (name, value)| {
        write_text(out, name);
        out.push(b':');
        write_value(out, value, notation);
    });
}

fn write_value(out: &mut Vec<u8>, value: &Value, notation: Notation) {
    let write_binary = |out: &mut Vec<u8>, bytes: &Vec<u8>| write_text(out, &BASE64_STANDARD.encode(bytes));
    let write_number = |out: &mut Vec<u8>, number: &Number| match notation {
        Notation::Plain => _ = write!(out, "\"{number}\""),
        Notation::Short => _ = write!(out, "\"{number:#}\""),
    };
    out.extend_from_slice(b"{\"");
    out.extend_from_slice(value.type_name().as_bytes());
    out.extend_from_slice(b"\":");
    match value {
        Value::String(text) => write_text(out, text),
        Value::Number(number) => write_number(out, number),
        Value::Binary(bytes) => write_binary(out, bytes),
        Value::Bool(false) => out.extend_from_slice(b"false"),
        Value::Bool(true) | Value::Null => out.extend_from_slice(b"true"),
        Value::StringSet(set) => write_all(out, b"[]", set, |out, text| write_text(out, text)),
        Value::NumberSet(set) => write_all(out, b"[]", set, write_number),
        Value::BinarySet(set) => write_all(out, b"[]", set, write_binary),
        Value::List(list) => write_all(out, b"[]", list, |out, element| write_value(out, element, notation)),
        Value::Map(map) => write_map(out, map, notation),
    }
    out.push(b'}');
}

/// Between nodes, a value is a byte string with its JSON, so that it passes the same checks as a client's.
impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut out = Vec::with_capacity(64);
        write_value(&mut out, self, Notation::Short);
        serializer.serialize_bytes(&out)
    }
}

impl<'a> Deserialize<'a> for Value {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        let document = Document::parse(Deserialize::deserialize(deserializer)?).map_err(de::Error::custom)?;
        read_value(document.root(), Wording::Current).map_err(de::Error::custom)
    }
}

/// Decodes the MessagePack of a type that is not recursive.
pub fn unpack<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<T> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(24);
    T::deserialize(&mut deserializer).ok()
}
