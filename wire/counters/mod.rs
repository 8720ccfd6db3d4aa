//! The counters of a node since its start.
//!
//! ```text
//!   coordinator ─► CoordinatorCounters ─┐
//!   replica ─────► ReplicaCounters ─────┴► stats of their shard ─► sums of all shards
//! ```
//!
//! The state machines own plain structs, so that counting takes no lock and no atomic. The shell copies them to stats
//! that every thread can read (`actors/shard/stats.rs`).

mod coordinator;
mod outcomes;
mod replica;
mod scrub;
mod siblings;

pub use coordinator::{CoordinatorCounters, OverloadCounters, RequestCounters};
pub use outcomes::OutcomeCounters;
pub use replica::ReplicaCounters;
pub use scrub::ScrubCounters;
pub use siblings::SiblingCounters;
