//! Keys and values as people write and read them, for the HTTP API and the command line.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::key::{SORT_KEY_SEPARATOR, split_key};
use cartwheel::table::{KeyAttribute, KeySchema, KeyType, TableSchema};
use cartwheel::version::{Attributes, ConflictRule};
use cartwheel_items::{
    Item, Value, check_item, check_primary_key, decode_any_item, decode_item, echo, encode_item, is_key_attribute,
    item_key, item_partition, key_attributes, partition_bytes, plain_json,
};
use cartwheel_redis::{Collection, double_text};
use serde_json::json;

/// The translation between the stored keys and values of one bucket, and those that people see.
#[derive(Clone, Debug, Default)]
pub struct View {
    table: Option<Arc<TableSchema>>,
}

/// A key or an item that does not fit its table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadKey(String);

/// One word for what a bucket holds.
pub fn kind_of(bucket: &Bucket) -> &'static str {
    match (bucket.value_type, bucket.conflict) {
        _ if bucket.table.is_some() => "table",
        _ if bucket.redis_database.is_some() => "redis",
        (ValueType::Set, _) => "set",
        (ValueType::Counter, _) => "counter",
        (ValueType::Map, _) => "map",
        (ValueType::Bytes, ConflictRule::Linearizable) => "linearizable",
        (ValueType::Bytes, ConflictRule::Lww) => "lww",
        (ValueType::Bytes, ConflictRule::Siblings) => "siblings",
    }
}

impl View {
    pub fn of(bucket: &Bucket) -> Self {
        Self { table: bucket.table.clone() }
    }

    pub fn is_table(&self) -> bool {
        self.table.is_some()
    }

    /// The stored form of a key. A table takes a stored key, a JSON object with the key attributes, or their values
    /// with a slash between them.
    pub fn stored_key(&self, text: &[u8]) -> Result<Bytes, BadKey> {
        let Some(schema) = self.table.as_deref().filter(|schema| of_stored_key(schema, text).is_none()) else {
            return Ok(Bytes::copy_from_slice(text));
        };
        let bad = |cause: String| BadKey::new(&schema.key, &cause);
        let item = if is_object(text) { key_in_json(schema, text) } else { key_in_text(&schema.key, text) };
        key_of(schema, &item.map_err(bad)?)
    }

    /// Like [`Self::stored_key`], for the partition key of a query.
    pub fn stored_partition_key(&self, text: &[u8]) -> Result<Bytes, BadKey> {
        let Some(schema) = self.table.as_deref().filter(|schema| of_stored_partition(schema, text).is_none()) else {
            return Ok(Bytes::copy_from_slice(text));
        };
        let value = attribute_in(schema, &schema.key.partition, text);
        Ok(item_partition(&value.map_err(|cause| BadKey::new(&schema.key, &cause))?).into())
    }

    /// Like [`Self::stored_key`], for the start, the end or the prefix of a query. An empty text stays empty.
    pub fn stored_sort_key(&self, text: &[u8]) -> Result<Bytes, BadKey> {
        let Some(schema) = self.table.as_deref().filter(|_| !text.is_empty()) else {
            return Ok(Bytes::copy_from_slice(text));
        };
        let bad = |cause: &str| BadKey::new(&schema.key, cause);
        let attribute = schema.key.sort.as_ref().ok_or_else(|| bad("a range needs a sort key"))?;
        // A stored number begins with its sign, as a byte that no decimal text has.
        if attribute.key_type == KeyType::Number && matches!(text, [1..=3, ..]) {
            return Ok(Bytes::copy_from_slice(text));
        }
        let value = attribute_in(schema, attribute, text).map_err(|cause| bad(&cause))?;
        Ok(Bytes::copy_from_slice(&value.key_bytes().unwrap_or_default()))
    }

    /// Like [`Self::stored_key`], for a prefix of whole keys: in a table, a partition key and a slash, with a prefix of the
    /// sort key. An empty text stays empty.
    pub fn stored_prefix(&self, text: &[u8]) -> Result<Bytes, BadKey> {
        let Some(schema) = self.table.as_deref().filter(|_| !text.is_empty()) else {
            return Ok(Bytes::copy_from_slice(text));
        };
        let (partition, sort) = split_key(text).map_or((text, None), |(partition, sort)| (partition, Some(sort)));
        if of_stored_partition(schema, partition).is_some() {
            return Ok(Bytes::copy_from_slice(text));
        }
        // Any other text would select items by the hashes with which their stored keys begin.
        let Some(sort) = sort.filter(|_| schema.key.sort.is_some()) else {
            return Err(BadKey::new(
                &schema.key,
                "a prefix is a whole partition key, a slash, and the start of a sort key",
            ));
        };
        Ok([&self.stored_partition_key(partition)?[..], b"/", &self.stored_sort_key(sort)?].concat().into())
    }

