//! A block of a change log: the entries of one bucket in one write batch, as one value of the family `index`.
//!
//! ```text
//!   key     3 u8 | bucket u32 | log number u32 | last position u64                    big-endian
//!   value   service time u32 | verified time u32 | entries …                only the verified time once it is trimmed
//!   entry   flags u8 | feed dot, if flagged | length u32 | key | length u32 | history and ballot
//! ```

use bytes::{Buf, BufMut, Bytes};

use crate::key::BucketId;
use crate::version::{FeedDot, Record};

/// The positions of a block, each of which may have an entry. A block's last position is a multiple of this.
pub const POSITIONS: u64 = 256;

/// The first byte of the keys, which [`crate::store::index`] leaves free.
const TAG: u8 = 3;

const PUSHED: u8 = 1;
const PULLED: u8 = 2;
const HAS_DOT: u8 = 4;
const HAS_EXPIRED: u8 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockKey {
    pub bucket: BucketId,
    pub log_number: u32,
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
        Some(Self { bucket, log_number: key.try_get_u32().ok()?, last: key.try_get_u64().ok()? })
    }
}

/// How a state has reached the store that logs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// The store has made the state: by a write, an expiry, or a merge of concurrent records.
    Own,
    /// By replication, read repair or hinted handoff.
    Pushed(FeedDot),
    /// From another owner, by anti-entropy or a transfer. A record without a feed dot is older than the feed.
    Pulled(Option<FeedDot>),
}

impl Arrival {
    pub fn dot(self) -> Option<FeedDot> {
        match self {
            Self::Own => None,
            Self::Pushed(dot) => Some(dot),
            Self::Pulled(dot) => dot,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The index of the entry's log in its excerpt, and the position in that log.
    pub at: (u32, u64),
    /// The verified time of the entry in seconds since 1970, or zero.
    pub time: u32,
    pub key: Bytes,
    pub arrival: Arrival,
    /// Whether a value of the replaced record had expired.
    pub has_expired: bool,
    /// What a get must reflect, from [`Record::write_outline`].
    pub outline: Bytes,
}

/// The value of a block without entries.
pub fn begin(service_time: u32, time: u32) -> Vec<u8> {
    let mut block = Vec::with_capacity(256);
    block.put_u32(service_time);
    block.put_u32(time);
    block
}

/// Adds the entry of a verified record.
pub fn append(block: &mut Vec<u8>, key: &[u8], record: &Bytes, arrival: Arrival, has_expired: bool) {
    let kind = match arrival {
        Arrival::Own => 0,
        Arrival::Pushed(_) => PUSHED,
        Arrival::Pulled(_) => PULLED,
    };
    block.put_u8(kind | arrival.dot().map_or(0, |_| HAS_DOT) | if has_expired { HAS_EXPIRED } else { 0 });
    arrival.dot().into_iter().for_each(|dot| dot.write(block));
    block.put_u32(key.len() as u32);
    block.put_slice(key);
    block.put_u32(0);
    let start = block.len();
    Record::write_outline(record, block);
    let len = (block.len() - start) as u32;
    block[start - 4..start].copy_from_slice(&len.to_be_bytes());
}

/// The seconds that the store had served when it wrote the block; `None` for a trimmed block.
pub fn service_time(mut block: &[u8]) -> Option<u32> {
    block.try_get_u32().ok().filter(|_| !block.is_empty())
}

/// What stays of a block that is trimmed.
pub fn trimmed(block: &[u8]) -> Bytes {
    Bytes::copy_from_slice(block.get(4..8).unwrap_or(block))
}

/// The verified time at which a trimmed block was written, or zero; `None` if the block is not trimmed.
pub fn time_if_trimmed(block: &[u8]) -> Option<u32> {
    block.try_into().ok().map(u32::from_be_bytes)
}

/// Passes on the entries of a block; `None` if the block is trimmed or malformed.
pub fn read((log, last, mut block): (u32, u64, Bytes), mut take: impl FnMut(Entry)) -> Option<()> {
    let _service_time = block.try_get_u32().ok()?;
    let time = block.try_get_u32().ok()?;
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
        take(Entry { at: (log, position), time, key, arrival, has_expired, outline: field(&mut block)? });
    }
    Some(())
}

fn field(block: &mut Bytes) -> Option<Bytes> {
    let len = block.try_get_u32().ok()? as usize;
    (len <= block.len()).then(|| block.split_to(len))
}
