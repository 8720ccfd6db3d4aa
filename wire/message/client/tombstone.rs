//! Why tombstone GC has not purged a tombstone yet.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use crate::version::Dot;

/// Requests what the tombstone of a key waits for on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    pub bucket: String,
    pub key: Bytes,
}

/// The tombstone of a key on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstoneDescription {
    pub node: NodeId,
    /// The conditions still open; empty if the node has no tombstone of the key, or is not an owner.
    pub waits_for: Vec<TombstoneWait>,
}

/// One reason to keep a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TombstoneWait {
    /// The last clock that an owner has reported is below a dot of the record.
    Clock {
        owner: NodeId,
        /// The first such dot.
        dot: Dot,
        /// The owner's counter for the origin of the dot; 0 if it has reported none.
        counter: u64,
    },
    /// The maximum write age has not passed: attempts of writes may be in flight.
    GracePeriod {
        /// Milliseconds until this wait ends. A tombstone written after the wait began needs the next wait too.
        left_ms: u64,
    },
    /// A node holds records of the slice as a fallback.
    Fallback { node: NodeId },
    /// The next complete anti-entropy exchange with a peer.
    Exchange { peer: NodeId },
    /// The tombstone is at or below the GC watermark: the scrub purges it when it reaches the key.
    Scrub,
}