    /// The view for the bounds of a query: beside a stored partition key, the bounds are stored sort keys.
    #[must_use]
    pub fn beside(&self, partition_key: &[u8]) -> Self {
        Self { table: self.table.clone().filter(|schema| of_stored_partition(schema, partition_key).is_none()) }
    }

    /// In a table, the key attributes of a stored key or a stored partition key, as a JSON object.
    pub fn key_json(&self, stored: &[u8]) -> Option<String> {
        let schema = self.table.as_deref()?;
        let mut item = of_stored_key(schema, stored).or_else(|| of_stored_partition(schema, stored))?;
        // The partition key comes first, whatever its name.
        let members = schema.key.attributes().filter_map(|attribute| {
            let object = plain_json(&Item::from([item.remove_entry(&attribute.name)?]), &schema.key);
            Some(object.strip_prefix('{')?.strip_suffix('}')?.to_owned())
        });
        Some(joined('{', members, '}'))
    }

    /// The item of a table or a Redis collection, as one line of JSON. `None` for any other value, and for a hash or a
    /// sorted set with a name that is not UTF-8.
    pub fn value_json(&self, value: &[u8], attributes: Option<&Attributes>) -> Option<String> {
        if let Some(schema) = &self.table {
            return Some(plain_json(&decode_item(value).ok()?, &schema.key));
        }
        match Collection::decode(value, attributes)? {
            Collection::Hash(fields) => object(fields, |value| bytes_json(&value)),
            Collection::List(all) | Collection::Set(all) => {
                Some(joined('[', all.iter().map(|one| bytes_json(one)), ']'))
            }
            Collection::SortedSet(members) => object(members, score_json),
        }
    }

    /// The stored key and the stored form of an item in plain JSON or DynamoDB's JSON. The key attributes that the item
    /// lacks come from the stored key `key`. Outside a table, key and value stay as they are.
    pub fn stored_item(&self, key: Option<&[u8]>, json: &[u8]) -> Result<(Bytes, Bytes), BadKey> {
        let Some(schema) = self.table.as_deref() else {
            let key =
                key.ok_or_else(|| BadKey("only the items of a table contain their keys: give a key".to_owned()))?;
            return Ok((Bytes::copy_from_slice(key), Bytes::copy_from_slice(json)));
        };
        let bad = |cause: String| BadKey::new(&schema.key, &cause);
        let no_item = |invalid| bad(format!("a value is an item in plain JSON or DynamoDB JSON ({invalid})"));
        let text = crate::body::decoded(json).ok_or_else(|| bad(crate::body::NOT_TEXT.to_owned()))?;
        let mut item = decode_any_item(text.as_bytes(), schema).map_err(no_item)?;
        if let Some(key) = key {
            let given = of_stored_key(schema, key);
            for (name, value) in given.ok_or_else(|| bad(format!("no item has the key {}", quoted(key))))? {
                if *item.entry(name.clone()).or_insert_with(|| value.clone()) != value {
                    let key = self.key_json(key).unwrap_or_default();
                    return Err(bad(format!("the attribute {name} of the item differs from the key {key}")));
                }
            }
        }
        check_item(&item, schema).map_err(no_item)?;
        Ok((key_of(schema, &item)?, encode_item(&item).into()))
    }
}

