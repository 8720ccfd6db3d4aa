//! The node, as an extension's actor sees it.

use std::sync::Arc;

use cartwheel::node::NodeId;
use cartwheel::store::ReplicaStore;
use cartwheel::util::RestartRule;

use super::data::Data;
use super::store::ExtensionStore;
use crate::bridge::Peers;
use crate::runtime::{Clock, EntropySource, Shards};
use crate::supervision::Supervision;

/// An extension's handle on its node; cheap to clone, and kept across restarts.
#[derive(Clone)]
pub struct NodeHandle {
    pub(crate) node: NodeId,
    pub(crate) peers: Peers,
    pub(crate) data: Data,
    pub(crate) store: ExtensionStore,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn EntropySource>,
}

impl NodeHandle {
    /// The id of this node.
    pub fn id(&self) -> NodeId {
        self.node
    }

    /// Calls any node, including this node. [`Peers::nodes`] lists only the other nodes.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Access to the cluster's keys, as for a client.
    pub fn data(&self) -> &Data {
        &self.data
    }

    /// The extension's own data on this node: its column family.
    pub fn store(&self) -> &ExtensionStore {
        &self.store
    }

    /// The node's clock, which a simulation replaces.
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    /// The source of random numbers, which a simulation seeds.
    pub fn entropy(&self) -> &Arc<dyn EntropySource> {
        &self.entropy
    }
}
/// Supervision, store and threads for extensions.
pub struct Environment {
    /// Counts restarts.
    pub supervision: Arc<Supervision>,
    /// Stores the extensions' column families.
    pub store: Arc<dyn ReplicaStore>,
    /// Runs each extension on its own thread.
    pub shards: Arc<dyn Shards>,
    /// The restart budget of each extension.
    pub rule: RestartRule,
}
