//! The size and the key attributes of a stored item, at a tenth of the cost of decoding it.
//!
//! A stored item is nearly always the very JSON that a reply has, so a read that needs none of its other attributes
//! copies the bytes. This scanner accepts only that form; the decoder takes all others, such as an imported item with
//! spaces, or a number with an exponent. An item was validated when it was written.

use memchr::memchr2;

use crate::encoding::{Wording, decode_item, read_value};
use crate::invalid::Invalid;
use crate::json::Document;
use crate::number::Number;
use crate::value::{Item, MAX_LEVELS, item_size};

#[derive(Debug, PartialEq, Eq)]
pub struct Outline {
    /// The [`item_size`] of the whole item.
    pub size: usize,
    /// The attributes that were asked for.
    pub attributes: Item,
    /// Whether a reply can have the stored bytes as they are.
    pub is_verbatim: bool,
}

impl Outline {
    /// Fails as [`decode_item`] does.
    pub fn of(stored: &[u8], is_wanted: impl Fn(&str) -> bool) -> Result<Self, Invalid> {
        if let Some(outline) = Self::scan(stored, &is_wanted) {
            return Ok(outline);
        }
        let mut attributes = decode_item(stored)?;
        let size = item_size(&attributes);
        attributes.retain(|name, _| is_wanted(name));
        Ok(Self { size, attributes, is_verbatim: false })
    }

    fn scan(stored: &[u8], is_wanted: impl Fn(&str) -> bool) -> Option<Self> {
        let (mut scanner, mut attributes) = (Scanner(stored), Item::new());
        let (size, _) = scanner.map(1, |name, json| {
            let name = str::from_utf8(name).ok()?;
            if is_wanted(name) {
                let value = read_value(Document::parse(json).ok()?.root(), Wording::Current).ok()?;
                attributes.insert(name.to_owned(), value);
            }
            Some(())
        })?;
        scanner.0.is_empty().then_some(Self { size, attributes, is_verbatim: true })
    }
}

/// The bytes that are left. Each method takes one part, and returns its size as DynamoDB counts it.
struct Scanner<'a>(&'a [u8]);

impl<'a> Scanner<'a> {
    /// Also returns the number of attributes, each of which `visit` gets with its JSON.
    fn map(&mut self, level: usize, mut visit: impl FnMut(&[u8], &[u8]) -> Option<()>) -> Option<(usize, usize)> {
        let mut last: &[u8] = &[];
        self.sequence(b'{', b'}', |own| {
            let name = own.plain_text()?;
            // Ascending names are distinct.
            if name <= last {
                return None;
            }
            last = name;
            own.take(b':')?;
            let before = own.0;
            let size = own.value(level)?;
            visit(name, &before[..before.len() - own.0.len()])?;
            Some(name.len() + size)
        })
    }

    fn value(&mut self, level: usize) -> Option<usize> {
        if level > MAX_LEVELS {
            return None;
        }
        self.take(b'{')?;
        let tag = self.plain_text()?;
        self.take(b':')?;
        let size = match tag {
            b"S" => self.text()?,
            b"N" => self.number()?,
            b"B" => self.binary()?,
            b"BOOL" | b"NULL" => self.boolean()?,
            b"SS" => self.sequence(b'[', b']', Self::text)?.0,
            b"NS" => self.sequence(b'[', b']', Self::number)?.0,
            b"BS" => self.sequence(b'[', b']', Self::binary)?.0,
            b"L" => with_overhead(self.sequence(b'[', b']', |own| own.value(level + 1))?),
            b"M" => with_overhead(self.map(level + 1, ignore)?),
            _ => return None,
        };
        self.take(b'}')?;
        Some(size)
    }

    /// The sum of the sizes of some parts between two brackets, and their number.
    fn sequence(
        &mut self,
        opening: u8,
        closing: u8,
        mut part: impl FnMut(&mut Self) -> Option<usize>,
    ) -> Option<(usize, usize)> {
        self.take(opening)?;
        let (mut size, mut count) = (0, 0);
        while self.take(closing).is_none() {
            if count > 0 {
                self.take(b',')?;
            }
            size += part(self)?;
            count += 1;
        }
        Some((size, count))
    }

    fn text(&mut self) -> Option<usize> {
        self.take(b'"')?;
        let mut size = 0;
        loop {
            let at = memchr2(b'"', b'\\', self.0)?;
            size += at;
            self.0 = match &self.0[at..] {
                [b'"', rest @ ..] => {
                    self.0 = rest;
                    return Some(size);
                }
                // The escape of a control character. Any other code point may take several bytes.
                [_, b'u', b'0', b'0', b'0' | b'1', _, rest @ ..] => rest,
                [_, b'"' | b'\\' | b'b' | b'f' | b'n' | b'r' | b't', rest @ ..] => rest,
                _ => return None,
            };
            size += 1;
        }
    }

