//! JSON lines: one value per line, as text if it is UTF-8, else as base64.
//!
//! ```text
//!   {"key":"cart:1001","value":"two apples"}
//!   {"key_base64":"/w==","value_base64":"AAEC","content_type":"image/png","metadata":[["by","ann"]]}
//! ```
//!
//! A key with siblings has consecutive lines, one per sibling. In the `DIR.rest.jsonl` file of a tree export, a line
//! without a value holds the attributes of a file.

use super::ItemValue;
use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::version::Attributes;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// Maximum line length: the longest value with every byte escaped as six characters, plus 1 MiB for the key and the
/// attributes.
pub const LINE_LEN_MAX: usize = 6 * VALUE_LEN_CEILING as usize + 1024 * 1024;

pub const HELP: &str = r#"A JSON line is one value with its key, each as text or, if it is not text, as base64:
  {"key":"cart:1001","value":"two apples"}
  {"key_base64":"/w==","value_base64":"AAEC","content_type":"image/png","metadata":[["by","ann"]]}
  {"key":"session:7","value":"ann","expires_ms":1798761600000}
expires_ms is in milliseconds since 1970, or 0 for never; without it, the bucket's time to live applies.
Consecutive lines of one key are its siblings. If the key occurs again later in an import, the later
lines replace the earlier ones.

For a DynamoDB table, a line is an item as AWS exports it, such as {"Item":{"id":{"S":"7"}}}."#;

/// An earlier expiry, in March 1973, is a number of seconds.
const EXPIRES_MS_MIN: u64 = 100_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: Vec<u8>,
    pub value: ItemValue,
}

/// The attributes of a value that is stored as a file in a directory tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileNote {
    pub key: Vec<u8>,
    /// The value without its bytes.
    pub value: ItemValue,
}

