//! Encoding of records, on disk and between nodes.
//!
//! ```text
//!   format u8 = 1 and flags | crc32c u32 of all that follows | digest 16 bytes | live u32 | MessagePack
//!
//!   [ [[origin, counter], …],           counters: all dots up to them are covered
//!     [[origin, counter], …],           single dots covered beyond the counters
//!     [[tag, dot, request, stamp, attributes | nil, value, aliases, repeated], …],
//!                                         tag 1: a live value; tag 2: a tombstone; tag 3: a counter's reset;
//!                                         expiry and type follow, unless both are zero; a register has them
//!                                         always, and then its version and dedup entries; an unresolved
//!                                         register ends with [due time, intended length + 1 or 0, intent],
//!                                         and an outbox is a fourth field of that list
//!     dedup ids,                          8 bytes each
//!     feed dot ]                          only in a bucket with a change feed; decoding drops it
//! ```
//!
//! The format number and the tags are stored on disk, so their meaning must never change. The digest precedes the body,
//! so that a replica can reply `Same` without decoding. A live dot is not repeated among the single dots.
//! `live` is zero without a live value, and otherwise one more than the bytes of the values.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};

use super::feed_dot::FeedDot;
use super::fields::{DOT_LEN_MAX, FieldReader, FieldWriter};
use super::{DedupIds, Digest, Extras, Record, Stamp, Unresolved, Value, Version};
use crate::limits::DEDUP_IDS_MAX;
use crate::message::messagepack::Malformed;

pub(super) const FORMAT: u8 = 1;

// The checksum omits the format, so each flag has two bits: no flip of one bit gives another valid format.
/// A version of the record expires, or is unresolved.
pub(super) const EXPIRES: u8 = 0b110;
/// The record belongs to a linearizable bucket.
const REGISTER: u8 = 0b1_1000;
/// This store has voted for the register's ballot. The flag is local, so neither digest nor checksum depend on it.
const VOTE: u8 = 0b110_0000;
const CRC_AT: usize = 1;
const DIGEST_AT: usize = 5;
pub(super) const LIVE_AT: usize = 21;
pub(super) const BODY_AT: usize = 25;

pub(super) const TAG_LIVE: u64 = 1;
const TAG_TOMBSTONE: u64 = 2;
const TAG_RESET: u64 = 3;

pub(super) const RECORD_FIELDS: u32 = 4;
pub(super) const VERSION_FIELDS: u32 = 8;
const FIELDS_WITH_EXTRAS: u32 = 10;
const FIELDS_OF_REGISTER: u32 = 11;
pub(super) const FIELDS_OF_UNRESOLVED: u32 = 12;
const UNRESOLVED_FIELDS: u32 = 3;

/// MessagePack's markers of a list of five fields, and of the bytes of a feed dot.
const FIELDS_WITH_FEED_DOT: u8 = 0x95;
const FEED_DOT_HEADER: [u8; 2] = [0xc4, FeedDot::LEN as u8];

/// The maximum encoded size of a version, not counting its value and aliases.
const VERSION_LEN_MAX: usize = 64;

/// A version takes at least the bytes of its request id.
const VERSION_LEN_MIN: usize = 16;

/// The bytes that the list headers take in a small record.
const REST_LEN: usize = 8;

/// What the header of an encoded record tells without decoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    pub digest: Digest,
    /// The bytes of the values with their attributes; `None` for a tombstone.
    pub live_len: Option<u32>,
}

impl RecordHeader {
    /// The header of a record that was checked before; `None` if the record is too short.
    pub fn of(record: &[u8]) -> Option<Self> {
        let live = u32::from_be_bytes(*record.get(LIVE_AT..)?.first_chunk()?);
        Some(Self { digest: Record::digest_unchecked(record)?, live_len: live.checked_sub(1) })
    }
}

impl Record {
    pub fn encode(&self) -> Bytes {
        let values_len = self.values_len();
        let mut header = Vec::with_capacity(self.overhead_max() + values_len);
        header.push(self.format());
        header.extend_from_slice(&[0; DIGEST_AT - CRC_AT]);
        header.extend_from_slice(&self.digest().0);
        let live = if self.live().next().is_some() { values_len as u32 + 1 } else { 0 };
        header.extend_from_slice(&live.to_be_bytes());
        let mut fields = FieldWriter::after(header);
        self.write_fields(&mut fields);
        with_checksum(fields.into_vec())
    }

