//! The anti-entropy schedule of a node: the time and peer of the next exchange, and the outcomes of the last ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use crate::background::Delivered;
use crate::message::client::{PeerRepair, RepairDescription, SliceProof};
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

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

    pub fn add(&mut self, pulled: Delivered) {
        self.records += u64::from(pulled.tried);
        self.failed += u64::from(pulled.tried.saturating_sub(pulled.delivered));
    }
}

/// The most rounds between two exchanges with the same peer: for a co-owner, and for any other peer.
const CO_OWNER_ROUNDS_MAX: usize = 6;
const OTHER_ROUNDS_MAX: usize = 12;

/// The exchanges since the node's start.
///
/// Each round has an exchange with a co-owner, and one with another peer, which tells tombstone GC what that peer holds as
/// a fallback. A node with many peers has more of both, so that the time to repair a replica or to purge a tombstone does
/// not grow with the cluster.
#[derive(Debug)]
pub struct RepairSchedule {
    node: NodeId,
    /// The interval between two rounds.
    round: Duration,
    peers: BTreeMap<NodeId, OfPeer>,
    /// The peers that own a slice together with this node.
    co_owners: BTreeSet<NodeId>,
    last_co_owner: Option<NodeId>,
    last_other: Option<NodeId>,
    /// The peers whose exchanges start without waiting for the interval.
    due: VecDeque<NodeId>,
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
        Self {
            node,
            round,
            peers: peers.into_iter().map(|peer| (peer, OfPeer::default())).collect(),
            co_owners: BTreeSet::new(),
            last_co_owner: None,
            last_other: None,
            due: VecDeque::new(),
        }
    }

    /// Sets the current peers: new peers are scheduled, and former peers are dropped.
    pub fn peers_are(&mut self, peers: impl IntoIterator<Item = NodeId>) {
        // A decommissioning node is listed twice: as a member, and as a decommissioned node.
        let peers = BTreeSet::from_iter(peers).into_iter();
        let mut known = std::mem::take(&mut self.peers);
        self.peers = peers.map(|peer| (peer, known.remove(&peer).unwrap_or_default())).collect();
        self.due.retain(|peer| self.peers.contains_key(peer));
    }

    pub fn co_owners_are(&mut self, co_owners: BTreeSet<NodeId>) {
        self.co_owners = co_owners;
    }

    /// Schedules one immediate exchange with each peer.
    pub fn hurry(&mut self) {
        for peer in self.peers.keys() {
            if !self.due.contains(peer) {
                self.due.push_back(*peer);
            }
        }
    }

    /// The time until the next exchange begins.
    pub fn wait(&self) -> Duration {
        if self.due.is_empty() { self.round } else { Duration::ZERO }
    }

    /// The peer of the next exchange, round robin among the co-owners and among the others. `None` if there is no peer.
    pub fn next_peer(&mut self) -> Option<NodeId> {
        if self.due.is_empty() {
            let (co_owners, others): (Vec<_>, Vec<_>) =
                self.peers.keys().partition(|peer| self.co_owners.contains(peer));
            for _ in 0..co_owners.len().div_ceil(CO_OWNER_ROUNDS_MAX) {
                self.last_co_owner = next_after(&co_owners, self.last_co_owner);
                self.due.extend(self.last_co_owner);
            }
            for _ in 0..others.len().div_ceil(OTHER_ROUNDS_MAX) {
                self.last_other = next_after(&others, self.last_other);
                self.due.extend(self.last_other);
            }
        }
        self.due.pop_front()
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

/// The first of these sorted peers after `last`, or else the first of all.
fn next_after(peers: &[NodeId], last: Option<NodeId>) -> Option<NodeId> {
    peers.iter().find(|peer| Some(**peer) > last).or(peers.first()).copied()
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
    fn the_rounds_to_visit_every_peer_do_not_grow_with_the_cluster() {
        for members in [30, 300] {
            let mut schedule = RepairSchedule::new(NodeId(1), ROUND, (2..=members).map(NodeId));
            let co_owners = BTreeSet::from([2, 3, members - 1, members].map(NodeId));
            schedule.co_owners_are(co_owners.clone());
            let (mut waited, mut visited) = (Duration::ZERO, BTreeSet::new());
            let mut visit = |wanted: &BTreeSet<NodeId>| {
                while !visited.is_superset(wanted) {
                    waited += schedule.wait();
                    visited.extend(schedule.next_peer());
                }
                waited
            };
            assert_eq!(visit(&co_owners), ROUND * 4);
            assert!(visit(&(2..=members).map(NodeId).collect()) <= ROUND * 12);
        }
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
