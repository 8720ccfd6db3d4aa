//! The state of each peer for the whole node, combined from the failure detectors of the node's shards.

use std::collections::BTreeMap;

use super::PeerState;
use super::state::{Cause, Health};
use crate::node::{NodeId, ShardId};

/// The state of each peer as each shard reports it. The overview also decides which state changes are logged.
#[derive(Debug, Default)]
pub struct Overview {
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    shards: BTreeMap<ShardId, Health>,
    /// The last logged state.
    logged: PeerState,
}

impl Overview {
    /// Records the state that one shard reports. Returns the change to log, if the worst state over all shards has
    /// changed. A flapping peer causes only two log lines: at its first outage, and when it is stable again.
    pub fn take(&mut self, shard: ShardId, node: NodeId, health: Health) -> Option<Health> {
        let peer = self.peers.entry(node).or_default();
        peer.shards.insert(shard, health);
        let worst = peer.worst()?;
        let unsettled = matches!(worst.cause, Cause::Unsettled { .. });
        if unsettled || worst.state == peer.logged {
            return None;
        }
        peer.logged = worst.state;
        Some(worst)
    }

    /// The worst state that any shard reports for a peer; `None` if the peer's link was never up.
    pub fn of(&self, node: NodeId) -> Option<Health> {
        self.peers.get(&node)?.worst()
    }
}

impl Peer {
    /// The worst state over all shards, with its earliest start and the highest outage count.
    fn worst(&self) -> Option<Health> {
        let shards = self.shards.values();
        let outages = shards.clone().map(|health| health.outages).max()?;
        let state = shards.clone().map(|health| health.state).max()?;
        let first = shards.filter(|health| health.state == state).min_by_key(|health| health.since)?;
        Some(Health { outages, ..*first })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Moment;

    const PEER: NodeId = NodeId(2);

    fn health(state: PeerState, cause: Cause, since: u64) -> Health {
        Health { state, cause, since: Moment::from_micros(since), outages: u32::from(since > 0) }
    }

    #[test]
    fn an_outage_seen_by_all_shards_is_logged_once_at_its_start_and_its_end() {
        let mut overview = Overview::default();
        let up = |since| health(PeerState::Up, Cause::Replies, since);
        let down = |since| health(PeerState::Down, Cause::LinkDown, since);
        let reports = [up(0), up(0), down(5), down(6), up(7), up(8)];
        let logged = (0..).zip(reports).filter_map(|(at, health)| {
            let logged = overview.take(ShardId(at % 2), PEER, health)?;
            Some((at, logged.state))
        });
        let logged: Vec<_> = logged.collect();
        assert_eq!(logged, [(2, PeerState::Down), (5, PeerState::Up)]);
        assert_eq!(overview.of(PEER), Some(up(7)));
        assert_eq!(overview.of(NodeId(3)), None);
    }

    #[test]
    fn a_flapping_peer_is_not_logged_again_until_it_is_stable() {
        let mut overview = Overview::default();
        let wait = std::time::Duration::from_secs(1);
        let unsettled = Cause::Unsettled { wait };
        let mut logs = |state, cause| {
            let taken = overview.take(ShardId(0), PEER, health(state, cause, 1));
            taken.is_some()
        };
        assert!(logs(PeerState::Down, Cause::LinkDown));
        for _ in 0..3 {
            assert!(!logs(PeerState::Slow, unsettled));
            assert!(!logs(PeerState::Down, Cause::LinkDown));
        }
        assert!(logs(PeerState::Up, Cause::Replies));
    }
}
