//! Checks that the nodes of a plan can accept their partitions. The logic is in `src/cluster/readiness.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::cluster::check_readiness;
use cartwheel::message::client::{PlannedLayout, RequestError};
use cartwheel::message::layout::{Readiness, ReadinessQuery};
use cartwheel::node::NodeId;
use futures::future::join_all;

use super::layout::LayoutAdmin;

/// The timeout of a readiness query. It is short, so that an unresponsive node leaves time for the Paxos votes.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

/// The time allowed for links to connect to a node that has just started.
const CONNECT_TIME: Duration = Duration::from_millis(1_500);
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl LayoutAdmin {
    /// Checks that the nodes of a plan are ready, and adds their disk usage to the plan.
    pub(super) async fn check_ready(&self, plan: &mut PlannedLayout) -> Result<(), RequestError> {
        let until = self.clock.now().after(CONNECT_TIME);
        loop {
            let replies = self.readiness_of(plan).await;
            for share in &mut plan.shares {
                share.disk = replies.get(&share.node).and_then(|reply| reply.disk);
            }
            match check_readiness(&plan.shares, &replies) {
                Err(error) if error.is_transient() && self.clock.now() < until => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                checked => return Ok(checked?),
            }
        }
    }

    async fn readiness_of(&self, plan: &PlannedLayout) -> BTreeMap<NodeId, Readiness> {
        let nodes = plan.shares.iter().map(|share| share.node);
        let asked = nodes.map(|node| async move {
            let reply = self.peers.call_within(node, ReadinessQuery {}, REPLY_TIMEOUT);
            Some((node, reply.await.ok()?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    pub(super) fn readiness(&self) -> Readiness {
        let is_up = |node: &NodeId| self.peers.link(*node).is_some_and(|link| link.is_up());
        Readiness {
            connected: self.peers.nodes().filter(is_up).collect(),
            disk: self.store.upgrade().and_then(|store| store.disk_usage()),
        }
    }
}
