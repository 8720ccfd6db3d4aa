//! Queries: a range of one partition key, from the owners of its slice (docs/internals/TRANSACTIONS.md, "Queries").
//!
//! ```text
//!   QueryPage ── ReplicaQuery ──► a quorum of the owners: keys with their ballots or digests; one owner adds the records
//!             ── Get ───────────► each key on which the quorum does not agree
//!             ── TombstonesConfirm ► all owners: long runs of tombstones, which later queries skip
//! ```

mod item;
mod page;
mod prefix_scan;
mod round;
#[cfg(test)]
mod tests;
mod tombstone_runs;

pub(super) use item::got_of;
pub use page::QueryPage;
pub use prefix_scan::PrefixScan;
pub use round::{Found, QueryRound, Reading, RoundEnd};
