//! Keys, contexts, cursors and values as text on the command line.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::str::FromStr;

use base64::DecodeError;
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel_client::Context;
use serde::{Serialize, Serializer};

/// A context from the command line, in base64.
#[derive(Clone, Debug, Default)]
pub struct ContextToken(pub Context);

#[derive(Debug, thiserror::Error)]
#[error(
    "not a context. A context (vector clock) covers the values of a key that a read or write has returned, and a \
     write with it replaces them: copy it whole from `cartwheel get BUCKET KEY -o json`"
)]
pub struct BadToken;

impl FromStr for ContextToken {
    type Err = BadToken;

    fn from_str(text: &str) -> Result<Self, BadToken> {
        let bytes = from_base64(text).map_err(|_| BadToken)?;
        Ok(Self(Context::from_bytes(bytes)))
    }
}

/// A context as text that `--context` accepts.
pub fn token(context: &Context) -> String {
    BASE64_STANDARD.encode(context.as_bytes())
}

/// The bytes of an argument, unchanged.
pub fn word(word: OsString) -> Bytes {
    word.into_vec().into()
}

pub fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

#[derive(Debug, thiserror::Error)]
#[error("not a cursor as `list` prints it: {0}")]
pub struct BadCursorToken(#[from] DecodeError);

pub fn cursor(text: &str) -> Result<Bytes, BadCursorToken> {
    Ok(from_base64(text)?)
}

pub fn from_base64(text: &str) -> Result<Bytes, DecodeError> {
    Ok(BASE64_STANDARD.decode(text.trim())?.into())
}

/// A key in JSON: a string if the key is text, otherwise an object with the key in base64.
pub struct JsonKey<'a>(pub &'a [u8]);

impl Serialize for JsonKey<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(self.0) {
            Ok(text) => out.serialize_str(text),
            Err(_) => serde_json::json!({ "base64": base64(self.0) }).serialize(out),
        }
    }
}

/// The context of a reply, and in a linearizable bucket its version.
#[derive(Serialize)]
pub struct Tokens {
    context: String,
    /// As text, since many JSON parsers round numbers above 2^53.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

impl Tokens {
    pub fn new(context: &Context, version: Option<u64>) -> Self {
        Self { context: token(context), version: version.map(|version| version.to_string()) }
    }

    pub fn as_text(&self) -> String {
        let version = self.version.as_ref().map(|version| format!("\nversion {version}"));
        format!("context {}{}", self.context, version.unwrap_or_default())
    }
}
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_context_is_parsed_to_the_same_context() {
        let context = Context::from_bytes(vec![1, 0xff, 0, 62, 63]);
        let parsed: ContextToken = token(&context).parse().unwrap();
        assert_eq!(parsed.0, context);
        let bad = "abc".parse::<ContextToken>().unwrap_err().to_string();
        assert!(bad.contains("`cartwheel get BUCKET KEY -o json`"), "{bad}");
        let bad = cursor("abc").unwrap_err().to_string();
        assert!(bad.starts_with("not a cursor as `list` prints it"), "{bad}");
    }

    #[test]
    fn a_key_in_json_is_text_where_it_can_be() {
        let keys = [JsonKey("größe".as_bytes()), JsonKey(&[0xff])];
        let json = serde_json::to_string(&keys).unwrap();
        assert_eq!(json, r#"["größe",{"base64":"/w=="}]"#);
    }
}
