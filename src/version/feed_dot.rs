//! The feed dot of a record: the entry of a change log that has first reported the record's state (REPLICATION.md,
//! "Change feed").
//!
//! ```text
//!   log u64 | position u64 | seconds since 1970 u32 | time is verified u8          big-endian
//! ```

use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};

use crate::time::WallTime;

/// The change log of one start of one store. All logs of a store have the same upper half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LogId(pub u64);

impl LogId {
    pub fn store(self) -> u32 {
        (self.0 >> 32) as u32
    }
}

/// A cluster time in seconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeedTime {
    pub seconds: u32,
    pub is_verified: bool,
}

impl FeedTime {
    pub fn new(time: WallTime, is_verified: bool) -> Self {
        Self { seconds: u32::try_from(time.0 / 1000).unwrap_or(u32::MAX), is_verified }
    }

    /// Zero for a time that is not verified.
    pub fn verified_seconds(self) -> u32 {
        if self.is_verified { self.seconds } else { 0 }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FeedDot {
    pub log: LogId,
    pub position: u64,
    pub time: FeedTime,
}

impl FeedDot {
    pub const LEN: usize = 21;

    /// The dot of a state that only a fallback has stored. No cursor covers this dot.
    pub const UNLOGGED: Self = Self { log: LogId(0), position: 0, time: FeedTime { seconds: 0, is_verified: false } };

    pub fn write(self, out: &mut Vec<u8>) {
        out.put_u64(self.log.0);
        out.put_u64(self.position);
        out.put_u32(self.time.seconds);
        out.put_u8(self.time.is_verified.into());
    }

    pub fn read(bytes: &mut impl Buf) -> Option<Self> {
        let log = LogId(bytes.try_get_u64().ok()?);
        let position = bytes.try_get_u64().ok()?;
        let time = FeedTime { seconds: bytes.try_get_u32().ok()?, is_verified: bytes.try_get_u8().ok()? != 0 };
        Some(Self { log, position, time })
    }
}
