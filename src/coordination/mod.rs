//! Coordination: each get, put or delete of a client runs as a state machine that talks to the key's owners.
//!
//! ```text
//!   write    local replica mints and queues ─► record to the other owners ─► W places ─► reply
//!                                               └─► one is down: to a fallback, with a hint ─┘
//!   read     local replica ─► digest to the others ─► R places agree ────────────────► reply
//!                                               └─► they differ: merge, write back to W ─┘
//!   if       a conditional write: promises ─► read ─► write ─► release
//!   forward  this node is no owner: the first available owner coordinates, or else a fallback
//!   repair   after a read or write that found a corrupt record: all other owners ─► their merge
//!   hints    after a write that owners have missed: the local replica stores a hint for each
//!   handoff  a hint's record to its owner, synced ─► the hint is removed
//! ```
//!
//! Operations live in a slab, under ids that are never reused. A replica's reply counts once, and only if a request to
//! that replica is in flight. After replying to the client, an operation stays until none of its requests is in flight:
//! late replies still trigger read repair, and credits are released exactly once.

mod client_write;
mod conditional;
mod corrupt_repair;
mod explaining;
mod fallbacks;
mod forward;
mod handoff;
mod hinting;
mod latency;
mod linearizable;
pub mod listing;
pub mod load;
mod machine;
mod operation;
mod options;
mod out_of_space;
mod peers;
mod plan;
pub mod query;
mod reachable;
mod read;
mod read_first;
mod read_merge;
mod read_repair;
mod read_reply;
mod repair_start;
mod replica_set;
mod request;
pub mod retries;
mod slab;
mod step;
pub mod transaction;

pub mod watch_scan;
mod write;

pub use handoff::{Known, Missed};
pub(crate) use linearizable::check_item;
pub use linearizable::retry_window_ms;
pub use machine::Coordinator;
pub use options::CoordinatorOptions;
pub use peers::PeerCredits;
pub use plan::{check_forwarded_write, time_to_answer};
pub(crate) use read_reply::{observed_of, values_of};
pub use request::{ClientRequest, EncodedRequest, KeyRequest};
pub use step::Effect;
