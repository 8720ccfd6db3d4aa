//! Values and keys in JSON.

use std::collections::BTreeMap;

use base64::display::Base64Display;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel::map::{FieldType, JSON_STRING};
use cartwheel::message::client::{Explain, Got, Sibling};
use cartwheel::version::Attributes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

use super::options::{Format, decoded};
use crate::problem::Problem;
use crate::view::View;

/// The deepest JSON that a response embeds. One deeper value would make many parsers refuse the whole response.
const EMBEDDED_DEPTH_MAX: usize = 48;

/// Any JSON, as text: its numbers keep all their digits.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
#[schemars(inline)]
pub struct AnyJson(#[schemars(with = "serde_json::Value")] Box<RawValue>);

#[derive(Deserialize)]
struct InBase64 {
    base64: serde_json::Value,
    #[serde(flatten)]
    others: std::collections::BTreeMap<String, serde::de::IgnoredAny>,
}

/// What a key or a value in a request stands for.
pub enum Given {
    Text(Bytes),
    Binary(Bytes),
    /// The text of any JSON but a string, and an object with the member `base64`.
    Json(Bytes),
}

impl AnyJson {
    /// `None` unless the text is JSON that a response can embed.
    fn parse(text: &str) -> Option<Self> {
        let json = serde_json::from_str(text).ok()?;
        (depth_of(text) <= EMBEDDED_DEPTH_MAX).then_some(Self(json))
    }

    /// The key attributes of a table's stored key.
    pub fn of_key(key: &[u8], view: Option<&View>) -> Option<Self> {
        Self::parse(&view?.key_json(key)?)
    }

    /// The total of a counter, which is decimal text.
    pub fn of_total(total: &[u8]) -> Option<Self> {
        Self::parse(str::from_utf8(total).ok()?)
    }

    /// The stored form of a key. A key in base64 is a stored key already.
    pub fn into_key(self, view: &View) -> Result<Bytes, Problem> {
        match self.given()? {
            Given::Binary(key) => Ok(key),
            Given::Json(_) if !view.is_table() => {
                Err(Problem::bad_request("outside a table, a key is a string, or an object with the field `base64`"))
            }
            Given::Text(key) | Given::Json(key) => Ok(view.stored_key(&key)?),
        }
    }

    /// The stored form of a value, and its media type. A string or base64 is stored as it is, in a table too.
    pub fn into_stored(
        self,
        content_type: Option<String>,
        key: &[u8],
        view: &View,
    ) -> Result<(Bytes, Option<Box<Attributes>>), Problem> {
        let (value, default_type) = match self.given()? {
            Given::Json(json) if view.is_table() => (view.stored_item(Some(key), &json)?.1, Some(crate::body::JSON)),
            Given::Json(json) => (json, Some(crate::body::JSON)),
            Given::Text(text) if !view.is_table() => (text, Some(JSON_STRING)),
            Given::Text(bytes) | Given::Binary(bytes) => (bytes, None),
        };
        let content_type = content_type.or(default_type.map(str::to_owned));
        Ok((value, content_type.map(|content_type| Box::new(Attributes { content_type, metadata: Vec::new() }))))
    }

    fn in_base64(&self) -> Option<InBase64> {
        let text = self.0.get();
        // A struct is also read from an array.
        if text.starts_with('{') { serde_json::from_str(text).ok() } else { None }
    }

    fn is_string(&self) -> bool {
        self.0.get().starts_with('"')
    }

    pub fn given(self) -> Result<Given, Problem> {
        if let Some(InBase64 { base64, others }) = self.in_base64() {
            let (serde_json::Value::String(base64), true) = (base64, others.is_empty()) else {
                let hint = "send other JSON with that member as a string";
                return Err(Problem::bad_request("an object with `base64` has only that string").with_hint(hint));
            };
            return JsonKey::Binary { base64 }.into_bytes().map(Given::Binary);
        }
        if !self.is_string() {
            return Ok(Given::Json(Bytes::copy_from_slice(self.0.get().as_bytes())));
        }
        match serde_json::from_str::<String>(self.0.get()) {
            Ok(text) => Ok(Given::Text(text.into())),
            Err(error) => Err(Problem::bad_request(format!("invalid string: {error}"))),
        }
    }
}

impl Given {
    pub fn into_bytes(self) -> Bytes {
        let (Self::Text(bytes) | Self::Binary(bytes) | Self::Json(bytes)) = self;
        bytes
    }
}

/// The deepest nesting of valid JSON.
fn depth_of(json: &str) -> usize {
    let (mut depth, mut deepest, mut is_in_string) = (0_usize, 0, false);
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

/// The values of a key.
#[derive(Serialize, JsonSchema)]
pub struct Values {
    #[schemars(with = "Vec<JsonValue>")]
    values: Vec<StoredValue>,
    /// The context that covers these values, for the header `Cartwheel-Context`.
    context: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    explain: Option<Box<Explain>>,
}

/// A value that is decoded only when it is serialized, which a long response leaves to the encoder's thread.
struct StoredValue {
    sibling: Sibling,
    view: Option<View>,
}

/// A value, in exactly one of the fields `value`, `json` and `text`.
#[derive(Serialize, JsonSchema)]
struct JsonValue<'a> {
    /// The value in base64; with `format=json`, only a value that is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    value: Option<Base64<'a>>,
    /// With `format=json`, a value that is JSON, the item of a table, or a Redis collection.
    #[serde(skip_serializing_if = "Option::is_none")]
    json: Option<AnyJson>,
    /// With `format=json`, any other value in UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'a str>,
    content_type: &'a str,
    metadata: &'a [(String, String)],
    /// When the value expires, in milliseconds since 1970; absent if it never does.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<u64>,
}

struct Base64<'a>(&'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self.0, &BASE64_STANDARD))
    }
}

