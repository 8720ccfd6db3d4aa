//! Values and keys in JSON.

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel::message::client::{Explain, Sibling};
use schemars::JsonSchema;
use serde::Serialize;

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
    value: String,
    content_type: String,
    metadata: Vec<(String, String)>,
}

impl Values {
    pub fn new(siblings: Vec<Sibling>, context: &[u8], explain: Option<Box<Explain>>) -> Self {
        let value = |Sibling { value, attributes }| {
            let attributes: Box<cartwheel::version::Attributes> =
                Option::unwrap_or_default(attributes);
            JsonValue {
                value: BASE64_STANDARD.encode(value),
                content_type: attributes.content_type,
                metadata: attributes.metadata,
            }
        };
        Self {
            values: siblings.into_iter().map(value).collect(),
            context: BASE64_STANDARD.encode(context),
            explain,
        }
    }
}

/// A key as text, or in base64 if it is not UTF-8.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub enum JsonKey {
    Text(String),
    Binary { base64: String },
}

impl JsonKey {
    pub fn new(key: &[u8]) -> Self {
        std::str::from_utf8(key).map_or_else(
            |_| Self::Binary {
                base64: BASE64_STANDARD.encode(key),
            },
            |text| Self::Text(text.to_owned()),
        )
    }
}
