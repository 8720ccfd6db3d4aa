//! What this node copies in an open change of the layout.

use std::future::ready;
use std::sync::Arc;

use cartwheel::message::client::{Transfers, TransfersDescription};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::transfer::Takeover;

use crate::bridge::Router;
use crate::cluster::Members;
use crate::runtime::{Board, Clock, Snapshot};

/// Shows what anti-entropy has reported, and asks no actor.
pub struct TransferAdmin {
    /// This node.
    pub node: NodeId,
    /// The ring.
    pub ring: Snapshot<Ring>,
    /// The members.
    pub members: Members,
    /// What the node has copied.
    pub takeover: Arc<Board<Takeover>>,
    /// Time.
    pub clock: Arc<dyn Clock>,
}

impl TransferAdmin {
    /// Adds the handler.
    pub fn routes(self, router: &mut Router) {
        router.route(move |_: Transfers| ready(Ok(self.describe())));
    }

    fn describe(&self) -> TransfersDescription {
        let (ring, gossip) = (self.ring.current(), self.members.current());
        let node = self.node;
        let takeover = self.takeover.lock();
        TransfersDescription {
            node,
            view: ring.layout().view(),
            transfer: takeover.describe(&ring, gossip.list(), (node, self.clock.now())),
        }
    }
}
