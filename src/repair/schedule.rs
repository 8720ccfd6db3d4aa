//! The anti-entropy schedule of a node: the time and peer of the next exchange, and the outcomes of the last ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::background::Delivered;
use crate::message::client::{PeerRepair, RepairDescription, SliceProof};
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

/// The stats of one exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExchangeStats {
    /// The peer's wall-clock time just before the peer read its Merkle trees.
    pub as_of: WallTime,
    /// Tree nodes whose records were compared.
    pub nodes: u64,
    /// The number of local records below the compared tree nodes.
    pub compared: u64,
    /// Records that this node lacked.
    pub records: u64,
    /// Pulled records that this node could not store.
    pub failed: u64,
    /// Leaves whose records could not be read.
    pub unread: u64,
    /// Slices that were skipped, because a rebalance is still transferring them to this node or to the peer.
    pub deferred: u64,
}

impl ExchangeStats {
    /// Why this node may still lack a record that the peer had.
    fn shortfall(&self) -> Option<String> {
        match (self.failed + self.unread, self.deferred) {
            (0, 0) => None,
            (0, slices) => Some(format!("{slices} slices are still being rebalanced")),
            _ => Some(fault(self.failed, self.unread)),
        }
    }

    /// Adds the outcome of a pull.
    pub fn add(&mut self, pulled: Delivered) {
        self.records += u64::from(pulled.tried);
        self.failed += u64::from(pulled.tried.saturating_sub(pulled.delivered));
    }
}

/// The exchanges since the node's start.
#[derive(Debug)]
pub struct RepairSchedule {
    node: NodeId,
    /// The interval between two exchanges.
    round: Duration,
    peers: BTreeMap<NodeId, OfPeer>,
    last: Option<NodeId>,
    /// The number of exchanges that start without waiting for the interval.
    at_once: usize,
}

#[derive(Debug, Default)]
struct OfPeer {
    complete: Option<Moment>,
    /// The peer's time at the start of the last complete exchange.
    as_of: Option<WallTime>,
    received: u64,
    compared: u64,
    error: Option<String>,
}

impl RepairSchedule {
    pub fn new(node: NodeId, round: Duration, peers: impl IntoIterator<Item = NodeId>) -> Self {
        let peers = peers.into_iter();
        Self { node, round, peers: peers.map(|peer| (peer, OfPeer::default())).collect(), last: None, at_once: 0 }
    }

    /// Sets the current peers: new peers are scheduled, and former peers are dropped.
    pub fn peers_are(&mut self, peers: impl IntoIterator<Item = NodeId>) {
        // A decommissioning node is listed twice: as a member, and as a decommissioned node.
        let peers = BTreeSet::from_iter(peers).into_iter();
        let mut known = std::mem::take(&mut self.peers);
        self.peers = peers.map(|peer| (peer, known.remove(&peer).unwrap_or_default())).collect();
    }

    /// Schedules one immediate exchange with each peer.
    pub fn hurry(&mut self) {
        self.at_once = self.peers.len();
    }

    /// The time until the next exchange begins.
    pub fn wait(&self) -> Duration {
        if self.at_once == 0 { self.round } else { Duration::ZERO }
    }

    /// The peer of the next exchange, round robin. `None` if there is no peer.
    pub fn next_peer(&mut self) -> Option<NodeId> {
        self.at_once = self.at_once.saturating_sub(1);
        let behind = |peer: &&NodeId| self.last.is_none_or(|last| **peer > last);
        let next = self.peers.keys().find(behind);
        self.last = next.or_else(|| self.peers.keys().next()).copied();
        self.last
    }

    /// The time, by the peer's clock, up to which this node has every record that the peer had.
    pub fn complete_as_of(&self, peer: NodeId) -> Option<WallTime> {
        self.peers.get(&peer)?.as_of
    }

    /// Notes the end of the exchange that began at `started`.
    pub fn ended(&mut self, peer: NodeId, started: Moment, outcome: Result<ExchangeStats, String>) {
        let Some(of_peer) = self.peers.get_mut(&peer) else {
            return;
        };
        let failed = match outcome {
            Ok(found) => {
                of_peer.received += found.records - found.failed;
                of_peer.compared += found.compared;
                let shortfall = found.shortfall();
                if shortfall.is_none() {
                    of_peer.as_of = Some(found.as_of);
                }
                shortfall
            }
            Err(error) => Some(error),
        };
        if failed.is_none() {
            of_peer.complete = Some(started);
        }
        of_peer.error = failed;
    }

