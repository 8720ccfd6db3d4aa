//! The number of the last group commit, in each family that a clock speaks of (decision 69).
//!
//! RocksDB flushes each family at its own times, and only the log makes them agree. The synced mark can't show a loss
//! that ends behind the last flush, nor any after a power cut has left an older mark.

use cartwheel::store::Family;

/// The families whose numbers must be equal.
pub(crate) const FAMILIES: [Family; 3] = [Family::Objects, Family::Trees, Family::Meta];

/// After every key of these families, and after the end of every range.
pub(crate) const KEY: [u8; 16] = [u8::MAX; 16];
