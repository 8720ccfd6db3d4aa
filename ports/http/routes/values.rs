//! Values and keys in JSON.

use base64::display::Base64Display;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel::message::client::{Explain, Got, Sibling};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};

use super::options::decoded;
use crate::problem::Problem;

/// The values of a key.
#[derive(Serialize, JsonSchema)]
pub struct Values {
    values: Vec<JsonValue>,
    /// The context that covers these values, for the header `Cartwheel-Context`.
    context: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    explain: Option<Box<Explain>>,
}

#[derive(Serialize, JsonSchema)]
struct JsonValue {
    /// The value in base64.
    #[serde(serialize_with = "in_base64")]
    #[schemars(with = "String")]
    value: Bytes,
    content_type: String,
    metadata: Vec<(String, String)>,
    /// When the value expires, in milliseconds since 1970; absent if it never does.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<u64>,
}

fn in_base64<S: Serializer>(value: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&Base64Display::new(value, &BASE64_STANDARD))
}

impl Values {
    pub fn new(siblings: Vec<Sibling>, context: &[u8], explain: Option<Box<Explain>>) -> Self {
        let value = |Sibling { value, attributes, expires_ms }| {
            let attributes: Box<cartwheel::version::Attributes> = Option::unwrap_or_default(attributes);
            JsonValue { value, content_type: attributes.content_type, metadata: attributes.metadata, expires_ms }
        };
        Self { values: siblings.into_iter().map(value).collect(), context: BASE64_STANDARD.encode(context), explain }
    }

    /// The bytes of all siblings, before base64.
    pub fn values_len(&self) -> usize {
        self.values.iter().map(|sibling| sibling.value.len()).sum()
    }
}

/// A key with its values.
#[derive(Serialize, JsonSchema)]
pub struct VersionedValues {
    key: JsonKey,
    #[serde(flatten)]
    values: Values,
    /// In a linearizable bucket, the version as decimal text; "0" without a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl VersionedValues {
    pub fn new(key: &[u8], got: Got) -> Self {
        let version = got.version.map(|version| version.to_string());
        Self { key: JsonKey::new(key), values: Values::new(got.values, &got.context, None), version }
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
