//! Users' bytes as text that a terminal or a log shows, and never interprets.

use std::borrow::Cow;
use std::fmt::Write;

/// A key, a value or a name on one line. Printable UTF-8 is unchanged, and everything else is escaped.
pub fn readable(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(|found| is_control(found) || found == '\\') => text.to_owned(),
        _ => bytes.escape_ascii().to_string(),
    }
}

/// Lines of output without any control character but line breaks and tabs. The escapes are those of JSON, so JSON keeps
/// its meaning.
pub fn inert(text: &str) -> Cow<'_, str> {
    let needs_escape = |found| is_control(found) && !matches!(found, '\n' | '\t');
    if !text.contains(needs_escape) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for found in text.chars() {
        if needs_escape(found) {
            // Writing to a string can't fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(found));
        } else {
            escaped.push(found);
        }
    }
    escaped.into()
}

/// Also true for the separators of lines, and for the overrides of the direction, which reorder the text behind them.
fn is_control(found: char) -> bool {
    found.is_control() || matches!(found, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_not_printable_text_are_escaped() {
        assert_eq!(readable("größe\u{200c}".as_bytes()), "größe\u{200c}");
        assert_eq!(readable(b"a\nb"), "a\\nb");
        assert_eq!(readable(&[0xff, 0x00]), "\\xff\\x00");
        assert_eq!(readable(br"\xff"), r"\\xff", "distinct from the escaped byte");
    }

    #[test]
    fn output_keeps_its_lines_and_loses_every_escape_sequence() {
        assert_eq!(inert("a\tb\n\x1b[2J\r\u{9b}\u{202e}é"), "a\tb\n\\u001b[2J\\u000d\\u009b\\u202eé");
    }
}