impl BadKey {
    fn new(key: &KeySchema, cause: &str) -> Self {
        let (mut described, mut values, mut members) = (Vec::new(), Vec::new(), Vec::new());
        for (KeyAttribute { name, key_type }, role) in key.attributes().zip(["partition key", "sort key"]) {
            let (type_name, example) = match key_type {
                KeyType::String => ("a string", r#""abc""#),
                KeyType::Number => ("a number", "1"),
                KeyType::Binary => ("binary, in base64", r#""AQID""#),
            };
            described.push(format!("the {role} {} ({type_name})", cartwheel::text::readable(name.as_bytes())));
            values.push(example.trim_matches('"'));
            members.push(format!("{}:{example}", json!(name)));
        }
        let (described, values, members) = (described.join(" and "), values.join("/"), members.join(","));
        Self(format!("{cause}; the table has {described}: write a key as {values} or {{{members}}}"))
    }
}

fn key_of(schema: &TableSchema, item: &Item) -> Result<Bytes, BadKey> {
    check_primary_key(item, &schema.key).map_err(|invalid| BadKey::new(&schema.key, &invalid.message))?;
    Ok(item_key(schema, item).unwrap_or_default())
}

/// The key attributes of a stored key, which is recognised by its hash.
fn of_stored_key(schema: &TableSchema, key: &[u8]) -> Option<Item> {
    let item = key_attributes(&schema.key, key)?;
    (item_key(schema, &item)? == key).then_some(item)
}

fn of_stored_partition(schema: &TableSchema, partition: &[u8]) -> Option<Item> {
    let KeyAttribute { name, key_type } = &schema.key.partition;
    let value = Value::from_key_bytes(*key_type, &partition_bytes(partition)?)?;
    (item_partition(&value) == partition).then(|| Item::from([(name.clone(), value)]))
}

/// A string such as `{7f3a}` is no JSON, and so is the value of a key attribute.
fn is_object(text: &[u8]) -> bool {
    text.trim_ascii_start().starts_with(b"{") && serde_json::from_slice::<serde::de::IgnoredAny>(text).is_ok()
}

fn key_in_json(schema: &TableSchema, json: &[u8]) -> Result<Item, String> {
    let item = decode_any_item(json, schema).map_err(|invalid| invalid.message)?;
    match item.keys().find(|name| !is_key_attribute(name, &schema.key)) {
        Some(other) => Err(format!("{} is no key attribute", quoted(other.as_bytes()))),
        None => Ok(item),
    }
}

fn key_in_text(key: &KeySchema, text: &[u8]) -> Result<Item, String> {
    let member =
        |attribute: &KeyAttribute, text| Ok::<_, String>((attribute.name.clone(), value_in_text(attribute, text)?));
    let Some(sort) = &key.sort else {
        return Ok(Item::from([member(&key.partition, text)?]));
    };
    let mut slashes = (0..text.len()).filter(|at| text[*at] == SORT_KEY_SEPARATOR);
    // A number has no slash, so all other slashes belong to the partition key.
    let slash = if sort.key_type == KeyType::Number { slashes.next_back() } else { slashes.next() };
    let slash = slash.ok_or_else(|| format!("{} lacks the sort key", quoted(text)))?;
    Ok(Item::from([member(&key.partition, &text[..slash])?, member(sort, &text[slash + 1..])?]))
}

/// One key attribute, from its value as text or from a JSON object with only this attribute.
fn attribute_in(schema: &TableSchema, attribute: &KeyAttribute, text: &[u8]) -> Result<Value, String> {
    if !is_object(text) {
        return value_in_text(attribute, text);
    }
    let mut item = key_in_json(schema, text)?;
    match item.remove(&attribute.name) {
        Some(value) if item.is_empty() && value.key_type() == Some(attribute.key_type) => Ok(value),
        _ => Err(format!("this part of a query has only the attribute {}, of its type", attribute.name)),
    }
}

fn value_in_text(attribute: &KeyAttribute, bytes: &[u8]) -> Result<Value, String> {
    let misfit = || format!("{} is no value of {}", quoted(bytes), attribute.name);
    let text = str::from_utf8(bytes).ok().filter(|text| !text.is_empty()).ok_or_else(misfit)?;
    Ok(match attribute.key_type {
        KeyType::String => Value::String(text.to_owned()),
        KeyType::Number => Value::Number(text.parse().map_err(|_| misfit())?),
        KeyType::Binary => Value::Binary(BASE64_STANDARD.decode(text).map_err(|_| misfit())?),
    })
}

fn quoted(text: &[u8]) -> String {
    format!("{:?}", echo(&String::from_utf8_lossy(text)))
}

fn joined(open: char, parts: impl Iterator<Item = String>, close: char) -> String {
    format!("{open}{}{close}", Vec::from_iter(parts).join(","))
}

/// A JSON object with the members in this order; `None` if a name is not UTF-8.
fn object<T>(members: Vec<(Bytes, T)>, value_json: impl Fn(T) -> String) -> Option<String> {
    let mut parts = Vec::with_capacity(members.len());
    for (name, value) in members {
        parts.push(format!("{}:{}", json!(str::from_utf8(&name).ok()?), value_json(value)));
    }
    Some(joined('{', parts.into_iter(), '}'))
}

fn bytes_json(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) => json!(text).to_string(),
        Err(_) => json!({ "base64": BASE64_STANDARD.encode(bytes) }).to_string(),
    }
}

