//! Repair of records that owners have missed: by hints, and by comparing trees.

mod anti_entropy;
mod comparison;
mod deliveries;
mod dirty_marks;
mod foreground;
mod hint_store;
mod pulls;
mod record_pulls;
mod scrub;
mod strays;
mod tombstones;
mod trees;

pub use anti_entropy::{AntiEntropyActor, AntiEntropyParts};
pub use hint_store::{HintStoreActor, HintStoreParts};
pub use scrub::ScrubActor;