impl Serialize for StoredValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Sibling { value, attributes, expires_ms } = &self.sibling;
        let none = Attributes::default();
        let attributes = attributes.as_deref().unwrap_or(&none);
        let (mut json, mut text) = (None, None);
        if let Some(view) = &self.view {
            text = str::from_utf8(value).ok();
            let stored_json = text.filter(|_| attributes.content_type != JSON_STRING);
            json = view.value_json(value, Some(attributes)).as_deref().or(stored_json).and_then(AnyJson::parse);
        }
        let shown = JsonValue {
            value: (json.is_none() && text.is_none()).then_some(Base64(value)),
            text: text.filter(|_| json.is_none()),
            json,
            content_type: &attributes.content_type,
            metadata: &attributes.metadata,
            expires_ms: *expires_ms,
        };
        shown.serialize(serializer)
    }
}

/// The value of a key in a linearizable bucket.
#[derive(Serialize, JsonSchema)]
pub struct VersionedValue {
    #[serde(flatten)]
    #[schemars(with = "JsonValue")]
    value: StoredValue,
    /// The version as decimal text.
    version: String,
}

impl VersionedValue {
    pub fn new(sibling: Sibling, version: u64, view: Option<&View>) -> Self {
        Self { value: StoredValue { sibling, view: view.cloned() }, version: version.to_string() }
    }

    pub fn value_len(&self) -> usize {
        self.value.sibling.value.len()
    }
}

impl Values {
    /// Without a view, all values are in base64.
    pub fn new(siblings: Vec<Sibling>, context: &[u8], explain: Option<Box<Explain>>, view: Option<&View>) -> Self {
        let values = siblings.into_iter().map(|sibling| StoredValue { sibling, view: view.cloned() });
        Self { values: values.collect(), context: BASE64_STANDARD.encode(context), explain }
    }

    /// The bytes of all siblings, before base64.
    pub fn values_len(&self) -> usize {
        self.values.iter().map(|value| value.sibling.value.len()).sum()
    }
}

/// A key with its values.
#[derive(Serialize, JsonSchema)]
pub struct VersionedValues {
    key: JsonKey,
    /// With `format=json`, the key attributes of a table's item.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<AnyJson>,
    #[serde(flatten)]
    values: Values,
    /// In a linearizable bucket, the version as decimal text; "0" without a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl VersionedValues {
    pub fn new(key: &[u8], got: Got, view: Option<&View>) -> Self {
        let version = got.version.map(|version| version.to_string());
        let values = Values::new(got.values, &got.context, None, view);
        Self { key: JsonKey::new(key), attributes: AnyJson::of_key(key, view), values, version }
    }

    pub fn values_len(&self) -> usize {
        self.values.values_len()
    }
}

/// The elements of a set, in byte order.
#[derive(Serialize, JsonSchema)]
pub struct Elements {
    elements: Vec<JsonKey>,
    /// When each element expires, in milliseconds since 1970, or null; absent if no element expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<Vec<Option<u64>>>,
    /// The context that covers these elements: a delete with it removes them.
    context: String,
}

impl Elements {
    pub fn new(elements: &[Sibling], context: &[u8]) -> Self {
        let expiries = elements.iter().map(|element| element.expires_ms);
        Self {
            expires_ms: expiries.clone().any(|expiry| expiry.is_some()).then(|| expiries.collect()),
            elements: elements.iter().map(|element| JsonKey::new(&element.value)).collect(),
            context: BASE64_STANDARD.encode(context),
        }
    }
}