/// A line that is not an entry.
#[derive(Debug, thiserror::Error)]
pub enum BadLine {
    #[error("not an item of this table: {0}")]
    NoItem(String),
    #[error("not an object of key or key_base64, value or value_base64, content_type, metadata, expires_ms: {}", reason(.0))]
    Json(#[from] serde_json::Error),
    #[error("not an object in braces, as in {{\"key\":\"cart:1001\",\"value\":\"two apples\"}}")]
    NoObject,
    #[error("{field} is missing: give {field} as text, or {field}_base64")]
    Missing { field: &'static str },
    #[error("{field} and {field}_base64 are given: give one of them")]
    Twice { field: &'static str },
    #[error("{field}_base64 is not base64: {cause}")]
    Base64 { field: &'static str, cause: base64::DecodeError },
    #[error("longer than {LINE_LEN_MAX} bytes")]
    TooLong,
    #[error("{}", crate::files::NOT_TEXT)]
    NotText,
    #[error("expires_ms is {0}, which looks like seconds: give milliseconds since 1970, or 0 for never")]
    Seconds(u64),
    #[error("not a line of an export: say which members make the key of a plain object, as in --key '{{id}}'")]
    NoTemplate,
    #[error("not a JSON object: {}", reason(.0))]
    NoPlainObject(serde_json::Error),
    #[error("the object has no member {name:?} for its key: check --key")]
    NoMember { name: String },
    #[error("{name:?} makes no key, since it is empty or neither a string nor a number; DynamoDB JSON needs a table")]
    NoKeyPart { name: String },
    #[error("an earlier one has the same key: remove one of them, or choose a key that tells them apart")]
    Duplicate,
}

impl BadLine {
    /// Whether all further lines are likely to have this fault, if the first one has it.
    pub fn is_of_the_whole_file(&self) -> bool {
        matches!(self, Self::NoTemplate | Self::NoMember { .. } | Self::Seconds(_))
    }
}

/// The members by which a line of an export differs from a plain object.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Marks {
    key: Option<IgnoredAny>,
    key_base64: Option<IgnoredAny>,
    value: Option<IgnoredAny>,
    value_base64: Option<IgnoredAny>,
}

impl Marks {
    fn are_of_an_export(&self) -> bool {
        self.key.or(self.key_base64).is_some() && self.value.or(self.value_base64).is_some()
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Line {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    content_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    metadata: Vec<(String, String)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_ms: Option<u64>,
}

impl Entry {
    pub fn from_line(line: &[u8]) -> Result<Self, BadLine> {
        let mut line = match Line::parse(line) {
            Err(BadLine::Json(_)) if serde_json::from_slice::<Marks>(line).is_ok_and(|own| !own.are_of_an_export()) => {
                return Err(BadLine::NoTemplate);
            }
            parsed => parsed?,
        };
        if let Some(expires_ms @ 1..EXPIRES_MS_MIN) = line.expires_ms {
            return Err(BadLine::Seconds(expires_ms));
        }
        let key = bytes("key", line.key.take(), line.key_base64.take())?;
        let value = bytes("value", line.value.take(), line.value_base64.take())?;
        Ok(Self { key, value: line.into_value(value) })
    }

    /// The entry as a line, with its newline.
    pub fn to_line(&self) -> Result<Vec<u8>, serde_json::Error> {
        let (value, value_base64) = text(&self.value.bytes);
        Line { value, value_base64, ..Line::about(&self.key, &self.value) }.to_bytes()
    }
}

impl FileNote {
    /// Parses a line that has no value; returns `None` for any other line.
    pub fn from_line(line: &[u8]) -> Option<Self> {
        let mut line = Line::parse(line).ok()?;
        if line.value.is_some() || line.value_base64.is_some() {
            return None;
        }
        Some(Self {
            key: bytes("key", line.key.take(), line.key_base64.take()).ok()?,
            value: line.into_value(Vec::new()),
        })
    }

    /// The note as a line, with its newline.
    pub fn to_line(&self) -> Result<Vec<u8>, serde_json::Error> {
        Line::about(&self.key, &self.value).to_bytes()
    }
}

impl Line {
    fn parse(line: &[u8]) -> Result<Self, BadLine> {
        // Require a JSON object: serde would also accept an array of the fields' values.
        if line.trim_ascii_start().starts_with(b"{") {
            Ok(serde_json::from_slice(line)?)
        } else {
            Err(BadLine::NoObject)
        }
    }

    fn about(key: &[u8], value: &ItemValue) -> Self {
        let (key, key_base64) = text(key);
        let ItemValue { bytes: _, attributes: Attributes { content_type, metadata }, expires_ms } = value.clone();
        Self { key, key_base64, content_type, metadata, expires_ms, ..Self::default() }
    }

    fn into_value(self, bytes: Vec<u8>) -> ItemValue {
        let attributes = Attributes { content_type: self.content_type, metadata: self.metadata };
        ItemValue { bytes: bytes.into(), attributes, expires_ms: self.expires_ms }
    }

    fn to_bytes(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        Ok(line)
    }
}

fn bytes(field: &'static str, text: Option<String>, base64: Option<String>) -> Result<Vec<u8>, BadLine> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(base64)) => {
            let decoded = BASE64_STANDARD.decode(base64);
            decoded.map_err(|cause| BadLine::Base64 { field, cause })
        }
        (None, None) => Err(BadLine::Missing { field }),
        (Some(_), Some(_)) => Err(BadLine::Twice { field }),
    }
}

/// The error text without the line number, which is always 1; the caller adds the line number in the file.
fn reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let line = format!(" at line {} column ", error.line());
    text.replace(&line, " at column ")
}

/// The fields `(text, base64)`, of which one is set: the text if the bytes are UTF-8.
fn text(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text.to_owned()), None),
        Err(_) => (None, Some(BASE64_STANDARD.encode(bytes))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(key: &[u8], value: &[u8], content_type: &str) -> Entry {
        let line = Line { content_type: content_type.to_owned(), ..Line::default() };
        Entry { key: key.to_vec(), value: line.into_value(value.to_vec()) }
    }

    fn binary_or_text() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![any::<Vec<u8>>(), "(?s).*".prop_map(String::into_bytes)]
    }

