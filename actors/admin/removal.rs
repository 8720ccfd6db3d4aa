//! The state of the other owners' stores, before a lost member is removed.

use std::time::Duration;

use cartwheel::membership::PHI_DOWN;
use cartwheel::message::hello::StoreState;
use cartwheel::message::tree::TreeRoots;
use cartwheel::node::NodeId;
use futures::future::join_all;

use super::layout::LayoutAdmin;

/// Far less than an attempt of a client, so that a silent member fails no command.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

impl LayoutAdmin {
    /// The members beside a lost one that are up, and don't reply that their stores are complete.
    pub(super) async fn rebuilding(&self, lost: NodeId) -> Vec<NodeId> {
        let (ring, gossip) = (self.ring.current(), self.members.current());
        let now = self.clock.now();
        let is_up = |node: &NodeId| *node != lost && gossip.phi(*node, now) < PHI_DOWN;
        let members = ring.layout().members().iter().map(|member| member.node);
        let asked = members
            .filter(is_up)
            .map(async |node| (!self.is_complete(node).await).then_some(node));
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn is_complete(&self, node: NodeId) -> bool {
        let roots = TreeRoots {
            owner: self.node,
            age: None,
            complete_as_of: None,
        };
        let read = self.peers.call_within(node, roots, REPLY_TIMEOUT).await;
        read.is_ok_and(|read| read.state == StoreState::Complete)
    }
}