/// The fields of a map.
#[derive(Default, Serialize)]
pub struct Fields {
    values: BTreeMap<String, FieldValue>,
    counters: BTreeMap<String, AnyJson>,
    /// When the fields that expire do so, in milliseconds since 1970.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    expires_ms: BTreeMap<String, u64>,
    context: String,
}

/// The value of a field, in a form that an update takes for the same value.
struct FieldValue {
    bytes: Bytes,
    content_type: String,
    format: Format,
}

impl Serialize for FieldValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.format == Format::Json
            && self.content_type != JSON_STRING
            && let Some(json) = str::from_utf8(&self.bytes).ok().and_then(AnyJson::parse)
            // Without a type, the quotes may be a part of a text.
            && (!json.is_string() || self.content_type == crate::body::JSON)
            && json.in_base64().is_none()
        {
            return json.serialize(serializer);
        }
        JsonKey::new(&self.bytes).serialize(serializer)
    }
}

impl Fields {
    pub fn new(fields: &[Sibling], context: &[u8], format: Format) -> Self {
        let mut map = Self { context: BASE64_STANDARD.encode(context), ..Self::default() };
        for Sibling { value, attributes, expires_ms } in fields {
            let Some((field_type, name)) = attributes.as_deref().and_then(FieldType::of) else {
                continue;
            };
            if field_type == FieldType::Value {
                let content_type = attributes.as_ref().map(|own| own.content_type.clone()).unwrap_or_default();
                map.values.insert(name.to_owned(), FieldValue { bytes: value.clone(), content_type, format });
            } else if let Some(total) = AnyJson::of_total(value) {
                map.counters.insert(name.to_owned(), total);
            }
            if let Some(expires_ms) = expires_ms {
                map.expires_ms.insert(name.to_owned(), *expires_ms);
            }
        }
        map
    }

    pub fn values_len(&self) -> usize {
        self.values.values().map(|value| value.bytes.len()).sum()
    }
}

/// A key, a value or an element of a set: as text, or in base64 if it is not UTF-8.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string, or an object with the field `base64`")]
pub enum JsonKey {
    Text(String),
    Binary { base64: String },
}

impl JsonKey {
    pub fn into_bytes(self) -> Result<Bytes, Problem> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Binary { base64 } => decoded(&BASE64_STANDARD, base64.as_bytes(), "the field `base64`"),
        }
    }

    pub fn new(key: &[u8]) -> Self {
        std::str::from_utf8(key)
            .map_or_else(|_| Self::Binary { base64: BASE64_STANDARD.encode(key) }, |text| Self::Text(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(value: &[u8], view: Option<View>) -> String {
        let sibling = Sibling { value: Bytes::copy_from_slice(value), attributes: None, expires_ms: None };
        serde_json::to_string(&StoredValue { sibling, view })
            .unwrap()
            .replace(r#","content_type":"","metadata":[]"#, "")
    }

    #[test]
    fn a_value_is_json_or_else_text_or_else_base64() {
        let as_json = |value: &[u8]| shown(value, Some(View::default()));
        assert_eq!(as_json(b"[0.10000000000000000000001]"), r#"{"json":[0.10000000000000000000001]}"#);
        assert_eq!(as_json(b"null"), r#"{"json":null}"#);
        assert_eq!(as_json(b"1,\"json\":2"), r#"{"text":"1,\"json\":2"}"#);
        assert_eq!(as_json(b""), r#"{"text":""}"#);
        assert_eq!(as_json(b"\xff"), r#"{"value":"/w=="}"#);
        assert_eq!(shown(b"1", None), r#"{"value":"MQ=="}"#);
    }

    #[test]
    fn json_that_is_too_deep_for_a_client_is_text() {
        let nested = |depth: usize| format!(r#"{}"\"[["{}"#, "[".repeat(depth), "]".repeat(depth));
        assert!(shown(nested(EMBEDDED_DEPTH_MAX).as_bytes(), Some(View::default())).starts_with(r#"{"json""#));
        assert!(shown(nested(EMBEDDED_DEPTH_MAX + 1).as_bytes(), Some(View::default())).starts_with(r#"{"text""#));
    }

    #[test]
    fn a_field_that_is_read_as_json_is_set_to_the_same_bytes() {
        for value in [&b"x"[..], b"12", br#""x""#, br#"["AA=="]"#, br#"{"base64":"AA=="}"#, br#"{"a": 1}"#, b"\xff"] {
            let read = serde_json::to_string(&FieldValue {
                bytes: Bytes::from_static(value),
                content_type: String::new(),
                format: Format::Json,
            })
            .unwrap();
            assert_eq!(serde_json::from_str::<AnyJson>(&read).unwrap().given().unwrap().into_bytes(), value);
        }
    }
}
