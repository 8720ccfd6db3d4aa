//! Shuts down a force-removed node: the cluster has continued without it.
//!
//! A force-removed node keeps its data but never serves again. Otherwise its clients would read stale values, and
//! several force-removed nodes could commit layouts of their own (split brain).

use std::sync::Arc;

use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;

use crate::bridge::OnForceRemoved;
use crate::gossip::members::Members;
use crate::ring::refused_store::StoreRefusal;
use crate::runtime::{Snapshot, StoreRebuild};

/// Shuts the node down once a peer reports that the node was force-removed.
#[derive(Clone)]
pub struct ForceRemoved {
    pub ring: Snapshot<Ring>,
    pub members: Members,
    /// Whether the store is rebuilding.
    pub rebuild: Arc<StoreRebuild>,
    pub refusal: StoreRefusal,
}

impl ForceRemoved {
    /// The callback for links that a peer has refused.
    pub fn on_refusal(self) -> OnForceRemoved {
        Arc::new(move |peer, refusal| {
            if let RequestError::ForceRemoved { lineage, .. } = refusal {
                self.end_node(peer, lineage, refusal.to_string());
            }
        })
    }

    /// Shuts this node down because a peer has force-removed it, permanently unless the store is rebuilding. This node
    /// keeps running if it has itself committed a layout without other members, or has removed the peer.
    fn end_node(&self, peer: NodeId, lineage: &[u64], reason: String) {
        let ends = self.ring.read().layout().lineage().ends_for(lineage);
        if !ends || self.members.current().list().is_lost(peer) {
            return;
        }
        // A node that has lost its disk may have belonged to another lineage. Such a node shuts down too, so that
        // clients can't write to it, but may be restarted where only nodes of its own lineage reach it.
        if self.rebuild.is_rebuilding() {
            (self.refusal.fatal)(&reason);
        } else {
            self.refusal.refuse(reason);
        }
    }
}
