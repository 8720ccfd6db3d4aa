//! The peers' states as this node sees them, and the logging of their changes.

use std::sync::{Mutex, PoisonError};

use cartwheel::failure::{Health, Overview};
use cartwheel::node::{NodeId, ShardId};

/// Collects the reports of the failure detectors of all shards.
#[derive(Debug, Default)]
pub struct PeerStates(Mutex<Overview>);

impl PeerStates {
    /// Records a peer's state as one shard sees it, and logs any change of the peer's node-wide state.
    pub fn report(&self, shard: ShardId, peer: NodeId, health: Health) {
        let mut overview = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let news = overview.take(shard, peer, health);
        drop(overview);
        if let Some(Health { state, cause, outages, .. }) = news {
            tracing::info!(%peer, %state, %cause, outages, "a peer's state has changed");
        }
    }

    /// The worst state of a peer among all shards.
    pub fn of(&self, peer: NodeId) -> Health {
        let overview = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        overview.of(peer).unwrap_or(Health::NEVER_UP)
    }
}
