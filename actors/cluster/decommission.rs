//! Shuts down a decommissioned node. The logic is in `src/cluster/decommission.rs`.

use std::time::Duration;

use cartwheel::gossip::messages::membership::MembersPull;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use futures::future::join_all;
use tokio::time::sleep;

use crate::bridge::Peers;
use crate::gossip::members::Members;
use crate::runtime::Snapshot;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// How many consecutive checks a decommissioned node passes before shutting down. The delay lets the members save the
/// node's report, clients learn the layout, and an operator connected to this node see the layout change finish.
const CHECKS: u32 = 10;

pub struct Decommission {
    pub node: NodeId,
    pub ring: Snapshot<Ring>,
    pub members: Members,
    pub peers: Peers,
}

impl Decommission {
    /// Waits until the cluster no longer needs this node.
    pub async fn wait(&self) {
        let mut passed = 0;
        while passed < CHECKS {
            sleep(CHECK_EVERY).await;
            passed = if self.may_end().await { passed + 1 } else { 0 };
        }
    }

    async fn may_end(&self) -> bool {
        let (ring, gossip) = (self.ring.current(), self.members.current());
        let links = ring.layout().members().iter().filter_map(|member| self.peers.link(member.node));
        let refusing = links.filter(|link| link.is_shut_out()).count();
        if refusing == 0 && !ring.is_drained(self.node, gossip.list()) {
            return false;
        }
        let members = ring.layout().members().iter();
        let pulls = members.map(|member| self.peers.call(member.node, MembersPull { digest: gossip.digest() }));
        let digests: Vec<_> = join_all(pulls).await.into_iter().flatten().map(|reply| reply.digest).collect();
        self.ring.current().may_end(self.node, self.members.current().list(), &digests, refusing)
    }
}