    /// The format number with the flags that follow from the versions.
    fn format(&self) -> u8 {
        self.versions.iter().fold(FORMAT, |format, version| format | flags_of(&version.extras))
    }

    fn write_fields(&self, fields: &mut FieldWriter) {
        fields.tuple(RECORD_FIELDS);
        // Most records have no single dot.
        let live: BTreeSet<_> = if self.history.dots().len() == 0 { BTreeSet::new() } else { self.dots().collect() };
        fields.history(&self.history, |dot| !live.contains(&dot));
        fields.list(self.versions.len());
        self.versions.iter().for_each(|version| version.write_fields(fields));
        fields.bytes(&self.dedup_ids.to_bytes());
    }

    /// An upper bound on the encoded length, not counting values and attributes.
    fn overhead_max(&self) -> usize {
        let aliases = self.versions.iter().map(|version| version.aliases.len());
        let dots = self.history.len() + aliases.sum::<usize>();
        let versions = self.versions.len() * VERSION_LEN_MAX + self.register().map_or(0, Bytes::len);
        BODY_AT + REST_LEN + dots * DOT_LEN_MAX + versions + self.dedup_ids.encoded_len()
    }

    /// Decodes a record; its values are slices of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Self, RecordError> {
        Self::check(bytes)?;
        let mut computed = FORMAT;
        let record = Self::decode_body(bytes, &mut computed)?;
        // The checksum omits the flags, so only the body can show that they are corrupt.
        let stored = bytes[0] & !VOTE;
        if stored != computed {
            return Err(RecordError::Flags { stored, computed });
        }
        Ok(record)
    }

    /// Decodes a record whose checksum was verified before.
    pub(crate) fn decode_unchecked(bytes: &Bytes) -> Result<Self, RecordError> {
        Self::decode_body(bytes, &mut 0)
    }

    /// Adds the flags that the versions need to `format`.
    fn decode_body(bytes: &Bytes, format: &mut u8) -> Result<Self, RecordError> {
        let body = bytes.get(BODY_AT..).unwrap_or_default();
        let record = Self::read_fields(FieldReader::new(body), bytes, format);
        record.map_err(|cause| cause.of(bytes))
    }

    fn read_fields(mut fields: FieldReader<'_>, bytes: &Bytes, format: &mut u8) -> Result<Self, Cause> {
        let mut record = Self::new();
        let has_feed_dot = fields.record_header()?;
        record.history = fields.history()?;
        let versions = fields.list()? as usize;
        record.versions.reserve_exact(versions.min(bytes.len() / VERSION_LEN_MIN));
        for _ in 0..versions {
            let version = Version::read_fields(&mut fields, bytes, format)?;
            version.dots().for_each(|dot| record.history.insert(dot));
            record.versions.push(version);
        }
        let dedup_ids = fields.bytes()?;
        record.dedup_ids = DedupIds::from_bytes(dedup_ids).ok_or(Cause::DedupIds(dedup_ids.len()))?;
        fields.record_end(has_feed_dot)?;
        record.versions.sort_unstable_by_key(|version| version.dot);
        record.versions.dedup_by_key(|version| version.dot);
        Ok(record)
    }

    /// Checks format and checksum without decoding.
    pub fn check(bytes: &[u8]) -> Result<(), RecordError> {
        let len = bytes.len();
        if len < BODY_AT {
            return Err(RecordError::TooShort { len });
        }
        let format = bytes[0];
        if format != FORMAT && !is_flagged(format) {
            return Err(RecordError::UnknownFormat { format });
        }
        let mut field = [0; 4];
        field.copy_from_slice(&bytes[CRC_AT..DIGEST_AT]);
        let stored = u32::from_be_bytes(field);
        let computed = crc32c::crc32c(&bytes[DIGEST_AT..]);
        if stored != computed {
            return Err(RecordError::Checksum { stored, computed });
        }
        Ok(())
    }

    fn register(&self) -> Option<&Bytes> {
        self.versions.first()?.extras.register.as_deref()
    }

    pub(crate) fn is_register(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|format| format & REGISTER != 0)
    }

    /// Whether an encoded record is marked as a vote of the store that it comes from.
    pub fn is_vote(bytes: &[u8]) -> bool {
        bytes.first().is_some_and(|format| format & VOTE != 0)
    }

    /// Marks an encoded register as a vote, or as a copy. Other records are returned as they are.
    pub fn with_vote(bytes: Bytes, is_vote: bool) -> Bytes {
        if !Self::is_register(&bytes) || Self::is_vote(&bytes) == is_vote {
            return bytes;
        }
        let mut bytes = BytesMut::from(bytes);
        bytes[0] ^= VOTE;
        bytes.freeze()
    }

    /// The feed dot of an encoded record.
    pub fn feed_dot(bytes: &[u8]) -> Option<FeedDot> {
        FeedDot::read(&mut &bytes.last_chunk::<{ FeedDot::LEN }>().filter(|_| has_feed_dot(bytes))?[..])
    }

    /// Sets or, with `None`, removes the feed dot of a verified record. The dot is not part of the digest.
    pub fn with_feed_dot(record: Bytes, dot: Option<FeedDot>) -> Bytes {
        let len =
            record.len().saturating_sub(if has_feed_dot(&record) { FEED_DOT_HEADER.len() + FeedDot::LEN } else { 0 });
        if Self::feed_dot(&record) == dot || len <= BODY_AT {
            return record;
        }
        let mut bytes = Vec::with_capacity(len + FEED_DOT_HEADER.len() + FeedDot::LEN);
        bytes.extend_from_slice(&record[..len]);
        bytes[BODY_AT] = FIELDS_WITH_FEED_DOT - u8::from(dot.is_none());
        if let Some(dot) = dot {
            bytes.extend_from_slice(&FEED_DOT_HEADER);
            dot.write(&mut bytes);
        }
        with_checksum(bytes)
    }

    /// Appends the history of a verified record, or the ballot of a register, for [`super::Context::join_outline`].
    pub fn write_outline(bytes: &Bytes, out: &mut Vec<u8>) {
        let mut fields = FieldWriter::after(std::mem::take(out));
        let (history, ballot) = match Self::register_stamp(bytes) {
            Some(ballot) => (Default::default(), ballot),
            None => (Self::decode_unchecked(bytes).unwrap_or_default().history, Stamp::default()),
        };
        fields.history(&history, |_| true);
        fields.number(ballot.0);
        *out = fields.into_vec();
    }

    /// Digest of an encoded record that was checked before; `None` if the record is too short.
    pub fn digest_unchecked(bytes: &[u8]) -> Option<Digest> {
        let digest = bytes.get(DIGEST_AT..LIVE_AT)?;
        digest.try_into().ok().map(Digest)
    }

    /// Checks an encoded record and returns its digest.
    pub fn digest_of(bytes: &[u8]) -> Result<Digest, RecordError> {
        Self::check(bytes)?;
        let mut digest = [0; 16];
        digest.copy_from_slice(&bytes[DIGEST_AT..LIVE_AT]);
        Ok(Digest(digest))
    }
}

