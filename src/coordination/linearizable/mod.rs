//! The coordinator as the proposer of linearizable buckets (CONSENSUS.md). The rules of a register are in `consensus/register/`.
//!
//! The path of a request:
//!
//! 1. A get tries a quorum read first, if this node owns the key and is not proposing for it. If a quorum has voted for
//!    the local record, the get is normally answered from that record.
//! 2. All other gets, and all writes, are *dispatched* to the key's proposer. If that is another node, the request is
//!    forwarded.
//! 3. The proposer waits until it has won a round and the key's previous batch has ended. It then proposes the request,
//!    and replies once a quorum agrees.
//! 4. After a failed attempt, the request returns to step 2.
//!
//! Terms:
//!
//! - Each key is a CASPaxos *register*, and its owners are the Paxos *acceptors*.
//! - A *slice* is the part of a partition that is in one keyspace.
//! - A *round* is the term of one proposer in one slice. As in Multi-Paxos, one Prepare serves many writes.
//! - A *ballot* is a round and a sequence number. A *vote* is a record that an acceptor has stored for an Accept.
//! - A *batch* is the requests for one key that are proposed together.
//! - A *poll* sends one request to the acceptors, and counts their replies.
//! - While a partition moves, its *stage* says if a quorum needs a majority of the old owners, the new ones, or both.
//! - A write is *in doubt* if an attempt may have been applied. The register recognizes the write's retry
//!   by its *dedup entries*: the ids and outcomes of its recent writes.

mod ahead;
mod blocked;
mod dispatch;
mod poll;
mod polling;
mod proposer;
mod request;
mod routing;
mod state;
mod table;

pub(crate) use request::check_item;
pub(super) use state::Linearizable;
pub use table::retry_window_ms;
