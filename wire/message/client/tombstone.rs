//! Why an owner still has the record of a deleted key.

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
    /// What has to happen next; empty if the node has no tombstone of the key, or is no owner.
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
    /// Attempts of writes may be in flight.
    GracePeriod {
        /// Milliseconds until the node goes on. A tombstone that is newer than this wait needs the next one, too.
        left_ms: u64,
    },
    /// A node holds records of the slice in place of an owner.
    Fallback { node: NodeId },
    /// The next complete comparison with a peer.
    Exchange { peer: NodeId },
    /// Nothing needs it: the scrub removes it when it comes to the key.
    Scrub,
}
