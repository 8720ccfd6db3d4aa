//! The number of the last group commit, in each column family that slice clocks depend on (decision 69).
//!
//! RocksDB flushes each family independently, and only the log keeps them consistent. The synced mark can't reveal a
//! loss if one family has flushed the last synced write, nor after a power cut has left an older mark.

use cartwheel::store::Family;

/// The families whose numbers must be equal.
pub(crate) const FAMILIES: [Family; 3] = [Family::Objects, Family::Trees, Family::Meta];

/// Sorts after every key of these families, and after the end of every range.
pub(crate) const KEY: [u8; 16] = [u8::MAX; 16];