    prop_compose! {
        /// Names every field, so that a new attribute must join the round trip.
        fn entries()(key in binary_or_text(), bytes in binary_or_text(), content_type in ".*",
            metadata in prop::collection::vec(("[ab]", "(?s).*"), 0..4), expires_ms in prop::option::of(prop_oneof![Just(0), EXPIRES_MS_MIN..])) -> Entry {
            Entry { key, value: ItemValue { bytes: bytes.into(), attributes: Attributes { content_type, metadata }, expires_ms } }
        }
    }

    proptest! {
        #[test]
        fn an_entry_is_parsed_from_its_own_line(entry in entries()) {
            let line = entry.to_line().unwrap();
            assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
            assert_eq!(Entry::from_line(&line).unwrap(), entry);
            assert_eq!(FileNote::from_line(&line), None);
        }

        #[test]
        fn a_line_without_a_value_holds_the_attributes_of_a_file(Entry { key, mut value } in entries()) {
            value.bytes.clear();
            let note = FileNote { key, value };
            let line = note.to_line().unwrap();
            assert_eq!(FileNote::from_line(&line), Some(note));
            std::assert_matches!(Entry::from_line(&line), Err(BadLine::Missing { field: "value" }));
        }
    }

    #[test]
    fn text_is_written_as_text() {
        let line = entry(b"cart:1001", b"two apples", "").to_line().unwrap();
        assert_eq!(line, b"{\"key\":\"cart:1001\",\"value\":\"two apples\"}\n");
    }

    #[test]
    fn the_example_lines_of_the_help_are_valid() {
        let lines = HELP.lines().filter(|line| line.starts_with("  "));
        let entries: Vec<Entry> = lines.map(|line| Entry::from_line(line.as_bytes()).unwrap()).collect();
        assert_eq!(entries[0], entry(b"cart:1001", b"two apples", ""));
        let mut image = entry(&[0xff], &[0, 1, 2], "image/png");
        image.value.attributes.metadata.push(("by".to_owned(), "ann".to_owned()));
        assert_eq!(entries[1], image);
        assert_eq!(entries[2].value.expires_ms, Some(1_798_761_600_000));
    }

    #[test]
    fn the_error_of_a_bad_line_names_the_problem() {
        let cases = [
            ("{\"key\":\"a\"}", "value is missing: give value as text, or value_base64"),
            ("{\"value\":\"a\"}", "key is missing"),
            (
                "{\"key\":\"a\",\"value\":7}",
                "not an object of key or key_base64, value or value_base64, content_type, metadata, expires_ms: \
                 invalid type: integer `7`, expected a string at column 20",
            ),
            ("{\"key\":\"a\",\"key_base64\":\"YQ==\",\"value\":\"\"}", "key and key_base64 are given"),
            ("{\"key\":\"a\",\"value_base64\":\"*\"}", "value_base64 is not base64"),
            ("{\"key\":\"a\",\"vaule\":\"b\"}", "not a line of an export"),
            ("{\"key\":\"a\",\"value\":\"b\",\"expires\":1}", "not an object of key"),
            (
                "{\"key\":\"a\",\"value\":\"b\",\"expires_ms\":2208988800}",
                "expires_ms is 2208988800, which looks like seconds",
            ),
            ("{\"key\":\"a\"", "not an object of key"),
            ("[]", "not an object in braces"),
            ("", "not an object in braces"),
        ];
        for (line, start) in cases {
            let error = Entry::from_line(line.as_bytes()).unwrap_err().to_string();
            assert!(error.starts_with(start), "{line}: {error}");
        }
    }
}
