//! The counters of a node since its start.
//!
//! ```text
//!   coordinator ─► CoordinatorCounters ─┐
//!   replica ─────► ReplicaCounters ─────┴► stats of their shard ─► sums of all shards
//! ```
//!
//! The state machines count in plain structs, which need no lock and no atomic. The actors copy the counters to shared
//! stats that every thread can read (`actors/shard/stats.rs`).

mod coordinator;
mod latencies;
mod outcomes;
mod replica;
mod scrub;
mod siblings;

pub use coordinator::{CoordinatorCounters, OverloadCounters, RequestCounters};
pub use latencies::{LatencyCounters, RequestLatencies};
pub use outcomes::{OutcomeCounters, RefusalCounters};
pub use replica::ReplicaCounters;
pub use scrub::ScrubCounters;
pub use siblings::SiblingCounters;
