//! The objects of JSON that is not in lines: an array, indented objects, or the output of the AWS command line.

use std::fmt;
use std::io::{self, Read};

use cartwheel_items::TYPE_NAMES;
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::conversion::Output;
use crate::output;

/// What a file has one or more of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Document {
    Array,
    /// An object that may span several lines, as `jq` prints it.
    Object,
    /// The output of `aws dynamodb scan` or `query`.
    Page,
}

impl Document {
    /// Tells by the start of a file that begins with a bracket or a brace; `None` for JSON lines.
    pub fn of(head: &[u8]) -> Option<Self> {
        let compact = String::from_utf8_lossy(head).replace(char::is_whitespace, "");
        if compact.starts_with('[') {
            return Some(Self::Array);
        }
        // A plain object may begin with a member `Items` too, but has no type tags in it.
        let is_of_a_page = |items: &str| match Vec::from_iter(items.splitn(5, '"'))[..] {
            ["{", _, ":{", tag, _] => TYPE_NAMES.contains(&tag),
            _ => items.starts_with(']') && compact.contains(r#""ScannedCount":"#),
        };
        if let Some((before, items)) = compact.split_once(r#""Items":["#)
            && (before == "{" || before.starts_with(r#"{"Count":"#) || before.starts_with(r#"{"ConsumedCapacity":"#))
            && is_of_a_page(items)
        {
            return Some(Self::Page);
        }
        spans_lines(head).then_some(Self::Object)
    }

    pub fn convert(self, text: impl Read, output: &mut Output) -> io::Result<()> {
        let (mut json, mut has_more) = (serde_json::Deserializer::from_reader(text), false);
        while let Err(rest) = json.end() {
            if rest.is_io() {
                return Err(rest.into());
            }
            match self {
                Self::Array => Elements(output).deserialize(&mut json)?,
                Self::Object => output.line(one_line(&Box::<RawValue>::deserialize(&mut json)?))?,
                Self::Page => has_more = json.deserialize_map(Page(output))?,
            }
        }
        if has_more {
            output::note("a file ends with the token of a further page: check that you import that page too");
        }
        Ok(())
    }
}

/// Whether the first line of a text is the unfinished start of a JSON value.
pub fn spans_lines(head: &[u8]) -> bool {
    let first = head.trim_ascii_start().split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
    first.ends_with(b"\n") && serde_json::from_slice::<IgnoredAny>(first).is_err_and(|error| error.is_eof())
}

/// JSON has line breaks only between its tokens.
pub fn one_line(json: &RawValue) -> Vec<u8> {
    String::from_iter(json.get().split(['\n', '\r']).map(str::trim_ascii)).into()
}

struct Elements<'a>(&'a mut Output);

impl<'de> DeserializeSeed<'de> for Elements<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Elements<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an array of objects")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<Box<RawValue>>()? {
            self.0.line(one_line(&element)).map_err(de::Error::custom)?;
        }
        Ok(())
    }
}

struct Page<'a>(&'a mut Output);

impl<'de> Visitor<'de> for Page<'_> {
    /// Whether a further page follows.
    type Value = bool;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the output of `aws dynamodb scan`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut has_more = false;
        while let Some(name) = members.next_key::<String>()? {
            match name.as_str() {
                "Items" => members.next_value_seed(Elements(self.0))?,
                "NextToken" | "LastEvaluatedKey" => has_more |= members.next_value::<Option<IgnoredAny>>()?.is_some(),
                "Count" | "ScannedCount" | "ConsumedCapacity" | "ResponseMetadata" => {
                    members.next_value::<IgnoredAny>()?;
                }
                _ => return Err(de::Error::custom(format!("a page of `aws dynamodb scan` has no member {name:.40?}"))),
            }
        }
        Ok(has_more)
    }
}
