//! The start of a cluster's only founding member, if that node's store is not marked complete (decision 73).

use std::time::Duration;

use cartwheel::membership::{BootstrapError, StartAs, StartFacts};

use super::parts::NodeParts;
use crate::cluster::SaveStoreState;

/// The interval at which the layout is polled.
const LOOK_PAUSE: Duration = Duration::from_millis(50);

impl NodeParts {
    /// Decides how the node starts, and sets its store state. No actor may run yet: anti-entropy would conclude that a
    /// store without other owners is complete.
    pub fn decide_start(&self) -> Result<StartAs, BootstrapError> {
        let (config, rebuild) = (&self.options.config, &self.services.rebuild);
        let store_state = rebuild.completeness().lock().store_state.clone();
        let gossip = self.members.current();
        let facts = StartFacts {
            is_sole_founder: config.is_sole_founder(),
            is_complete: store_state.is_complete,
            has_lost: store_state.has_lost,
            knows_others: gossip.list().active().any(|member| member.node != config.node.id),
            has_seed: config.seeds().next().is_some(),
        };
        let start_as = facts.start_as(self.options.bootstrap)?;
        match start_as {
            StartAs::Member => {}
            StartAs::Founder => rebuild.found_cluster(),
            StartAs::Returning => rebuild.lose(),
        }
        Ok(start_as)
    }

    /// Saves the store state before accepting writes or members, or a restart would assume that the store lost data.
    pub async fn found_cluster(&self) {
        // A store failure shuts the node down.
        if matches!(self.buckets.ring_actor.send(SaveStoreState).await, Ok(Ok(()))) {
            self.services.rebuild.end();
            tracing::info!("this node has founded a cluster");
        }
    }

    /// Waits for the cluster's layout. Under its configured one-node layout, the node would acknowledge writes alone.
    pub async fn wait_for_layout(&self) {
        if self.is_behind() {
            tracing::warn!(
                seeds = self.options.config.node.seed.as_str(),
                "the store is new: waiting for the cluster's layout from another node before serving clients. If no other node has joined the cluster, start once with --bootstrap"
            );
        }
        while self.is_behind() {
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    fn is_behind(&self) -> bool {
        let (ring, store) = (self.ring.current(), self.services.rebuild.completeness());
        store.lock().store_state.is_behind(ring.layout())
    }
}
