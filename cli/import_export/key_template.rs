//! The template of `import --key`, which makes the key of an object from its members.

use std::fmt;
use std::str::FromStr;

use cartwheel_items::Members;
use serde_json::value::RawValue;

use super::json_lines::BadLine;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyTemplate {
    /// Each name in braces, with the text before it.
    parts: Vec<(String, String)>,
    end: String,
}

impl FromStr for KeyTemplate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "it needs the names of columns or members in braces, as in '{customer}/{id}'";
        let mut pieces = Vec::from_iter(text.split('}'));
        let end = pieces.pop().filter(|end| !end.contains('{') && !pieces.is_empty()).ok_or(EXPECTED)?;
        let mut parts = Vec::new();
        for piece in pieces {
            let (before, name) = piece.split_once('{').ok_or(EXPECTED)?;
            if name.is_empty() || name.contains('{') {
                return Err(EXPECTED);
            }
            parts.push((before.to_owned(), name.to_owned()));
        }
        Ok(Self { parts, end: end.to_owned() })
    }
}

impl fmt::Display for KeyTemplate {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (before, name) in &self.parts {
            write!(out, "{before}{{{name}}}")?;
        }
        out.write_str(&self.end)
    }
}

impl KeyTemplate {
    pub fn names(&self) -> Vec<String> {
        self.parts.iter().map(|(_, name)| name.clone()).collect()
    }

    /// A number stands in a key as the object spells it, but `1.0` as `1`: pandas writes whole numbers in both ways.
    pub fn key_of(&self, object: &[u8]) -> Result<Vec<u8>, BadLine> {
        let Members::<&RawValue>(members) = serde_json::from_slice(object).map_err(BadLine::NoPlainObject)?;
        let mut key = String::new();
        for (before, name) in &self.parts {
            let json = members.get(name).ok_or_else(|| BadLine::NoMember { name: name.clone() })?.get();
            let is_number = json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
            let whole = json.split_once('.').filter(|(_, fraction)| fraction.bytes().all(|digit| digit == b'0'));
            let text = if is_number {
                whole.map_or(json, |(whole, _)| whole).to_owned()
            } else {
                serde_json::from_str(json).unwrap_or_default()
            };
            if text.is_empty() {
                return Err(BadLine::NoKeyPart { name: name.clone() });
            }
            key += before;
            key += &text;
        }
        Ok((key + &self.end).into())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_whole_number_gives_one_key_with_and_without_a_point() {
        let template: KeyTemplate = "{a}/{b}/{c}".parse().unwrap();
        assert_eq!(template.key_of(br#"{"a":10.0,"b":1.50,"c":"2.0"}"#).unwrap(), b"10/1.50/2.0");
    }

    proptest! {
        #[test]
        fn a_template_is_refused_or_prints_as_it_was_written(text in "[{}aé/]{0,8}") {
            if let Ok(template) = text.parse::<KeyTemplate>() {
                assert_eq!(template.to_string(), text);
                assert!(!template.names().is_empty());
            }
        }
    }

    #[test]
    fn a_key_has_strings_and_numbers_as_they_are_written() {
        let template: KeyTemplate = "c/{customer}/{id}.json".parse().unwrap();
        let key = |object: &str| template.key_of(object.as_bytes()).map_err(|error| error.to_string());
        assert_eq!(
            key(r#"{"id":12345678901234567890.10,"customer":"0\u00e97"}"#).unwrap(),
            "c/0é7/12345678901234567890.10.json".as_bytes()
        );
        for id in [r#""""#, "null", "true", "[1]", r#"{"S":"1"}"#] {
            assert!(key(&format!(r#"{{"customer":"a","id":{id}}}"#)).unwrap_err().contains("neither"), "{id}");
        }
        assert!(key(r#"{"customer":"a"}"#).unwrap_err().contains("no member \"id\""));
    }
}
