//! `AntiEntropyActor` and the jobs that use its exchanges: rebuild, rebalance, scrub and tombstone GC.
//! `src/anti_entropy/` decides.

mod actor;
pub(crate) mod exchange;
mod gc;
pub(crate) mod ingestion;
pub(crate) mod key_pulls;
pub(crate) mod record_pulls;
pub(crate) mod recovery;
mod release;
pub(crate) mod scrub;
pub(crate) mod slice_pages;
pub(crate) mod streams;
pub(crate) mod tombstones;
mod transfer;
pub(crate) mod trees;

pub use actor::AntiEntropyActor;
pub use gc::GcActor;
pub use recovery::recover;
pub use release::release_slices;
pub use scrub::scrub;
pub use tombstones::purge_tombstones;
pub use transfer::TransferActor;
