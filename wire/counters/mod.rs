//! What a node counts since its start.
//!
//! ```text
//!   coordinator ─► CoordinatorCounters ─┐
//!   replica ─────► ReplicaCounters ─────┴► figures of their shard ─► sums of all shards
//! ```
//!
//! The machines own plain structs, so that counting takes no lock and no atomic. The shell copies them to
//! where every thread can read them (`actors/shard/figures.rs`).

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
