//! The memory of a node, and how it is divided.
//!
//! ```text
//!   "50%" or "512MiB" ─► bytes ─► reserve, memtables ─► the rest: whole records,
//!                                                       and a few blocks of files
//! ```

use serde::{Deserialize, Deserializer, de};

const MIB: u64 = 1024 * 1024;

/// The smallest budget. With less memory, the memtables would be flushed to disk all the time.
pub(super) const BYTES_MIN: u64 = 16 * MIB;

/// The largest share of the machine's memory: the kernel needs memory too.
pub(super) const PERCENT_MAX: u8 = 90;

/// The largest memtable. A larger memtable would save compactions, but lengthen the log that a restart replays.
const MEMTABLE_BYTES_MAX: u64 = 32 * MIB;

/// A memtable takes at most 1/32 of the budget. All memtables together may take eight times that size.
const MEMTABLE_PART: u64 = 32;
const MEMTABLES_PARTS: u64 = 8;

/// The memory reserved for the program, its threads and its Merkle trees.
const FIXED_BYTES: u64 = 96 * MIB;

/// 1/5 of the budget is for memory that grows with data and load: SST filters and indexes, requests in flight, the
/// outcome caches, and freed memory that the allocator still holds.
const GROWING_PART: u64 = 5;

/// Clients may hold as much as the growing part, within these bounds. The lower one has room for the longest request.
const CLIENT_BYTES_MIN: u64 = 64 * MIB;
const CLIENT_BYTES_MAX: u64 = 2048 * MIB;

/// The budget for each connection. The buffers of a busy connection, which no share counts, take about half of this.
const BYTES_PER_CONNECTION: u64 = 256 * 1024;
const CONNECTIONS_MIN: u32 = 2048;

/// The block cache gets 1/16 of the cache memory. Only partitioned buckets cache blocks of records.
const BLOCKS_PART: u64 = 16;

/// A budget as it is configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryBudget {
    /// A percentage of the machine's memory.
    Percent(u8),
    Bytes(u64),
}

/// The division of a memory budget between caches and memtables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryParts {
    /// The size of the record cache in bytes, over all shards.
    pub record_cache: u64,
    /// The size of the SST block cache in bytes.
    pub block_cache: u64,
    /// Bytes of the largest memtable.
    pub memtable: u64,
    /// The most bytes of requests, replies and watches, over all ports.
    pub clients: u64,
    /// The most connections of clients, over all ports.
    pub connections: u32,
}

/// A memory budget that does not fit this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemoryError {
    #[error(
        "memory.budget = {budget} is {} MiB of the {} MiB here: a node needs at least {}",
        .bytes / MIB, .present / MIB, BYTES_MIN / MIB
    )]
    TooSmall {
        budget: MemoryBudget,
        bytes: u64,
        /// The memory of the machine.
        present: u64,
    },
    #[error(
        "memory.budget = {budget} is over {PERCENT_MAX}% of the {} MiB here: the node and the kernel need the rest",
        .present / MIB
    )]
    TooLarge {
        budget: MemoryBudget,
        /// The memory of the machine.
        present: u64,
    },
}