    /// A short text without an escape.
    fn plain_text(&mut self) -> Option<&'a [u8]> {
        self.take(b'"')?;
        let text;
        (text, self.0) = self.0.split_at(self.0.iter().position(|byte| matches!(byte, b'"' | b'\\'))?);
        self.take(b'"')?;
        Some(text)
    }

    fn number(&mut self) -> Option<usize> {
        let text = self.plain_text()?;
        let unsigned = if let [b'-', rest @ ..] = text { rest } else { text };
        // Most numbers are short integers, whose size needs no arithmetic.
        if matches!(unsigned, [b'1'..=b'9', ..]) && unsigned.len() < 20 && unsigned.iter().all(u8::is_ascii_digit) {
            let digits = unsigned.iter().rposition(|digit| *digit != b'0')? + 1;
            return Some(1 + (text.len() - unsigned.len()) + digits.div_ceil(2));
        }
        let has_fraction = unsigned.contains(&b'.');
        let is_plain = matches!(unsigned, [b'1'..=b'9', ..] | [b'0', b'.', ..])
            && unsigned.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.')
            && (!has_fraction || matches!(unsigned.last(), Some(b'1'..=b'9')));
        if !is_plain && text != b"0" {
            return None;
        }
        Some(str::from_utf8(text).ok()?.parse::<Number>().ok()?.size())
    }

    fn binary(&mut self) -> Option<usize> {
        let text = self.plain_text()?;
        let padding = text.iter().rev().take_while(|byte| **byte == b'=').count();
        (text.len() / 4 * 3).checked_sub(padding)
    }

    fn boolean(&mut self) -> Option<usize> {
        self.0 = self.0.strip_prefix(b"true").or_else(|| self.0.strip_prefix(b"false"))?;
        Some(1)
    }

    /// A comparison of slices would call `memcmp`, which took a tenth of a `Scan`.
    fn take(&mut self, expected: u8) -> Option<()> {
        let (first, rest) = self.0.split_first()?;
        (*first == expected).then(|| self.0 = rest)
    }
}

/// A list or a map takes three bytes, and one for each of its parts.
fn with_overhead((size, count): (usize, usize)) -> usize {
    3 + count + size
}

fn ignore(_name: &[u8], _json: &[u8]) -> Option<()> {
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::write_item;

    /// Compares the outline of an item with the decoded item. Returns whether the item is verbatim.
    fn is_verbatim(attributes: &str) -> bool {
        let stored = format!(r#"{{{attributes},"key":{{"S":"k"}}}}"#);
        let outline = Outline::of(stored.as_bytes(), |name| name == "key").unwrap();
        let (mut item, mut reply) = (decode_item(stored.as_bytes()).unwrap(), Vec::new());
        write_item(&mut reply, &item);
        assert_eq!(outline.size, item_size(&item), "{stored}");
        assert!(!outline.is_verbatim || reply == stored.as_bytes(), "{stored}");
        item.retain(|name, _| name == "key");
        assert_eq!(outline.attributes, item);
        outline.is_verbatim
    }

    #[test]
    fn an_item_as_a_reply_has_it_is_verbatim_with_the_size_of_the_decoded_item() {
        for attributes in [
            r#""a":{"S":""},"b":{"S":"é\"\\\n\u0001/"}"#,
            r#""a":{"N":"0"},"b":{"N":"-1200"},"c":{"N":"0.05"},"d":{"N":"-123.456"}"#,
            r#""a":{"N":"7"},"b":{"N":"70"},"c":{"N":"-707"},"d":{"N":"1020300"},"e":{"N":"9999999999999999999"}"#,
            r#""a":{"B":""},"b":{"B":"AA=="},"c":{"B":"AAA="},"d":{"B":"AAAA"}"#,
            r#""a":{"BOOL":false},"b":{"BOOL":true},"c":{"NULL":true}"#,
            r#""a":{"SS":["a","bc"]},"b":{"NS":["1","2.5"]},"c":{"BS":["AA==","AQE="]}"#,
            r#""a":{"L":[]},"b":{"M":{}},"c":{"L":[{"M":{"key":{"N":"1"},"y":{"L":[{"S":"z"}]}}},{"NULL":true}]}"#,
        ] {
            assert!(is_verbatim(attributes), "{attributes}");
        }
    }

    #[test]
    fn any_other_form_is_decoded() {
        let numbers = ["1E20", "1.50", "1.", ".5", "01", "+1", "-0", "0.0"];
        for number in numbers {
            assert!(!is_verbatim(&format!(r#""a":{{"N":"{number}"}}"#)), "{number}");
        }
        for attributes in [
            r#""a": {"S":"x"}"#,
            r#""b":{"S":"x"},"a":{"S":"y"}"#,
            r#""a":{"S":"x"},"a":{"S":"yy"}"#,
            r#""a\"":{"S":"x"}"#,
            r#""a":{"S":"\u00e9"}"#,
            r#""a":{"S":"x","N":null}"#,
            r#""a":{"BOOL":"yes"}"#,
        ] {
            assert!(!is_verbatim(attributes), "{attributes}");
        }
        assert!(Outline::of(br#"{"a":{"S":"x"}"#, |_| false).is_err());
    }
}
