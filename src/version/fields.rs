//! Fields of stored records and sealed contexts in MessagePack.
//!
//! Every write encodes and decodes these fields, so the fields are read in place, with no intermediate tree.
//! The most common markers are handled here, since a call of `rmp` costs more than such a field.

use std::fmt::Display;

use rmp::encode::ByteBuf;
use serde::Deserialize;

use super::{Attributes, Dot, History, Origin, RequestId};
use crate::message::messagepack::Malformed;

/// Reads fields in order; byte strings are slices of the body.
#[derive(Clone, Copy)]
pub(super) struct FieldReader<'body>(&'body [u8]);

impl<'body> FieldReader<'body> {
    pub(super) fn new(body: &'body [u8]) -> Self {
        Self(body)
    }

    /// Reads the header of a list, and returns the list's number of elements.
    #[inline]
    pub(super) fn list(&mut self) -> Result<u32, Malformed> {
        match self.0 {
            [marker @ SHORT_LIST..=0x9f, rest @ ..] => self.took(u32::from(marker - SHORT_LIST), rest),
            _ => rmp::decode::read_array_len(&mut self.0).map_err(malformed),
        }
    }

    #[inline]
    fn took<T>(&mut self, field: T, rest: &'body [u8]) -> Result<T, Malformed> {
        self.0 = rest;
        Ok(field)
    }

    /// Reads the header of a tuple, and checks its number of fields.
    #[inline]
    pub(super) fn tuple(&mut self, fields: u32) -> Result<(), Malformed> {
        let found = self.list()?;
        if found != fields {
            return Err(malformed(format_args!("{found} fields, expected {fields}")));
        }
        Ok(())
    }

    #[inline]
    pub(super) fn number(&mut self) -> Result<u64, Malformed> {
        match *self.0 {
            [small @ ..0x80, ref rest @ ..] => self.took(small.into(), rest),
            [U64, a, b, c, d, e, f, g, h, ref rest @ ..] => {
                self.took(u64::from_be_bytes([a, b, c, d, e, f, g, h]), rest)
            }
            _ => rmp::decode::read_int(&mut self.0).map_err(malformed),
        }
    }

    pub(super) fn flag(&mut self) -> Result<bool, Malformed> {
        rmp::decode::read_bool(&mut self.0).map_err(malformed)
    }

    #[inline]
    pub(super) fn bytes(&mut self) -> Result<&'body [u8], Malformed> {
        let len = match self.0 {
            [SHORT_BYTES, len, rest @ ..] => self.took(u32::from(*len), rest)?,
            _ => rmp::decode::read_bin_len(&mut self.0).map_err(malformed)?,
        };
        let split = self.0.split_at_checked(len as usize);
        let (bytes, rest) = split.ok_or_else(|| {
            let left = self.0.len();
            malformed(format!("{left} bytes are left of a string of {len}"))
        })?;
        self.0 = rest;
        Ok(bytes)
    }

    #[inline]
    pub(super) fn dot(&mut self) -> Result<Dot, Malformed> {
        self.tuple(2)?;
        let origin = Origin(self.number()?);
        let counter = self.number()?;
        Ok(Dot { origin, counter })
    }

    /// Reads a history: first the counters, then the single dots.
    pub(super) fn history(&mut self) -> Result<History, Malformed> {
        let mut history = History::new();
        for _ in 0..self.list()? {
            let Dot { origin, counter } = self.dot()?;
            history.cover(origin, counter);
        }
        for _ in 0..self.list()? {
            history.insert(self.dot()?);
        }
        Ok(history)
    }

    pub(super) fn request(&mut self) -> Result<RequestId, Malformed> {
        let id = self.bytes()?.try_into();
        id.map(RequestId).map_err(malformed)
    }

    /// Reads attributes with the derived decoder, which is fast enough: attributes are rare, and mostly strings.
    pub(super) fn attributes(&mut self) -> Result<Option<Box<Attributes>>, Malformed> {
        if let Some((&NIL, rest)) = self.0.split_first() {
            self.0 = rest;
            return Ok(None);
        }
        let mut reader = rmp_serde::Deserializer::new(&mut self.0);
        Ok(Some(Box::new(Attributes::deserialize(&mut reader)?)))
    }

    pub(super) fn end(self) -> Result<(), Malformed> {
        match self.0.len() {
            0 => Ok(()),
            len => Err(malformed(format!("{len} bytes follow the last field"))),
        }
    }
}

/// The longest encoded dot, in bytes: two numbers of nine bytes each, and a one-byte array marker.
pub(super) const DOT_LEN_MAX: usize = 19;

/// MessagePack's markers of no value, of a list of under 16 elements, of under 256 bytes, and of a 64-bit number.
const NIL: u8 = 0xc0;
const SHORT_LIST: u8 = 0x90;
const SHORT_BYTES: u8 = 0xc4;
const U64: u8 = 0xcf;

#[cold]
fn malformed(cause: impl Display) -> Malformed {
    let cause = cause.to_string();
    Malformed { cause }
}

/// Appends fields to a buffer. Writing to memory can't fail; lengths are far below four gigabytes.
pub(super) struct FieldWriter(ByteBuf);

impl FieldWriter {
    pub(super) fn after(header: Vec<u8>) -> Self {
        Self(ByteBuf::from_vec(header))
    }

    pub(super) fn list(&mut self, len: usize) {
        self.tuple(u32::try_from(len).unwrap_or(u32::MAX));
    }

    #[inline]
    pub(super) fn tuple(&mut self, fields: u32) {
        match fields {
            ..16 => self.0.as_mut_vec().push(SHORT_LIST + fields as u8),
            _ => drop(rmp::encode::write_array_len(&mut self.0, fields)),
        }
    }

    #[inline]
    pub(super) fn number(&mut self, number: u64) {
        match number {
            ..0x80 => self.0.as_mut_vec().push(number as u8),
            _ => drop(rmp::encode::write_uint(&mut self.0, number)),
        }
    }

    pub(super) fn flag(&mut self, flag: bool) {
        let _ = rmp::encode::write_bool(&mut self.0, flag);
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        let len = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let _ = rmp::encode::write_bin_len(&mut self.0, len);
        self.0.as_mut_vec().extend_from_slice(bytes);
    }

    pub(super) fn dot(&mut self, dot: Dot) {
        self.tuple(2);
        self.number(dot.origin.0);
        self.number(dot.counter);
    }

    pub(super) fn dots(&mut self, dots: impl ExactSizeIterator<Item = Dot>) {
        self.list(dots.len());
        dots.for_each(|dot| self.dot(dot));
    }

    /// Writes a history: first the counters, then the single dots that pass `is_listed`.
    pub(super) fn history(&mut self, history: &History, is_listed: impl Fn(Dot) -> bool) {
        let covered = history.covered();
        self.dots(covered.map(|(origin, counter)| Dot { origin, counter }));
        let singles = history.dots().filter(|dot| is_listed(*dot));
        self.list(singles.clone().count());
        singles.for_each(|dot| self.dot(dot));
    }

    pub(super) fn attributes(&mut self, attributes: Option<&Attributes>) {
        match attributes {
            None => self.0.as_mut_vec().push(NIL),
            Some(attributes) => {
                let _ = rmp_serde::encode::write(self.0.as_mut_vec(), attributes);
            }
        }
    }

    pub(super) fn into_vec(self) -> Vec<u8> {
        self.0.into_vec()
    }
}
