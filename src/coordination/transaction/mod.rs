//! Transactions across the keys of linearizable buckets (docs/internals/TRANSACTIONS.md).
//!
//! Intents and a transaction record, as in Percolator (Peng and Dabek, OSDI 2010, section 2.2) and CockroachDB (Taft et
//! al., SIGMOD 2020, section 3.1), but each of them is a CASPaxos register, and no timestamp orders transactions.
//!
//! ```text
//!   coordinator ── Begin ─────► transaction record: pending
//!               ── Prepare ───► each key: checks its condition, and stores an intent
//!               ── Decide ────► transaction record: committed          the client gets its reply
//!               ── Resolve ───► each key: applies its intent
//!               ── Finish ────► transaction record: expires in ten minutes
//! ```
//!
//! The machines here return sets of steps, and take all their replies at once. `consensus/register/` applies the steps.

mod coordinator;
mod key_locks;
mod plan;
mod progress;
mod resolution;
mod snapshot;
#[cfg(test)]
pub(crate) mod tests;

pub use coordinator::{Committed, Transaction};
pub use key_locks::{ContendedKeys, KeyLocks};
pub use plan::{Plan, PlannedItem};
pub use progress::RunningAttempts;
pub use resolution::{KeyStep, Resolution, UnresolvedTransaction};
pub use snapshot::{Compared, SnapshotRead};
