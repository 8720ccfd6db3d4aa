//! The actors of Cartwheel: the I/O shell around the deterministic core.
//!
//! ```text
//!   node                                                      lost in a restart
//!   ├── ring             layout and cluster metadata          nothing: it rereads the store
//!   ├── layout sync      fetches layouts, advances phases     requests in flight, repeated later
//!   ├── gossip           members, and their heartbeats        nothing: it keeps the newest list
//!   ├── clock watch      offsets of the peers' clocks         nothing: it measures again
//!   ├── monitor          finds sick nodes and slow links      the ranking of peers, until the next stall
//!   ├── resolver         resolves abandoned transactions      resolutions, repeated for the next blocked request
//!   ├── scheduler        admits and throttles job steps       requests for steps, repeated by the jobs
//!   ├── transfer         rebuild and rebalance                an exchange, repeated later
//!   ├── recovery         fences and rebuilds registers        an attempt, repeated later
//!   ├── catch-up         ends the pulls of proposers          an attempt, repeated after the next pull
//!   ├── dedup backfill   pulls dedup histories from owners    a backfill, repeated later
//!   ├── hint store       hinted handoff                       pulls in progress, repeated later
//!   ├── cleanup          drains slices that are not owned     a pass, repeated later
//!   ├── release          reports former slices as empty       nothing
//!   ├── deleted buckets  discards their records               a sweep, begun again
//!   ├── expiry           deletes expired versions             a step, repeated later
//!   ├── local indexes    purges the removals of entries       a pass, begun again
//!   ├── trim             trims the change log                 a pass, begun again
//!   ├── bucket sizes     estimates for quotas and metrics     an estimate, repeated at once
//!   ├── tails            follows change logs for watches      the cached entries
//!   ├── log ends         inherits the ends of change logs     its calls, repeated at once
//!   ├── anti-entropy     repair between owners                an exchange, repeated later
//!   ├── gc               the GC watermark; purges tombstones  a round, begun again
//!   ├── tombstones       purges indexed tombstones            a scan, begun again
//!   ├── scrub            checksums; prunes dedup ids          its position in the store
//!   ├── compaction       upgrades the files; erasure          a step, begun again
//!   ├── drainer          the histories of buckets             the progress since its last segment
//!   ├── leases           ends those of backups and loads      how long it has seen each lease
//!   ├── indexer          the indexes of DynamoDB tables       the progress since its last stored cursor
//!   ├── extension × m    actors of other crates, on threads of their own
//!   └── shard × k
//!       ├── replica      records on their way to the store    unacknowledged writes
//!       ├── coordinator  operations in flight                 operations, which clients may retry
//!       └── link × peer  one connection                       requests in flight on it, which fail
//! ```
//!
//! ARCHITECTURE.md describes the folders.
//!
//! Every actor is supervised: a panic loses the message being handled, and the actor restarts. An extension restarts
//! after a backoff, and is stopped if it fails too often, while the node continues. Each connection is a task, and a
//! panic in that task closes the connection.

mod admin;
mod anti_entropy;
mod auth;
mod background;
pub mod bridge;
mod cluster;
mod consensus;
mod coordination;
#[warn(missing_docs)]
pub mod extension;
pub mod failpoints;
mod feed;
mod frames;
mod gossip;
mod hints;
mod maintenance;
pub mod node;
mod replica;
mod ring;
pub mod runtime;
mod server;
mod shard;
pub mod supervision;

pub use admin::HostFacts;
pub use auth::{AuthStats, Caller};
pub use coordination::{QuerySource, TransactionOutcome};
pub use frames::{grow_input, shrink_input};
pub use gossip::Members;
pub use ring::reason_of_refusal;
pub use server::{Acceptor, ConnectionState, Gateway, KeyCall, KeyError, NodeStats, Slot, refuse_protocol};
