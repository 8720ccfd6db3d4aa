//! The keys and values of a bucket as commands take and show them: key attributes and plain JSON for a table, JSON for a
//! Redis collection, and names for the fields of a map.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bytes::Bytes;
use cartwheel::bucket::{Bucket as Policy, ValueType};
use cartwheel_client::{Client, FieldType, Object, Value};
use cartwheel_http::View;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::readable;
use crate::tokens::{self, JsonKey, Tokens};

/// The default is the view of a plain bucket.
#[derive(Clone, Default)]
pub struct BucketView {
    view: View,
    pub value_type: ValueType,
    pub is_redis: bool,
}

/// The views of all buckets.
pub struct BucketViews(BTreeMap<String, BucketView>);

impl BucketViews {
    pub async fn fetch(client: &Client) -> Result<Self, Failure> {
        let policies = client.buckets().await?;
        Ok(Self(policies.iter().map(|policy| (policy.name.clone(), BucketView::of(policy))).collect()))
    }

    /// An unknown bucket counts as plain: the node that gets the request asks its peers, and reports the error.
    pub fn of(&self, bucket: &str) -> BucketView {
        self.0.get(bucket).cloned().unwrap_or_default()
    }
}

/// A key with its values in base64, in JSON.
#[derive(Serialize)]
pub struct JsonEntry<'a> {
    key: JsonKey<'a>,
    values: Vec<String>,
    #[serde(flatten)]
    decoded: Decoded,
    #[serde(flatten)]
    tokens: Tokens,
}

/// The fields that `-o json` adds for a table, a Redis collection or a map.
#[derive(Serialize)]
pub struct Decoded {
    /// The key attributes of an item.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<Box<RawValue>>,
    /// An item or a collection as plain JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    json: Option<Box<RawValue>>,
    /// The type and the name of each value of a map.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<(&'static str, String)>,
}

impl BucketView {
    pub fn of(policy: &Policy) -> Self {
        Self { view: View::of(policy), value_type: policy.value_type, is_redis: policy.redis_database.is_some() }
    }

    pub async fn fetch(client: &Client, bucket: &str) -> Result<Self, Failure> {
        Ok(BucketViews::fetch(client).await?.of(bucket))
    }

    pub fn is_table(&self) -> bool {
        self.view.is_table()
    }

    /// The stored key of an argument.
    pub fn key(&self, word: &OsString) -> Result<Bytes, UsageError> {
        Ok(self.view.stored_key(&tokens::word(word.clone()))?)
    }

    pub fn partition_key(&self, word: &OsString) -> Result<Bytes, UsageError> {
        Ok(self.view.stored_partition_key(&tokens::word(word.clone()))?)
    }

    /// A bound or a prefix of the sort keys of a partition key; empty if there is none.
    pub fn sort_key(&self, partition_key: &OsString, word: &Option<OsString>) -> Result<Bytes, UsageError> {
        let view = self.view.beside(partition_key.as_encoded_bytes());
        Ok(view.stored_sort_key(&tokens::word(word.clone().unwrap_or_default()))?)
    }

    /// A prefix of whole keys. In a table, `ada/` stands for the keys of that partition key.
    pub fn prefix(&self, word: &Option<OsString>) -> Result<Bytes, UsageError> {
        Ok(self.view.stored_prefix(&tokens::word(word.clone().unwrap_or_default()))?)
    }

    /// The stored key and value of a put. The item of a table may be plain JSON.
    pub fn key_and_value(&self, key: &OsString, value: Bytes) -> Result<(Bytes, Bytes), UsageError> {
        let key = self.key(key)?;
        if self.is_table() { Ok(self.view.stored_item(Some(&key), &value)?) } else { Ok((key, value)) }
    }

    /// The stored key and value of a table's item with its key attributes; `None` unless `word` is an item with other
    /// attributes too, or if the bucket is no table.
    pub fn whole_item(&self, word: &OsString) -> Option<(Bytes, Bytes)> {
        let word = tokens::word(word.clone());
        let item = self.view.stored_item(None, &word).ok().filter(|_| self.is_table())?;
        let only_key = self.view.stored_item(Some(&item.0), b"{}").ok()?;
        (item != only_key).then_some(item)
    }

    pub fn key_text(&self, stored: &[u8]) -> String {
        self.view.key_json(stored).unwrap_or_else(|| readable(stored))
    }

    /// An item or a Redis collection as plain JSON; `None` for any other value.
    pub fn json(&self, value: &Value) -> Option<String> {
        self.view.value_json(&value.bytes, Some(&value.attributes))
    }

    /// The type and the name of a value, if it is a field of a map.
    pub fn field<'v>(&self, value: &'v Value) -> Option<(FieldType, &'v str)> {
        FieldType::of(&value.attributes).filter(|_| self.value_type == ValueType::Map)
    }

    /// A value on one line; a field of a map is `NAME=VALUE`.
    pub fn value_text(&self, value: &Value) -> String {
        match self.field(value) {
            Some((_, name)) => format!("{}={}", readable(name.as_bytes()), readable(&value.bytes)),
            None => self.json(value).unwrap_or_else(|| readable(&value.bytes)),
        }
    }

    /// A key and its values, separated by tabs.
    pub fn line(&self, key: &[u8], values: &[Value]) -> String {
        let mut line = self.key_text(key);
        for value in values {
            line.push('\t');
            line += &self.value_text(value);
        }
        line
    }

    pub fn decoded(&self, key: &[u8], values: &[Value]) -> Decoded {
        let raw = |json: Option<String>| RawValue::from_string(json?).ok();
        let fields = values.iter().filter_map(|value| self.field(value));
        Decoded {
            attributes: raw(self.view.key_json(key)),
            json: raw(values.first().and_then(|value| self.json(value))),
            fields: fields.map(|(field_type, name)| (field_type.name(), name.to_owned())).collect(),
        }
    }

    pub fn entry<'a>(&self, key: &'a [u8], object: &Object) -> JsonEntry<'a> {
        JsonEntry {
            key: JsonKey(key),
            values: object.values.iter().map(|value| tokens::base64(&value.bytes)).collect(),
            decoded: self.decoded(key, &object.values),
            tokens: Tokens::new(&object.context, object.version),
        }
    }

    /// The failure of a command that has not found a key.
    pub fn not_found(&self, bucket: &str, key: &[u8], format: Option<crate::output::Format>) -> Failure {
        Failure::not_found(bucket.to_owned(), self.key_text(key), format)
    }
}

impl Decoded {
    pub fn is_empty(&self) -> bool {
        self.attributes.is_none() && self.json.is_none() && self.fields.is_empty()
    }
}
