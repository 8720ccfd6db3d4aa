//! Why tombstone GC has not purged a tombstone yet.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use crate::version::Dot;

/// Asks one node why tombstone GC has not yet purged the tombstone of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    pub bucket: String,
    pub key: Bytes,
}

/// The tombstone of a key on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstoneDescription {
    pub node: NodeId,
    /// The conditions that are not met yet; empty if the node has no tombstone of the key, or is not an owner.
    pub waits_for: Vec<TombstoneWait>,
}

/// One reason to keep a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TombstoneWait {
    /// The slice clock that an owner last reported does not cover a dot of the tombstone.
    Clock {
        owner: NodeId,
        /// The first dot that the owner's clock does not cover.
        dot: Dot,
        /// The owner's counter for the origin of the dot; 0 if the owner has reported none.
        counter: u64,
    },
    /// The maximum write age has not passed, so retries of older writes may still be in flight.
    GracePeriod {
        /// Milliseconds until the grace period ends. A tombstone written during this period waits for the next too.
        left_ms: u64,
    },
    /// A node holds records of the slice as a fallback.
    Fallback { node: NodeId },
    /// Tombstone GC waits for the next complete anti-entropy exchange with this peer.
    Exchange { peer: NodeId },
    /// The tombstone is at or below the GC watermark, and is purged when the scrub reaches the key.
    Scrub,
}
