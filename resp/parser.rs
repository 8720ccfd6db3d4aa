//! Commands from bytes: arrays of bulk strings, and inline commands.
//!
//! A general RESP decoder starts over at each read, and takes nested values that no command has. This parser reads each
//! byte once, and checks each length before the bytes arrive.

use bytes::{Buf, Bytes, BytesMut};
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, REDIS_ARGUMENTS_MAX};
use cartwheel::redis::{Failure, integer};

const LINE_LEN_MAX: usize = 64 * 1024;

/// The state of a command that has not arrived whole.
#[derive(Debug, Default)]
pub struct Parser {
    words: Vec<Bytes>,
    missing: usize,
    /// The length of the next word, once its header is read.
    len: Option<usize>,
    bytes: usize,
    /// The bytes at the start of the input that have no line end.
    searched: usize,
}

fn violation(what: impl std::fmt::Display) -> Failure {
    format!("ERR Protocol error: {what}").into()
}

impl Parser {
    /// The memory of the unfinished command.
    pub fn held(&self) -> usize {
        self.bytes + self.words.len() * size_of::<Bytes>()
    }

    /// Takes the next command, which has at least one word. After an error, the connection must end.
    pub fn next(&mut self, input: &mut BytesMut) -> Result<Option<Vec<Bytes>>, Failure> {
        while self.missing > 0 || self.words.is_empty() {
            let has_advanced = match self.len {
                Some(len) => self.word(input, len)?,
                None => self.line(input)?,
            };
            if !has_advanced {
                return Ok(None);
            }
        }
        self.bytes = 0;
        Ok(Some(std::mem::take(&mut self.words)))
    }

    fn word(&mut self, input: &mut BytesMut, len: usize) -> Result<bool, Failure> {
        match input.get(len..len + 2) {
            None => return Ok(false),
            Some(b"\r\n") => {}
            Some(_) => return Err(violation("invalid CRLF in request")),
        }
        self.words.push(input.split_to(len).freeze());
        input.advance(2);
        self.bytes += len;
        self.missing -= 1;
        self.len = None;
        Ok(true)
    }

    fn line(&mut self, input: &mut BytesMut) -> Result<bool, Failure> {
        let window = &input[..input.len().min(LINE_LEN_MAX)];
        let Some(end) = window[self.searched..].iter().position(|byte| *byte == b'\n').map(|at| self.searched + at)
        else {
            self.searched = window.len();
            return if window.len() < LINE_LEN_MAX { Ok(false) } else { Err(violation("too big inline request")) };
        };
        match (window[..end].strip_suffix(b"\r").unwrap_or(&window[..end]), self.missing) {
            ([b'*', count @ ..], 0) => {
                let count = integer(count).ok().filter(|count| *count <= REDIS_ARGUMENTS_MAX as i64);
                let invalid =
                    || violation(format_args!("invalid multibulk length (the limit is {REDIS_ARGUMENTS_MAX})"));
                self.missing = count.ok_or_else(invalid)?.max(0) as usize;
                self.words.reserve(self.missing.min(16));
            }
            (line, 0) => self.words = inline(line).ok_or_else(|| violation("unbalanced quotes in request"))?,
            ([b'$', len @ ..], _) => {
                let len = integer(len)
                    .ok()
                    .filter(|len| (0..=i64::from(CLIENT_FRAME_LEN_MAX) - self.bytes as i64).contains(len));
                let invalid = || {
                    violation(format_args!("invalid bulk length (a command has at most {CLIENT_FRAME_LEN_MAX} bytes)"))
                };
                self.len = Some(len.ok_or_else(invalid)? as usize);
            }
            _ => return Err(violation(format_args!("expected '$', got '{}'", window[0].escape_ascii()))),
        }
        input.advance(end + 1);
        self.searched = 0;
        Ok(true)
    }
}

fn inline(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    while let rest @ [_, ..] = line.trim_ascii_start() {
        let (word, rest) = inline_word(rest)?;
        words.push(word.into());
        line = rest;
    }
    Some(words)
}

fn inline_word(mut line: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let hex = |digit: &u8| char::from(*digit).to_digit(16).unwrap_or(0) as u8;
    let (mut word, mut quote) = (Vec::new(), None);
    loop {
        let (byte, rest) = match (quote, line) {
            (_, []) => return quote.is_none().then_some((word, line)),
            (None, [space, ..]) if space.is_ascii_whitespace() => return Some((word, line)),
            (_, [mark @ (b'"' | b'\''), rest @ ..]) if quote.is_none_or(|open| open == *mark) => {
                quote = quote.xor(Some(*mark));
                (None, rest)
            }
            (Some(b'"'), [b'\\', b'x', high, low, rest @ ..])
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                (Some(hex(high) << 4 | hex(low)), rest)
            }
            (Some(b'"'), [b'\\', byte, rest @ ..]) => {
                (Some(b"nrtba".iter().position(|own| own == byte).map_or(*byte, |at| b"\n\r\t\x08\x07"[at])), rest)
            }
            (Some(b'\''), [b'\\', byte @ b'\'', rest @ ..]) | (_, [byte, rest @ ..]) => (Some(*byte), rest),
        };
        word.extend(byte);
        line = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(input: &[u8], piece: usize) -> Result<Vec<Vec<Bytes>>, Failure> {
        let (mut parser, mut buffer, mut commands) = (Parser::default(), BytesMut::new(), Vec::new());
        for piece in input.chunks(piece) {
            buffer.extend_from_slice(piece);
            while let Some(command) = parser.next(&mut buffer)? {
                commands.push(command);
            }
        }
        Ok(commands)
    }

    #[test]
    fn commands_are_the_same_however_their_bytes_arrive() {
        let input = b"*2\r\n$3\r\nGET\r\n$2\r\n\r\n\r\n\r\n*0\r\nset 'a b' \"\\x41\\n\"\n";
        for piece in 1..=input.len() {
            assert_eq!(parsed(input, piece).unwrap(), [vec!["GET", "\r\n"], vec!["set", "a b", "A\n"]]);
        }
    }

    #[test]
    fn a_length_over_its_limit_is_refused_before_its_bytes_arrive() {
        for input in
            [&b"*9999999\r\n"[..], b"*1\r\n$99999999\r\n", b"*1\r\n$-1\r\n", b"*1\r\n*1\r\n", &[b'a'; LINE_LEN_MAX]]
        {
            assert!(parsed(input, 7).is_err());
        }
    }
}