#[inline]
pub(super) fn with_checksum(mut bytes: Vec<u8>) -> Bytes {
    let checksum = crc32c::crc32c(&bytes[DIGEST_AT..]);
    bytes[CRC_AT..DIGEST_AT].copy_from_slice(&checksum.to_be_bytes());
    bytes.into()
}

pub(super) fn has_feed_dot(record: &[u8]) -> bool {
    record.get(BODY_AT) == Some(&FIELDS_WITH_FEED_DOT)
}

impl FieldReader<'_> {
    /// Reads the number of a record's fields, and returns whether the record has a feed dot.
    #[inline]
    pub(super) fn record_header(&mut self) -> Result<bool, Malformed> {
        match self.list()? {
            RECORD_FIELDS => Ok(false),
            fields if fields == RECORD_FIELDS + 1 => Ok(true),
            fields => Err(Malformed { cause: format!("{fields} fields, expected {RECORD_FIELDS}") }),
        }
    }

    #[inline]
    pub(super) fn record_end(mut self, has_feed_dot: bool) -> Result<(), Malformed> {
        if has_feed_dot && self.bytes()?.len() != FeedDot::LEN {
            return Err(Malformed { cause: format!("a feed dot has {} bytes", FeedDot::LEN) });
        }
        self.end()
    }
}

