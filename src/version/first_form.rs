//! The records of the first form of store format 9 and backup format 2, whose header ends with the digest.

use bytes::Bytes;

use super::encoding::{LIVE_AT, with_checksum};
use super::{Record, RecordHeader};

/// The MessagePack header of an array of four fields, and of one with a feed dot as the fifth. In the present form, this
/// byte begins a length, which would be over 2 GiB.
const BODY_STARTS: [u8; 2] = [0x94, 0x95];

impl Record {
    /// The present form of a record in the first form. `None` for any other record: a new checksum would hide damage.
    pub fn of_first_form(record: &[u8]) -> Option<Bytes> {
        if !BODY_STARTS.contains(record.get(LIVE_AT)?) || Self::check(record).is_err() {
            return None;
        }
        let (header, body) = record.split_at(LIVE_AT);
        let with_live = |live: u32| with_checksum([header, &live.to_be_bytes(), body].concat());
        // Only the length comes from a new encoding, which would drop the feed dot and the mark of a vote.
        let encoded = Self::decode(&with_live(0)).ok()?.encode();
        Some(with_live(RecordHeader::of(&encoded)?.live_len.map_or(0, |len| len + 1)))
    }
}