impl MemoryBudget {
    /// Parses a percentage, or bytes with a unit.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(percent) = text.strip_suffix('%') {
            let percent = percent.parse().ok()?;
            return (1..=PERCENT_MAX).contains(&percent).then_some(Self::Percent(percent));
        }
        let bytes = cartwheel_wire::units::size(text).ok()?;
        (bytes >= BYTES_MIN).then_some(Self::Bytes(bytes))
    }

    /// The budget per node, if `nodes` nodes share this budget on one machine.
    #[must_use]
    pub fn for_each_of(self, nodes: u8) -> Self {
        match self {
            Self::Percent(percent) => Self::Percent((percent / nodes.max(1)).max(1)),
            Self::Bytes(bytes) => Self::Bytes(bytes / u64::from(nodes.max(1))),
        }
    }

    /// Divides the budget on a machine with `present` bytes of memory.
    pub fn divide(self, present: u64) -> Result<MemoryParts, MemoryError> {
        let budget = self;
        let bytes = match self {
            Self::Percent(percent) => present / 100 * u64::from(percent),
            Self::Bytes(bytes) => bytes,
        };
        if bytes > present / 100 * u64::from(PERCENT_MAX) {
            return Err(MemoryError::TooLarge { budget, present });
        }
        if bytes < BYTES_MIN {
            return Err(MemoryError::TooSmall { budget, bytes, present });
        }
        let memtable = MEMTABLE_BYTES_MAX.min(bytes / MEMTABLE_PART);
        let reserve = FIXED_BYTES.min(bytes / 3) + bytes / GROWING_PART;
        let caches = bytes - reserve - memtable * MEMTABLES_PARTS;
        Ok(MemoryParts {
            record_cache: caches - caches / BLOCKS_PART,
            block_cache: caches / BLOCKS_PART,
            memtable,
            clients: (bytes / GROWING_PART).clamp(CLIENT_BYTES_MIN, CLIENT_BYTES_MAX),
            connections: u32::try_from(bytes / BYTES_PER_CONNECTION).unwrap_or(u32::MAX).max(CONNECTIONS_MIN),
        })
    }
}

/// The same default as in `config/default.toml`.
impl Default for MemoryBudget {
    fn default() -> Self {
        Self::Percent(50)
    }
}

impl std::fmt::Display for MemoryBudget {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Percent(percent) => write!(out, "{percent}%"),
            Self::Bytes(bytes) => write!(out, "{}MiB", bytes / MIB),
        }
    }
}

impl<'de> Deserialize<'de> for MemoryBudget {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let text = String::deserialize(input)?;
        Self::parse(&text).ok_or_else(|| de::Error::custom("not a share of memory"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_is_a_percentage_or_bytes_with_a_unit() {
        assert_eq!(MemoryBudget::parse("50%"), Some(MemoryBudget::Percent(50)));
        let half = MemoryBudget::Bytes(512 * MIB);
        assert_eq!(MemoryBudget::parse("512MiB"), Some(half));
        assert_eq!(half.to_string(), "512MiB");
        assert_eq!(MemoryBudget::parse("1 GB"), Some(MemoryBudget::Bytes(1_000_000_000)));
        for wrong in ["", "%", "0%", "91%", "512", "15MiB", "1G", "99999999999999GiB"] {
            assert_eq!(MemoryBudget::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn the_parts_of_a_budget_leave_a_reserve() {
        for bytes in [BYTES_MIN, 512 * MIB, 8 * 1024 * MIB] {
            let parts = MemoryBudget::Bytes(bytes).divide(16 * 1024 * MIB).unwrap();
            let whole = parts.record_cache + parts.block_cache + 8 * parts.memtable;
            assert!(whole < bytes / 5 * 4 && whole > bytes / 5 * 2, "{parts:?}");
        }
    }

    #[test]
    fn the_limit_of_connections_grows_with_the_budget() {
        for (mib, connections) in [(64, 2048), (512, 2048), (4096, 16_384)] {
            assert_eq!(MemoryBudget::Bytes(mib * MIB).divide(16 * 1024 * MIB).unwrap().connections, connections);
        }
    }

    #[test]
    fn a_memory_budget_too_small_or_too_large_is_refused_with_both_figures() {
        let refused = |budget: MemoryBudget, present| budget.divide(present).unwrap_err().to_string();
        assert_eq!(
            refused(MemoryBudget::Percent(5), 256 * MIB),
            "memory.budget = 5% is 12 MiB of the 256 MiB here: a node needs at least 16"
        );
        assert_eq!(
            refused(MemoryBudget::Bytes(1024 * MIB), 1024 * MIB),
            "memory.budget = 1024MiB is over 90% of the 1024 MiB here: the node and the kernel need the rest"
        );
    }
}
