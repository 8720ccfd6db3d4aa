//! Tombstone GC by slice clocks (`docs/internals/TOMBSTONE_GC.md`).
//!
//! A slice clock says which writes an owner has processed. The minimum over all owners (the *floor*) becomes the GC
//! watermark after a grace period, and tombstones at or below the watermark are purged.

mod clocks;
mod collector;
mod copies;
mod generations;
mod origins;
mod slice_clock;
mod tombstone_scan;
mod tombstones;
mod watermark;

pub use clocks::ClockKey;
pub use clocks::{ClockChange, Clocks};
pub use collector::{Collector, GcRound};
pub use copies::{CopyCheck, CopyError, Greeting, OutdatedStore};
pub use generations::{GENERATION_ORIGINS, closable_before};
pub use origins::OriginClosing;
pub use slice_clock::SliceClock;
pub use tombstone_scan::{TombstonePage, TombstoneScans};
pub use tombstones::is_below_watermark;
pub use tombstones::{GcRounds, KeptTombstone};
pub use watermark::{SliceClocks, common_clock};