    /// The current repair status. `missing_slices` is `None` unless the store is rebuilding.
    pub fn describe(&self, now: Moment, missing_slices: Option<u64>, slices: Vec<SliceProof>) -> RepairDescription {
        let of_peer = |(peer, of_peer): (&NodeId, &OfPeer)| PeerRepair {
            peer: *peer,
            complete_ms: of_peer.complete.map(|started| now.since(started).as_millis() as u64),
            received: of_peer.received,
            compared: of_peer.compared,
            error: of_peer.error.clone(),
        };
        RepairDescription {
            node: self.node,
            is_paused: false,
            is_rebuilding: missing_slices.is_some(),
            missing_slices: missing_slices.unwrap_or(0),
            slices,
            unreadable: Vec::new(),
            peers: self.peers.iter().map(of_peer).collect(),
        }
    }
}

/// Why an exchange is incomplete. Damaged files keep every exchange incomplete until the files are removed.
fn fault(failed: u64, unread: u64) -> String {
    let advice = match unread {
        0 => "",
        _ => ": if this persists, check the disks of both nodes, and restart the damaged node with an empty directory",
    };
    format!("{failed} records could not be stored, {unread} key ranges could not be read{advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND: Duration = Duration::from_secs(10);

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    #[test]
    fn anti_entropy_visits_the_peers_round_robin() {
        let mut schedule = RepairSchedule::new(NodeId(1), ROUND, [2, 3, 9].map(NodeId));
        let turns: Vec<_> = (0..4).filter_map(|_| schedule.next_peer()).collect();
        assert_eq!(turns, [2, 3, 9, 2].map(NodeId));
        assert_eq!(RepairSchedule::new(NodeId(1), ROUND, []).next_peer(), None);
    }

    #[test]
    fn a_peer_change_updates_the_repair_schedule_and_keeps_existing_stats() {
        let mut schedule = RepairSchedule::new(NodeId(1), ROUND, [2, 3].map(NodeId));
        for peer in [2, 3] {
            schedule.ended(NodeId(peer), at(5), Ok(ExchangeStats::default()));
        }
        schedule.peers_are([3, 4].map(NodeId));
        schedule.ended(NodeId(2), at(6), Ok(ExchangeStats::default()));
        let described = schedule.describe(at(10), None, Vec::new()).peers.into_iter();
        let described: Vec<_> = described.map(|own| (own.peer, own.complete_ms)).collect();
        assert_eq!(described, [(NodeId(3), Some(5000)), (NodeId(4), None)]);
        let turns: Vec<_> = (0..3).filter_map(|_| schedule.next_peer()).collect();
        assert_eq!(turns, [3, 4, 3].map(NodeId));
    }

    #[test]
    fn a_requested_repair_starts_one_exchange_per_peer_without_delay() {
        let mut schedule = RepairSchedule::new(NodeId(1), ROUND, [2, 3].map(NodeId));
        assert_eq!(schedule.wait(), ROUND);
        schedule.hurry();
        for _ in 0..2 {
            assert_eq!(schedule.wait(), Duration::ZERO);
            schedule.next_peer();
        }
        assert_eq!(schedule.wait(), ROUND);
    }

    #[test]
    fn a_failed_or_partial_exchange_does_not_count_as_a_complete_repair() {
        let mut schedule = RepairSchedule::new(NodeId(1), ROUND, [NodeId(2)]);
        let found = |failed| ExchangeStats {
            as_of: WallTime(7),
            nodes: 1,
            compared: 9,
            records: 5,
            failed,
            ..ExchangeStats::default()
        };
        let mut described = |outcome, started| {
            schedule.ended(NodeId(2), at(started), outcome);
            let mut peers = schedule.describe(at(10), None, Vec::new()).peers;
            peers.remove(0)
        };
        let complete = described(Ok(found(0)), 4);
        assert_eq!((complete.complete_ms, complete.received), (Some(6000), 5));
        assert_eq!(complete.error, None);
        let partly = described(Ok(found(2)), 6);
        assert_eq!((partly.complete_ms, partly.received), (Some(6000), 8));
        let expected = Some("2 records could not be stored, 0 key ranges could not be read".to_owned());
        assert_eq!(partly.error, expected);
        let deferred = ExchangeStats { deferred: 1, ..found(0) };
        assert_eq!(described(Ok(deferred), 7).complete_ms, Some(6000));
        let failed = described(Err("no reply".to_owned()), 8);
        assert_eq!(failed.complete_ms, Some(6000));
        assert_eq!(failed.error.as_deref(), Some("no reply"));
    }

    #[test]
    fn a_peer_listed_twice_keeps_its_repair_stats() {
        let mut schedule = RepairSchedule::new(NodeId(1), Duration::ZERO, [NodeId(2)]);
        let found = ExchangeStats { records: 5, ..ExchangeStats::default() };
        schedule.ended(NodeId(2), at(1), Ok(found));
        schedule.peers_are([NodeId(2), NodeId(2)]);
        assert_eq!(schedule.describe(at(2), None, Vec::new()).peers[0].received, 5);
    }
}
