//! Benchmark of a running cluster.
//!
//! ```text
//!   load ─► keys with their contexts
//!   schedule (closed loop, or a rate) ─► threads, each with some connections × depth workers ─► recorders ─► report
//! ```
//!
//! The CPU time of the benchmark is reported, since it competes with nodes on the same machine.

mod draw;
mod intervals;
mod keys;
mod latencies;
mod mix;
mod nodes;
mod recorder;
mod report;
mod run;
mod schedule;
mod threads;
mod worker;
mod workload;

pub use intervals::Intervals;
pub use mix::{Mix, WorkloadKind, Ycsb};
pub use run::{INTERRUPTED, run};
pub use workload::Cleanup;
pub use workload::{OWN_BUCKET, Values, Workload};