#[inline]
fn flags_of(extras: &Extras) -> u8 {
    let expires = if extras.expires_ms > 0 || extras.unresolved.is_some() { EXPIRES } else { 0 };
    if extras.register.is_some() { expires | REGISTER } else { expires }
}

/// Whether a format byte has a valid combination of flags: both bits of each, and `VOTE` only with `REGISTER`.
fn is_flagged(format: u8) -> bool {
    [0, EXPIRES].contains(&(format & EXPIRES))
        && [FORMAT, FORMAT | REGISTER, FORMAT | REGISTER | VOTE].contains(&(format & !EXPIRES))
}

impl Version {
    fn write_fields(&self, fields: &mut FieldWriter) {
        let (tag, attributes, value) = match &self.value {
            Value::Live { bytes, attributes } => (TAG_LIVE, attributes.as_deref(), &bytes[..]),
            Value::Tombstone => (TAG_TOMBSTONE, None, &[][..]),
            Value::Reset(bytes) => (TAG_RESET, None, &bytes[..]),
        };
        let count = match self.extras {
            Extras { register: Some(_), unresolved: None, .. } => FIELDS_OF_REGISTER,
            Extras { register: Some(_), .. } => FIELDS_OF_UNRESOLVED,
            Extras { expires_ms: 0, value_type: 0, .. } => VERSION_FIELDS,
            _ => FIELDS_WITH_EXTRAS,
        };
        fields.tuple(count);
        fields.number(tag);
        fields.dot(self.dot);
        fields.bytes(&self.request.0);
        fields.number(self.stamp.0);
        fields.attributes(attributes);
        fields.bytes(value);
        fields.dots(self.aliases.iter().copied());
        fields.flag(self.repeated);
        if count > VERSION_FIELDS {
            fields.number(self.extras.expires_ms);
            fields.number(self.extras.value_type);
            self.extras.register.iter().for_each(|register| fields.bytes(register));
            if count == FIELDS_OF_UNRESOLVED
                && let Some(unresolved) = &self.extras.unresolved
            {
                fields.tuple(UNRESOLVED_FIELDS + u32::from(!unresolved.outbox.is_empty()));
                fields.number(unresolved.due_ms);
                fields.number(unresolved.intended_len.map_or(0, |len| len as u64 + 1));
                fields.bytes(&unresolved.intent);
                if !unresolved.outbox.is_empty() {
                    fields.bytes(&unresolved.outbox);
                }
            }
        }
    }

    fn read_fields(fields: &mut FieldReader<'_>, bytes: &Bytes, format: &mut u8) -> Result<Self, Cause> {
        let count = fields.clone().list()?;
        fields.tuple(if count < FIELDS_WITH_EXTRAS { VERSION_FIELDS } else { count.min(FIELDS_OF_UNRESOLVED) })?;
        let tag = fields.number()?;
        let (dot, request, stamp) = (fields.dot()?, fields.request()?, Stamp(fields.number()?));
        let (attributes, value) = (fields.attributes()?, fields.bytes()?);
        let value = match tag {
            TAG_LIVE => Value::Live { bytes: bytes.slice_ref(value), attributes },
            TAG_TOMBSTONE => Value::Tombstone,
            TAG_RESET => Value::Reset(bytes.slice_ref(value)),
            tag => return Err(Cause::Tag(tag)),
        };
        let mut aliases = Vec::new();
        for _ in 0..fields.list()? {
            aliases.push(fields.dot()?);
        }
        let (repeated, mut extras) = (fields.flag()?, Extras::default());
        if count > VERSION_FIELDS {
            (extras.expires_ms, extras.value_type) = (fields.number()?, fields.number()?);
            if count >= FIELDS_OF_REGISTER {
                extras.register = Some(Box::new(bytes.slice_ref(fields.bytes()?)));
            }
            if count == FIELDS_OF_UNRESOLVED {
                let has_outbox = fields.clone().list()? > UNRESOLVED_FIELDS;
                fields.tuple(UNRESOLVED_FIELDS + u32::from(has_outbox))?;
                let due_ms = fields.number()?;
                let intended_len = (fields.number()? as usize).checked_sub(1);
                let intent = bytes.slice_ref(fields.bytes()?);
                let outbox = if has_outbox { bytes.slice_ref(fields.bytes()?) } else { Bytes::new() };
                extras.unresolved = Some(Box::new(Unresolved { due_ms, intended_len, intent, outbox }));
            }
            *format |= flags_of(&extras);
        }
        Ok(Self { dot, aliases, repeated, extras, request, stamp, value })
    }
}

