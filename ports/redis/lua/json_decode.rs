//! `cjson.decode`, with the defaults and the errors of Lua CJSON 2.1.
//!
//! The JSON libraries of Rust refuse strings that are not UTF-8, which `cjson.encode` writes for binary values.

use mlua::{Error, Lua, MultiValue, Result, Table, Value};

use crate::arguments::Arguments;
use crate::json_encode::{DEPTH_MAX, UNCHECKED_LEN};
use crate::run::{failure, spend};

pub fn decode(lua: &Lua, values: MultiValue) -> Result<Value> {
    let arguments = Arguments { lua, values };
    if arguments.values.len() != 1 {
        return Err(arguments.bad(0, "expected 1 argument"));
    }
    let text = arguments.string(0)?.as_bytes();
    if text.len() >= 2 && text[..2].contains(&0) {
        return Err(failure(lua, "JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { lua, text: &text, at: 0, token_start: 0 };
    let first = decoder.token()?;
    let value = decoder.value(first, 0)?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => Err(decoder.unexpected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`.
    Mark(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    lua: &'a Lua,
    text: &'a [u8],
    at: usize,
    /// The start of the last token, or the place of its fault.
    token_start: usize,
}

impl Decoder<'_> {
    fn unexpected(&self, wanted: &str, token: &Token) -> Error {
        let found = match token {
            Token::Mark(b'{') => "T_OBJ_BEGIN",
            Token::Mark(b'}') => "T_OBJ_END",
            Token::Mark(b'[') => "T_ARR_BEGIN",
            Token::Mark(b']') => "T_ARR_END",
            Token::Mark(b':') => "T_COLON",
            Token::Mark(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(cause) => cause,
        };
        failure(self.lua, format!("Expected {wanted} but found {found} at character {}", self.token_start + 1))
    }

    fn value(&mut self, first: Token, depth: usize) -> Result<Value> {
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Mark(b'{' | b'[') if depth == DEPTH_MAX => {
                let message = format!("Found too many nested data structures ({}) at character {}", depth + 1, self.at);
                Err(failure(self.lua, message))
            }
            Token::Mark(b'{') => self.table(b'}', depth + 1).map(Value::Table),
            Token::Mark(b'[') => self.table(b']', depth + 1).map(Value::Table),
            other => Err(self.unexpected("value", &other)),
        }
    }

    /// The rest of an object or array, up to the mark `close`.
    fn table(&mut self, close: u8, depth: usize) -> Result<Table> {
        let table = self.lua.create_table()?;
        let mut token = self.token()?;
        if matches!(token, Token::Mark(mark) if mark == close) {
            return Ok(table);
        }
        for index in 1.. {
            let mut key = Value::Integer(index);
            if close == b'}' {
                key = self.name(token)?;
                token = self.token()?;
            }
            table.raw_set(key, self.value(token, depth)?)?;
            match self.token()? {
                Token::Mark(b',') => token = self.token()?,
                Token::Mark(mark) if mark == close => break,
                other if close == b'}' => return Err(self.unexpected("comma or object end", &other)),
                other => return Err(self.unexpected("comma or array end", &other)),
            }
        }
        Ok(table)
    }

    /// The name of an object's field, with its colon.
    fn name(&mut self, first: Token) -> Result<Value> {
        let Token::Scalar(name @ Value::String(_)) = first else {
            return Err(self.unexpected("object key string", &first));
        };
        match self.token()? {
            Token::Mark(b':') => Ok(name),
            other => Err(self.unexpected("colon", &other)),
        }
    }

    fn token(&mut self) -> Result<Token> {
        spend(self.lua, 1)?;
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.token_start = self.at;
        let (token, len) = match self.text[self.at..] {
            [] | [0, ..] => (Token::End, 0),
            [b'"', ..] => return self.string(),
            [mark @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Mark(mark), 1),
            [b't', b'r', b'u', b'e', ..] => (Token::Scalar(Value::Boolean(true)), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Scalar(Value::Boolean(false)), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Scalar(Value::NULL), 4),
            [first, ..] => match number_at(&self.text[self.at..]) {
                Some((number, len)) if first != b'.' => (Token::Scalar(Value::Number(number)), len),
                _ if matches!(first, b'-' | b'+') => (Token::Invalid("invalid number"), 0),
                _ => (Token::Invalid("invalid token"), 0),
            },
        };
        self.at += len;
        Ok(token)
    }

    fn string(&mut self) -> Result<Token> {
        let mut out = Vec::new();
        self.at += 1;
        let mut checked = self.at;
        let cause = loop {
            if self.at - checked >= UNCHECKED_LEN {
                checked = self.at;
                spend(self.lua, 1)?;
            }
            match self.text[self.at..] {
                [] | [0, ..] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Scalar(Value::String(self.lua.create_string(out)?)));
                }
                [b'\\', b'u', ..] => {
                    let Some(character) = escaped_character(&self.text[self.at..]) else {
                        break "invalid unicode escape code";
                    };
                    out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += 6 * character.len_utf16();
                }
                [b'\\', ref rest @ ..] => {
                    let Some(index) = b"\"\\/btnfr".iter().position(|code| Some(code) == rest.first()) else {
                        break "invalid escape code";
                    };
                    out.push(b"\"\\/\x08\t\n\x0c\r"[index]);
                    self.at += 2;
                }
                [byte, ..] => {
                    out.push(byte);
                    self.at += 1;
                }
            }
        };
        self.token_start = self.at;
        Ok(Token::Invalid(cause))
    }
}

/// The character of `\uXXXX`, or of two such surrogates.
fn escaped_character(text: &[u8]) -> Option<char> {
    let unit = |escape: &[u8; 6]| {
        let digits = escape.strip_prefix(b"\\u").filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    char::decode_utf16(text.as_chunks().0.iter().take(2).map_while(unit)).next()?.ok()
}

/// The longest number at the start of `text`, and its length. Like Lua CJSON, this also takes `+1`, `01` and `inf`.
fn number_at(text: &[u8]) -> Option<(f64, usize)> {
    let sign_at = |at: usize| usize::from(matches!(text.get(at), Some(b'+' | b'-')));
    let digits_at = |at: usize| text[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let mut len = sign_at(0);
    let is_next =
        |word: &&str| text[len..].get(..word.len()).is_some_and(|next| next.eq_ignore_ascii_case(word.as_bytes()));
    if let Some(word) = ["infinity", "inf", "nan"].into_iter().find(is_next) {
        len += word.len();
    } else {
        len += digits_at(len);
        if text.get(len) == Some(&b'.') {
            len += 1 + digits_at(len + 1);
        }
        if matches!(text.get(len), Some(b'e' | b'E')) {
            let exponent = len + 1 + sign_at(len + 1);
            if digits_at(exponent) > 0 {
                len = exponent + digits_at(exponent);
            }
        }
    }
    Some((std::str::from_utf8(&text[..len]).ok()?.parse().ok()?, len))
}
