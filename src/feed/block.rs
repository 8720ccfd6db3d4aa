//! A block of a change log: the entries that one write batch adds for one bucket. A block is stored as one value in the
//! column family `index`.
//!
//! ```text
//!   key     3 u8 | bucket u32 | log number u32 | last position u64                    big-endian
//!   value   service time u32 | verified time u32 | entries …
//!   entry   flags u8 | feed dot, if flagged | length u32 | key | length u32 | outline
//! ```
//!
//! - The *service time* counts the seconds for which the store has been in contact with a majority. The retention uses
//!   this clock, so entries don't expire while their node is down and no watch can read them.
//! - The *verified time* is the cluster's time in seconds since 1970, or zero if the node did not know that time.
//! - A *feed dot* is the log and position of a change's *original entry*, in the store that made the change.
//! - The *outline* of a record is its version vector or, in a linearizable bucket, its Paxos ballot.
//! - A *trimmed* block has outlived the retention. Its value is only the verified time.

use bytes::{Buf, BufMut, Bytes};

use crate::key::BucketId;
use crate::version::{FeedDot, Record};

/// The log positions that each block reserves, one for each possible entry. Unused positions stay empty, so a block
/// always ends at a multiple of this number.
pub const POSITIONS: u64 = 256;

/// The first byte of every block's key. No other key of [`crate::store::index`] begins with this byte.
const TAG: u8 = 3;

// The bits of an entry's `flags`.
const PUSHED: u8 = 1;
const PULLED: u8 = 2;
const HAS_DOT: u8 = 4;
const HAS_EXPIRED: u8 = 8;

/// The bytes that a new block allocates, enough for a few entries.
const INITIAL_CAPACITY: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockKey {
    pub bucket: BucketId,
    /// Counts the logs of one store from zero, so that their blocks sort from old to new.
    pub log_number: u32,
    /// The last log position that the block reserves.
    pub last: u64,
}

impl BlockKey {
    /// The key range of all blocks.
    pub const RANGE: (Bytes, Bytes) = (Bytes::from_static(&[TAG]), Bytes::from_static(&[TAG + 1]));

    pub fn to_bytes(self) -> Bytes {
        let Self { bucket, log_number, last } = self;
        [&[TAG][..], &bucket.0.to_be_bytes(), &log_number.to_be_bytes(), &last.to_be_bytes()].concat().into()
    }

    pub fn parse(key: &[u8]) -> Option<Self> {
        let mut key = key.strip_prefix(&[TAG])?;
        let bucket = BucketId(key.try_get_u32().ok()?);
        let log_number = key.try_get_u32().ok()?;
        let last = key.try_get_u64().ok()?;
        Some(Self { bucket, log_number, last })
    }
}

/// How a version of a record has reached the store that logs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// The store has created the version: by a write, an expiry, or a merge of concurrent records.
    Own,
    /// By replication, read repair or hinted handoff.
    Pushed(FeedDot),
    /// From another owner, by anti-entropy or a transfer. A record from before the feed was turned on has no dot.
    Pulled(Option<FeedDot>),
}

impl Arrival {
    /// The feed dot of the original entry; `None` if this entry is the original, or the record has no dot.
    pub fn dot(self) -> Option<FeedDot> {
        match self {
            Self::Own => None,
            Self::Pushed(dot) => Some(dot),
            Self::Pulled(dot) => dot,
        }
    }
}

/// One change of one key in a change log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub at: EntryPosition,
    /// The verified time of the entry in seconds since 1970, or zero.
    pub time: u32,
    pub key: Bytes,
    pub arrival: Arrival,
    /// Whether a value of the replaced record had expired.
    pub has_expired: bool,
    /// The version vector and ballot of the logged record. The watch must report this version or a newer one.
    pub outline: Bytes,
}

/// Where an entry lies in a member's reply, which may span several logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryPosition {
    /// The index of the entry's log in the reply.
    pub log_index: u32,
    pub position: u64,
}

