//! Failpoints: actors that panic on demand, at once or in the middle of their work.
//!
//! ```text
//!   a test ─ panic_at(actor, Step::…, n) ─► armed while the actor runs ─► step(Step::…) × n ─► panic
//! ```
//!
//! `step` marks points where work may be half done: for example between two commands of a burst. `step` does nothing
//! without the feature `failpoints`, which is off by default.

#[cfg(not(feature = "failpoints"))]
mod absent;
#[cfg(feature = "failpoints")]
mod armed;

#[cfg(not(feature = "failpoints"))]
pub(crate) use absent::{Failpoint, Failpoints, step};
#[cfg(feature = "failpoints")]
pub use armed::Failpoints;
#[cfg(feature = "failpoints")]
pub(crate) use armed::{Failpoint, step};

/// A kind of work during which an actor can panic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A replica handles commands.
    ReplicaCommands,
    /// A replica handles completions of the store.
    ReplicaCompletions,
    /// A replica executes its effects: batches for the store, and replies.
    ReplicaEffects,
    /// A replica sends its replies, connection by connection.
    ReplicaReplies,
    /// A coordinator handles client requests.
    CoordinatorRequests,
    /// A coordinator handles replies from its replica and from peers.
    CoordinatorReplies,
    /// A coordinator executes its effects: commands, messages to peers, and replies to clients.
    CoordinatorEffects,
    /// A coordinator sends its batches, peer by peer.
    PeerBatches,
}
