//! Hinted handoff (the Dynamo paper, 4.6; REPLICATION.md, "Hints"): the stats and the quota of a node's hints.
//!
//! ```text
//!   stored hints ─► HintScan ─► HintCounts ─► HintQuota ─► replicas: a hint, or a dirty slice
//!                                    └─► HintStats ◄─ deliveries
//! ```
//!
//! The replicas write the hints, and `coordination/handoff.rs` delivers one record.
//!
//! A write does not know whether its hint is new, so an exact count would need a read before each hint, and a
//! correction after each crash. The counts therefore come from scans, and the quota is approximate.

mod counts;
mod quota;
mod stats;

pub use counts::{HintCounts, OwnerHints};
pub use quota::{HintBounds, HintQuota};
pub use stats::HintScan;
pub use stats::HintStats;
