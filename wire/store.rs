//! The facts that a node reports about its store.

use serde::{Deserialize, Serialize};

use crate::node::{IncarnationId, StoreId};

// Disk usage of a store, and the watermarks at which a node stops taking data.
//
// ```text
//   free space    pressure     stops
//   < 2 reserves  low          transfers to this node, hints
//   < 1 reserve   full         writes that grow a record, if this node coordinates them or would count for them
//   < 1/2 reserve exhausted    replica writes that grow a record, unless a get needs them
//   < the floor   below floor  every write of a new value, unless its record shrinks
// ```
//
// A node serves deletes, and gets of the records that it has, however full its disk is.

/// The largest default reserve: room for days of deletes, and for the writes in flight.
const RESERVE_BYTES_MAX: u64 = 2 << 30;

/// The default reserve of a small file system is its size divided by this.
const RESERVE_SHARE: u64 = 10;

/// The floor is the reserve divided by this.
const FLOOR_SHARE: u64 = 8;

/// The largest floor: room for the tombstones of some hundred thousand deletes.
const FLOOR_BYTES_MAX: u64 = 64 << 20;

/// The size of a store, and the free space of its file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DiskUsage {
    /// The bytes of tables and logs.
    pub data_bytes: u64,
    /// The free bytes of the file system, less the space that the store's next flush and compaction may take.
    pub free_bytes: u64,
    /// Puts are refused below this many free bytes (`storage.reserve_bytes`).
    pub reserve_bytes: u64,
}

/// How full a disk is. Each level adds to the restrictions of the previous levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DiskPressure {
    /// Nothing is refused.
    #[default]
    Normal,
    /// The node takes no transfers, and stores no hints.
    Low,
    /// The node does not count for the quorum of a write that grows a record.
    Full,
    /// The node's replicas let a record grow only for a get.
    Exhausted,
    /// The node's replicas store a new value only if its record shrinks.
    BelowFloor,
}

impl std::fmt::Display for DiskPressure {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Normal => "nothing is refused",
            Self::Low => "transfers and hints stop",
            Self::Full => "puts that add data are refused",
            Self::Exhausted => "puts and repairs that add data are refused",
            Self::BelowFloor => "puts and repairs are refused, unless they free space",
        })
    }
}

impl DiskUsage {
    /// The reserve for a file system of `total_bytes`, if `storage.reserve_bytes` is not set.
    pub fn default_reserve(total_bytes: u64) -> u64 {
        (total_bytes / RESERVE_SHARE).min(RESERVE_BYTES_MAX)
    }

    /// The disk pressure: the lowest watermark that the free space has dropped below.
    pub fn pressure(&self) -> DiskPressure {
        match self.free_bytes {
            free if free < (self.reserve_bytes / FLOOR_SHARE).min(FLOOR_BYTES_MAX) => DiskPressure::BelowFloor,
            free if free < self.reserve_bytes / 2 => DiskPressure::Exhausted,
            free if free < self.reserve_bytes => DiskPressure::Full,
            free if free < self.reserve_bytes.saturating_mul(2) => DiskPressure::Low,
            _ => DiskPressure::Normal,
        }
    }

    /// Returns `usage` if the disk is at `pressure` or fuller.
    pub fn reaches(usage: Option<Self>, pressure: DiskPressure) -> Option<Self> {
        usage.filter(|usage| usage.pressure() >= pressure)
    }

    /// The bytes that transfers can add before the disk reaches the low watermark.
    pub fn transfer_capacity(&self) -> u64 {
        let watermark = self.reserve_bytes.saturating_mul(2);
        self.free_bytes.saturating_sub(watermark)
    }
}

/// A moment in the life of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreAge {
    pub store: StoreId,
    /// The sequence number of the node's start on this store.
    pub start: u64,
    /// The process of that start. A copy of the store may have had another process with the same start number.
    pub incarnation: IncarnationId,
    /// The number of anti-entropy exchanges since the node's start.
    pub exchanges: u64,
}

impl StoreAge {
    /// Whether both ages are of the same store, and this one is the earlier.
    pub fn is_before(self, other: Self) -> bool {
        self.store == other.store && (self.start, self.exchanges) < (other.start, other.exchanges)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_pressure_stops_transfers_first_then_puts_then_repairs() {
        let at = |free_bytes| DiskUsage { data_bytes: 0, free_bytes, reserve_bytes: 100 };
        let levels = [200, 199, 100, 99, 50, 49, 12, 11].map(|free| at(free).pressure());
        use DiskPressure::{BelowFloor, Exhausted, Full, Low, Normal};
        assert_eq!(levels, [Normal, Low, Low, Full, Full, Exhausted, Exhausted, BelowFloor]);
        let large = |free_bytes| DiskUsage { data_bytes: 0, free_bytes, reserve_bytes: 1 << 40 };
        assert_eq!([large(64 << 20), large((64 << 20) - 1)].map(|disk| disk.pressure()), [Exhausted, BelowFloor]);
        assert_eq!([at(250), at(150)].map(|at| at.transfer_capacity()), [50, 0]);
    }
}
