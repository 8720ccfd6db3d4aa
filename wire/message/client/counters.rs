//! The counters of a node.

use serde::{Deserialize, Serialize};

use super::{HintsForOwner, PeerStatus};
use crate::counters::{CoordinatorCounters, OutcomeCounters, ReplicaCounters, ScrubCounters};
use crate::node::NodeId;
use crate::store::DiskUsage;

/// Requests the counters of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {}

/// The counters of a node since its start, and its hints and peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CountersDescription {
    pub node: NodeId,
    pub coordinators: CoordinatorCounters,
    pub replicas: ReplicaCounters,
    /// The contents of the node's store; `None` until the scrub has completed one pass.
    pub scrubbed: Option<ScrubCounters>,
    /// The size of the node's store and the free space; `None` for a store without a disk.
    pub disk: Option<DiskUsage>,
    /// The list requests of clients, by outcome.
    pub lists: OutcomeCounters,
    /// Restarts by the name of the actor.
    pub restarts: Vec<(String, u64)>,
    pub gossip_rounds: u64,
    /// One entry for each owner with pending hints, or with deliveries since the start.
    pub hints: Vec<HintsForOwner>,
    /// One entry per peer.
    pub peers: Vec<PeerStatus>,
}
