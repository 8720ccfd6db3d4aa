//! The number of the last group commit, stored in each column family that slice clocks depend on (decision 69).
//!
//! RocksDB flushes each family independently, so different numbers reveal a lost log. The synced mark misses such a
//! loss if one family has flushed the last synced write, or if a power cut has left an older mark.

use cartwheel::store::Family;

/// The families whose commit numbers must be equal.
pub(crate) const FAMILIES: [Family; 3] = [Family::Objects, Family::Trees, Family::Meta];

/// The key of the commit number. It sorts after every other key in these families, and after every range's end.
pub(crate) const KEY: [u8; 16] = [u8::MAX; 16];
