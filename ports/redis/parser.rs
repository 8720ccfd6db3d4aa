//! Parses commands into *words*: the name and the arguments. A command is either a RESP array of bulk strings, or an
//! *inline* command, which is one line of text as typed into telnet.
//!
//! A general RESP decoder parses an incomplete command from its start after each socket read, and accepts nested
//! values, which no command has. This parser resumes where it stopped, and rejects a declared length that is over the
//! limit without waiting for the data.

use bytes::{Buf, Bytes, BytesMut};
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, REDIS_ARGUMENTS_MAX};
use cartwheel_redis::{Failure, integer};

const LINE_LEN_MAX: usize = 64 * 1024;

/// The state of a command that has not arrived whole.
#[derive(Debug, Default)]
pub struct Parser {
    words: Vec<Bytes>,
    /// The number of words that the command still lacks.
    missing: usize,
    /// The length of the next word, once its header is read.
    len: Option<usize>,
    /// The total length of the bulk strings in `words`.
    bytes: usize,
    /// How many bytes of the input were already searched for a line end, so that the next search can skip them.
    searched: usize,
}

fn violation(what: impl std::fmt::Display) -> Failure {
    format!("ERR Protocol error: {what}").into()
}

impl Parser {
    /// The bytes of memory that the unfinished command holds.
    pub fn held(&self) -> usize {
        self.bytes + self.words.len() * size_of::<Bytes>()
    }

    /// Takes the next command, which has at least one word; `None` if it has not arrived whole. After an error, the
    /// connection must end.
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

    /// Takes a bulk string of `len` bytes. Returns false if it has not arrived whole.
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

    /// Takes one line: an array's `*count`, a bulk string's `$length`, or an inline command. Returns false if the line
    /// has not arrived whole.
    fn line(&mut self, input: &mut BytesMut) -> Result<bool, Failure> {
        let window = &input[..input.len().min(LINE_LEN_MAX)];
        let Some(offset) = window[self.searched..].iter().position(|byte| *byte == b'\n') else {
            self.searched = window.len();
            return if window.len() < LINE_LEN_MAX { Ok(false) } else { Err(violation("too big inline request")) };
        };
        let end = self.searched + offset;
        let line = window[..end].strip_suffix(b"\r").unwrap_or(&window[..end]);
        if self.missing > 0 {
            let Some(digits) = line.strip_prefix(b"$") else {
                return Err(violation(format_args!("expected '$', got '{}'", window[0].escape_ascii())));
            };
            self.len = Some(self.word_len(digits)?);
        } else if let Some(digits) = line.strip_prefix(b"*") {
            self.missing = word_count(digits)?;
            // The count is untrusted, so allocate for only a few words ahead.
            self.words.reserve(self.missing.min(16));
        } else {
            self.words = inline(line).ok_or_else(|| violation("unbalanced quotes in request"))?;
        }
        input.advance(end + 1);
        self.searched = 0;
        Ok(true)
    }

    /// Parses the length of a bulk string, which must keep the whole command within its size limit.
    fn word_len(&self, digits: &[u8]) -> Result<usize, Failure> {
        let room = i64::from(CLIENT_FRAME_LEN_MAX) - self.bytes as i64;
        match integer(digits) {
            Ok(len) if (0..=room).contains(&len) => Ok(len as usize),
            _ => {
                Err(violation(format_args!("invalid bulk length (a command has at most {CLIENT_FRAME_LEN_MAX} bytes)")))
            }
        }
    }
}

/// Parses the length of an array. As in Redis, a negative length stands for an empty array.
fn word_count(digits: &[u8]) -> Result<usize, Failure> {
    match integer(digits) {
        Ok(count) if count <= REDIS_ARGUMENTS_MAX as i64 => Ok(count.max(0) as usize),
        _ => Err(violation(format_args!("invalid multibulk length (the limit is {REDIS_ARGUMENTS_MAX})"))),
    }
}

/// Splits an inline command into words; `None` if a quote is not closed.
fn inline(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Some(words);
        }
        words.push(take_inline_word(&mut line)?.into());
    }
}

/// Takes the first word of a line, without its quotes and escapes; `None` if a quote is not closed.
fn take_inline_word(line: &mut &[u8]) -> Option<Vec<u8>> {
    let mut word = Vec::new();
    let mut quote = None;
    while let Some(&byte) = line.split_off_first() {
        match (quote, byte) {
            (None, _) if byte.is_ascii_whitespace() => break,
            (None, b'"' | b'\'') => quote = Some(byte),
            (Some(open), _) if byte == open => quote = None,
            (Some(b'"'), b'\\') => word.push(take_escape(line)?),
            (Some(b'\''), b'\\') if line.starts_with(b"'") => word.push(*line.split_off_first()?),
            _ => word.push(byte),
        }
    }
    if quote.is_none() { Some(word) } else { None }
}

/// Takes the escape sequence after a backslash in double quotes, and returns its byte.
fn take_escape(line: &mut &[u8]) -> Option<u8> {
    if let [b'x', high, low, rest @ ..] = *line
        && let Some(high) = char::from(*high).to_digit(16)
        && let Some(low) = char::from(*low).to_digit(16)
    {
        *line = rest;
        return Some((16 * high + low) as u8);
    }
    Some(match *line.split_off_first()? {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 0x08,
        b'a' => 0x07,
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(input: &[u8], piece: usize) -> Result<Vec<Vec<Bytes>>, Failure> {
        let mut parser = Parser::default();
        let mut buffer = BytesMut::new();
        let mut commands = Vec::new();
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

    #[test]
    fn each_kind_of_quote_has_its_own_escapes_and_must_be_closed() {
        assert_eq!(inline(br#"a"b 'c" '\'\n' "\"\xZ" '' \n"#).unwrap(), ["ab 'c", "'\\n", "\"xZ", "", "\\n"]);
        assert_eq!(inline(br#""a\"#), None);
        assert_eq!(inline(br"'a\'"), None);
    }
}