/// JSON has no infinite numbers, so these are the strings `inf` and `-inf`.
fn score_json(score: f64) -> String {
    if score.is_finite() { double_text(score) } else { json!(double_text(score)).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(partition: KeyType, sort: Option<KeyType>) -> View {
        let attribute = |name: &str, key_type| KeyAttribute { name: name.to_owned(), key_type };
        let schema = TableSchema {
            key: KeySchema { partition: attribute("user", partition), sort: sort.map(|sort| attribute("order", sort)) },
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
        View { table: Some(Arc::new(schema)) }
    }

    #[test]
    fn all_forms_of_a_key_give_one_stored_key() {
        use KeyType::{Binary, Number, String};
        for (view, text, json) in [
            (table(String, Some(Number)), "a:d/a%/1.50", r#"{"user":"a:d/a%","order":1.5}"#),
            (table(Number, Some(String)), "-7/a/b", r#"{"user":-7,"order":"a/b"}"#),
            (table(Binary, None), "/w==", r#"{"user":"/w=="}"#),
            (table(String, None), "{7f3a}", r#"{"user":"{7f3a}"}"#),
            (table(String, Some(String)), "000000:a/b", r#"{"user":"000000:a","order":"b"}"#),
        ] {
            let stored = view.stored_key(text.as_bytes()).unwrap();
            assert_eq!(view.key_json(&stored).as_deref(), Some(json));
            assert_eq!(view.stored_key(json.as_bytes()).unwrap(), stored);
            assert_eq!(view.stored_key(&stored).unwrap(), stored);
        }
        assert_eq!(View::default().stored_key(b"ada/1").unwrap(), "ada/1");
    }

    #[test]
    fn the_parts_of_a_query_are_the_parts_of_the_stored_key() {
        let view = table(KeyType::String, Some(KeyType::Number));
        let (partition, sort) = (view.stored_partition_key(b"ada").unwrap(), view.stored_sort_key(b"12").unwrap());
        assert_eq!(view.stored_key(b"ada/12").unwrap(), [&partition[..], &sort[..]].join(&b'/'));
        assert_eq!(view.key_json(&partition).unwrap(), r#"{"user":"ada"}"#);
        for text in [&partition[..], br#"{"user":"ada"}"#] {
            assert_eq!(view.stored_partition_key(text).unwrap(), partition);
        }
        assert_eq!((view.stored_sort_key(&sort).unwrap(), view.stored_sort_key(b"").unwrap()), (sort, Bytes::new()));
    }

    #[test]
    fn a_wrong_key_gets_the_key_attributes_and_an_example() {
        let view = table(KeyType::String, Some(KeyType::Number));
        for text in ["ada", "ada/x", "/1", r#"{"user":"ada"}"#, r#"{"user":"ada","order":1,"x":2}"#] {
            let error = view.stored_key(text.as_bytes()).unwrap_err().to_string();
            assert!(
                error.ends_with(r#"order (a number): write a key as abc/1 or {"user":"abc","order":1}"#),
                "{error}"
            );
        }
    }

    #[test]
    fn an_item_takes_its_missing_key_attributes_from_the_key() {
        let view = table(KeyType::String, Some(KeyType::Number));
        let key = view.stored_key(b"ada/1").unwrap();
        let (stored_key, item) = view.stored_item(Some(&key), br#"{"total": 9.90}"#).unwrap();
        let plain = view.value_json(&item, None).unwrap();
        assert_eq!((&stored_key, &*plain), (&key, r#"{"order":1,"total":9.9,"user":"ada"}"#));
        for json in [plain.as_bytes(), &item[..]] {
            assert_eq!(view.stored_item(None, json).unwrap(), (key.clone(), item.clone()));
        }
        assert!(view.stored_item(Some(&key), br#"{"order":2}"#).is_err());
        assert!(view.stored_item(None, br#"{"order":2}"#).is_err());
    }

    #[test]
    fn redis_collections_are_json() {
        let score = |score: f64| [&b"\xc4\x08"[..], &score.to_be_bytes()].concat();
        let sorted_set = [&b"\x82\xc4\x01a"[..], &score(f64::INFINITY), b"\xc4\x01b", &score(1.5)].concat();
        for (name, stored, json) in [
            ("hash", &b"\x81\xc4\x01a\xc4\x01\xff"[..], Some(r#"{"a":{"base64":"/w=="}}"#)),
            ("hash", b"\x81\xc4\x01\xff\xc4\x01a", None),
            ("list", b"\x92\xc4\x01b\xc4\x01a", Some(r#"["b","a"]"#)),
            ("set", b"\x91\xc4\x01a", Some(r#"["a"]"#)),
            ("zset", &sorted_set, Some(r#"{"b":1.5,"a":"inf"}"#)),
        ] {
            let content_type = format!("application/vnd.cartwheel.redis-{name}");
            let attributes = Attributes { content_type, metadata: Vec::new() };
            assert_eq!(View::default().value_json(stored, Some(&attributes)).as_deref(), json);
        }
    }
}