/// The reason why a body does not decode.
enum Cause {
    Malformed(Malformed),
    Tag(u64),
    DedupIds(usize),
}

impl Cause {
    fn of(self, bytes: &Bytes) -> RecordError {
        match self {
            Self::Malformed(Malformed { cause }) => RecordError::Malformed { len: bytes.len(), cause },
            Self::Tag(tag) => RecordError::UnknownTag { tag },
            Self::DedupIds(len) => RecordError::DedupIds { len },
        }
    }
}

impl From<Malformed> for Cause {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

/// An invalid encoded record. Such a record is neither served to clients nor sent to other nodes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("a record of {len} bytes is under the minimum of {BODY_AT}")]
    TooShort { len: usize },
    #[error("record format {format} is unknown, only {FORMAT} is supported")]
    UnknownFormat { format: u8 },
    /// The bytes have changed since they were written.
    #[error("checksum mismatch: stored {stored:08x}, computed {computed:08x}")]
    Checksum { stored: u32, computed: u32 },
    /// The flags in the first byte contradict the versions.
    #[error("the record has the flags {stored:02x}, but its versions need {computed:02x}")]
    Flags { stored: u8, computed: u8 },
    #[error("version tag {tag} is unknown")]
    UnknownTag { tag: u64 },
    /// The dedup ids are not a list of short ids.
    #[error("invalid dedup ids: {len} bytes, expected 8 per id (at most {DEDUP_IDS_MAX}) and 24 per retried write")]
    DedupIds { len: usize },
    /// The checksum matches, but the body does not decode.
    #[error("a record of {len} bytes is malformed: {cause}")]
    Malformed { len: usize, cause: String },
}

#[cfg(test)]
mod tests {
    use super::super::{ConflictRule, Dot, History, Origin, RequestId};
    use super::*;

    fn example() -> Record {
        let mut record = Record::new();
        let mut context = History::new();
        context.insert(Dot { origin: Origin(3), counter: 8 });
        record.cover(&context);
        for (origin, value) in [(Origin(7), Some("milk")), (Origin(9), None)] {
            let value = value.map_or(Value::Tombstone, |value| Value::Live {
                bytes: Bytes::from_static(value.as_bytes()),
                attributes: Some(Box::default()),
            });
            let version = Version {
                aliases: vec![Dot { origin, counter: 2 }],
                extras: Extras::default(),
                repeated: true,
                dot: Dot { origin, counter: 4 },
                request: RequestId::new(u128::from(origin.0)),
                stamp: Stamp(6),
                value,
            };
            record.write(version, ConflictRule::Siblings);
        }
        record
    }

    #[test]
    fn a_record_and_its_digest_survive_encoding() {
        let bytes = example().encode();
        assert_eq!(Record::decode(&bytes), Ok(example()));
        assert_eq!(Record::digest_of(&bytes), Ok(example().digest()));
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let bytes = example().encode();
        for at in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[at / 8] ^= 1 << (at % 8);
            assert!(Record::decode(&Bytes::from(flipped)).is_err(), "bit {at}");
        }
    }

    #[test]
    fn every_other_first_byte_is_detected() {
        let mut bytes = example().encode().to_vec();
        for format in (0..=u8::MAX).filter(|format| *format != FORMAT) {
            bytes[0] = format;
            assert!(Record::decode(&Bytes::from(bytes.clone())).is_err(), "format {format}");
        }
    }

    #[test]
    fn a_truncated_record_is_refused() {
        let bytes = example().encode();
        for len in 0..bytes.len() {
            assert!(Record::decode(&bytes.slice(..len)).is_err(), "{len} bytes");
        }
    }
}
