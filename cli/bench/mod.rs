//! Benchmark of a running cluster.
//!
//! ```text
//!   load ─► keys with their contexts
//!   schedule (closed loop, or a rate) ─► workers = connections × depth ─► recorder ─► report
//! ```
//!
//! The benchmark client runs on one thread. Its CPU time is reported, since it competes with nodes on the same machine.

mod draw;
mod intervals;
mod keys;
mod latencies;
mod mix;
mod recorder;
mod report;
mod run;
mod schedule;
mod worker;
mod workload;

pub use intervals::Intervals;
pub use mix::{Mix, WorkloadKind, Ycsb};
pub use run::{OWN_BUCKET, run};
pub use workload::Cleanup;
pub use workload::{Values, Workload};
