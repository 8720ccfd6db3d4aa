//! Whole clusters of the real actors and the real client under simulated network, time and disks,
//! each run from one seed.
//!
//! ```text
//!   faults ─► saboteur ─► turmoil: nodes ◄── hosts of clients ──► history ──► checker
//!                │              │   ▲ crash and bounce       └──► trace: byte for byte
//!                │              ▼   │
//!                └───────────► disks, which outlive their nodes
//! ```
//!
//! | where | what |
//! |---|---|
//! | [`Simulation`] | a run: begin here |
//! | [`Report`] | its result |
//! | `clients/` | [`Cluster`], as a client sees it; the client that records; our own workers |
//! | `faults/` | [`Fault`] and [`Mix`]: faults, their times, and how many the owners of a key can bear |
//! | [`history`] | requests and replies, as the clients know them |
//! | [`checker`] | what no history may show |
//! | `cluster/`, `disk/`, `network/` | the nodes, and what is simulated around them |
//! | [`campaign`], [`Feature`] | the random mix of all workloads, commands and faults: `make sim` |
//! | [`scale`] | the costs of a node among hundreds: `make scale` |
//!
//! # Faults
//!
//! | of | faults |
//! |---|---|
//! | nodes | power cuts of one machine, a minority or all, with the loss of unsynced writes; killed processes; a second process on a copy of a directory |
//! | the network | pairs that are cut, cut one way or held; a node alone, halves, a ring of majorities, two halves that share a node; slow and lossy links; outgoing connections that hang; connections that break in the middle of a frame |
//! | machines | pauses, as by SIGSTOP; slow nodes; wall clocks that jump and drift |
//! | disks | slow, stuck and failing ones; unreadable and corrupt records; wiped, copied and rolled back stores; permanent node failures |
//! | actors | panics between two messages, and in the middle of their work |
//! | clients | killed processes that start again and know nothing |
//!
//! Faults that destroy records hit fewer owners of a key than an acknowledgement counted; no check is
//! loosened otherwise. A connect over a cut hangs, as in a kernel. turmoil closes the connections of a
//! crashed host, where a real machine without power falls silent.
//!
//! When all clients are done, the cluster is healed and settles for 12 s. Then every key is read from all
//! its owners and through every node, and every bucket is listed.

#![warn(missing_docs)]

pub mod campaign;
pub mod checker;
mod clients;
mod cluster;
mod convergence;
mod dice;
mod disk;
mod faults;
mod feature;
pub mod history;
mod network;
mod panics;
mod progress;
mod report;
mod run;
pub mod scale;
mod settling;
mod simulation;
mod time;
mod trace;

pub use clients::{
    BackupMachine, Call, ClientResult, Cluster, DYNAMODB_PORT, Failure, REDIS_PORT, RecordedBucket, RecordedClient,
    RetryPolicy, Sdk, WriteJournal, back_up_beside_writes, change_layouts, change_member, check_tail_latency,
    follow_after_lost_files, follow_beside_a_backup, follow_ending_histories, table_definition, work,
};
pub use clients::{Loading, VAULT, back_up_vault, create_vault, export_vault, transfer, vault_repository};
pub use convergence::Alone;
pub use dice::Dice;
pub use faults::{Fault, FaultKind, GrayFault, KeyChoice, MachineFault, Mix, Pair, Planned, links};
pub use feature::{Feature, Features};
pub use report::Report;
pub use simulation::Simulation;
pub use time::{millis, secs};