/// Encodes the header of a new block, to which [`append`] adds entries. The retention counts from `service_time`, and
/// `verified_time` becomes the time of every entry. Both are in seconds.
pub fn begin(service_time: u32, verified_time: u32) -> Vec<u8> {
    let mut block = Vec::with_capacity(INITIAL_CAPACITY);
    block.put_u32(service_time);
    block.put_u32(verified_time);
    block
}

/// Encodes the entry for a newly stored `record` at the end of `block`. The caller must have verified the record's
/// checksum. `has_expired` tells whether a value of the replaced record had expired, so that a watch can tell an expiry
/// from a delete.
pub fn append(block: &mut Vec<u8>, key: &[u8], record: &Bytes, arrival: Arrival, has_expired: bool) {
    let mut flags = match arrival {
        Arrival::Own => 0,
        Arrival::Pushed(_) => PUSHED,
        Arrival::Pulled(_) => PULLED,
    };
    if has_expired {
        flags |= HAS_EXPIRED;
    }
    if let Some(dot) = arrival.dot() {
        block.put_u8(flags | HAS_DOT);
        dot.write(block);
    } else {
        block.put_u8(flags);
    }
    block.put_u32(key.len() as u32);
    block.put_slice(key);
    // The length of the outline is filled in below.
    block.put_u32(0);
    let start = block.len();
    Record::write_outline(record, block);
    let len = (block.len() - start) as u32;
    block[start - 4..start].copy_from_slice(&len.to_be_bytes());
}

/// The store's service time when it wrote the block; `None` for a trimmed block, which has only four bytes.
pub fn service_time(mut block: &[u8]) -> Option<u32> {
    let seconds = block.try_get_u32().ok()?;
    if block.is_empty() { None } else { Some(seconds) }
}

/// The marker that replaces a trimmed block: the block's verified time alone.
pub fn trimmed(block: &[u8]) -> Bytes {
    // Bytes 4 to 7 are the verified time. A shorter block is a marker already.
    Bytes::copy_from_slice(block.get(4..8).unwrap_or(block))
}

/// The verified time at which a trimmed block was written, or zero if unknown; `None` if the block is not trimmed.
pub fn time_if_trimmed(block: &[u8]) -> Option<u32> {
    // Only a trimmed block has exactly the four bytes of a `u32`.
    block.try_into().ok().map(u32::from_be_bytes)
}

/// Decodes a block, and calls `take` with each entry in order. Returns `None` if the block is trimmed or malformed.
///
/// A block stores no positions, so the caller says where the block lies: `log_index` is the index of its log in the
/// member's reply, and `last` is [`BlockKey::last`].
pub fn read(log_index: u32, last: u64, mut block: Bytes, mut take: impl FnMut(Entry)) -> Option<()> {
    let _service_time = block.try_get_u32().ok()?;
    let time = block.try_get_u32().ok()?;
    // The entries fill the block's reserved positions from the front.
    let mut position = last.saturating_sub(POSITIONS);
    while let Ok(flags) = block.try_get_u8() {
        let dot = if flags & HAS_DOT == 0 { None } else { Some(FeedDot::read(&mut block)?) };
        let arrival = match flags & (PUSHED | PULLED) {
            0 => Arrival::Own,
            PUSHED => Arrival::Pushed(dot?),
            _ => Arrival::Pulled(dot),
        };
        position = position.checked_add(1)?;
        let key = field(&mut block)?;
        let has_expired = flags & HAS_EXPIRED != 0;
        let outline = field(&mut block)?;
        take(Entry { at: EntryPosition { log_index, position }, time, key, arrival, has_expired, outline });
    }
    Some(())
}

/// Takes a length-prefixed field from the front of a block.
fn field(block: &mut Bytes) -> Option<Bytes> {
    let len = block.try_get_u32().ok()? as usize;
    if len <= block.len() { Some(block.split_to(len)) } else { None }
}
