//! The check of a CSV file's quotes. The parser accepts any text, so one stray quote would swallow the rows after it.

use std::io::{self, BufRead, Read};

/// Text that fails at a quote that RFC 4180 forbids. Each row ends with one line feed, so that lines can be counted.
pub struct CheckedQuotes<R> {
    text: R,
    delimiter: u8,
    place: Place,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    RowStart,
    AfterCarriageReturn,
    CellStart,
    Unquoted,
    Quoted,
    /// After the end of a quoted cell, or the first half of a doubled quote.
    AfterQuote,
}

impl Place {
    fn after(self, byte: u8, delimiter: u8) -> Option<Self> {
        Some(match (self, byte) {
            (Self::Quoted, b'"') => Self::AfterQuote,
            (Self::Quoted, _) => Self::Quoted,
            (_, b'\n') => Self::RowStart,
            (_, b'\r') => Self::AfterCarriageReturn,
            _ if byte == delimiter => Self::CellStart,
            (Self::Unquoted, _) => Self::Unquoted,
            (_, b'"') => Self::Quoted,
            (Self::AfterQuote, _) => return None,
            _ => Self::Unquoted,
        })
    }
}

impl<R> CheckedQuotes<R> {
    pub fn new(text: R, delimiter: u8) -> Self {
        Self { text, delimiter, place: Place::RowStart }
    }
}

impl<R: BufRead> Read for CheckedQuotes<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut len = 0;
        while len == 0 && !buffer.is_empty() {
            let text = self.text.fill_buf()?;
            if text.is_empty() {
                return match std::mem::replace(&mut self.place, Place::RowStart) {
                    Place::Quoted => Err(stray_quote()),
                    Place::RowStart | Place::AfterCarriageReturn => Ok(0),
                    _ => b"\n".as_slice().read(buffer),
                };
            }
            let mut taken = 0;
            for &byte in text.iter().take(buffer.len()) {
                let next = match self.place.after(byte, self.delimiter) {
                    Some(next) => next,
                    // The rows before the quote come first.
                    None if len > 0 => break,
                    None => return Err(stray_quote()),
                };
                if (self.place, byte) != (Place::AfterCarriageReturn, b'\n') {
                    buffer[len] = if next == Place::AfterCarriageReturn { b'\n' } else { byte };
                    len += 1;
                }
                (self.place, taken) = (next, taken + 1);
            }
            self.text.consume(taken);
        }
        Ok(len)
    }
}

fn stray_quote() -> io::Error {
    io::Error::other("a quote is not closed at the end of its cell: quote the whole cell, and double the quotes in it")
}
