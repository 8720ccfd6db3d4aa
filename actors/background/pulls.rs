//! The pulls of an owner from one peer after the other.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::DeliveryPace;
use cartwheel::message::replica::HintPull;
use cartwheel::node::NodeId;

use super::HintStoreParts;
use super::foreground::foreground;
use crate::bridge::CallError;

/// The time that an owner waits for the reply to a pull: more than a page takes if each delivery times out.
const PULL_TIMEOUT: Duration = Duration::from_secs(45);

impl HintStoreParts {
    /// Pulls the records that this node has missed.
    pub(super) async fn pull_always(self) {
        // The next round goes on where the last one has stopped, so that records which can't be delivered
        // hold up no others.
        let (mut cursors, mut pace) = (BTreeMap::new(), DeliveryPace::default());
        loop {
            tokio::time::sleep(self.round).await;
            for peer in self.peers.nodes() {
                let cursor = cursors.entry(peer).or_default();
                let delivered = self.pull_all(peer, cursor, &mut pace).await;
                self.delivering.lock().remove(&peer);
                if delivered > 0 {
                    tracing::debug!(%peer, delivered, "received missed records");
                }
            }
        }
    }

    /// Pulls until a peer has no more hints for this node, or could deliver nothing.
    async fn pull_all(&self, peer: NodeId, cursor: &mut Bytes, pace: &mut DeliveryPace) -> u64 {
        let mut delivered = 0;
        loop {
            let pull = HintPull {
                owner: self.node,
                after: cursor.clone(),
                at_once: pace.at_once(),
            };
            match self.peers.call_within(peer, pull, PULL_TIMEOUT).await {
                Ok(pulled) => {
                    delivered += u64::from(pulled.delivered);
                    if pulled.tried > 0 {
                        self.delivering.lock().insert(peer);
                        pace.observe((&pulled).into(), foreground(&self.shards));
                    }
                    *cursor = pulled.through;
                    if cursor.is_empty() || pulled.delivered == 0 {
                        return delivered;
                    }
                }
                // The peer is down.
                Err(CallError::Unreachable { .. }) => return delivered,
                Err(error) => {
                    tracing::warn!(%peer, %error, "could not pull missed records from a peer");
                    return delivered;
                }
            }
        }
    }
}
