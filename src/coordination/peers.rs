//! The peers of one coordinator: their credits (rule 11), and their availability (`src/gossip/failure/`).

use std::collections::BTreeMap;

use crate::gossip::failure::{Away, Class, Detector, DetectorOptions};
use crate::limits::{FORWARD_CREDIT_BYTES, FORWARD_CREDITS, REPLICA_CREDIT_BYTES, REPLICA_CREDITS};
use crate::node::NodeId;
use crate::time::Moment;

/// The credits of one peer. Replica requests and forwarded requests have separate credits, and never block each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerCredits {
    /// Replica requests in flight.
    pub replica: u32,
    /// The bytes of the replica requests in flight.
    pub replica_bytes: usize,
    /// Forwarded requests in flight.
    pub forward: u32,
    /// The bytes of the forwarded requests in flight.
    pub forward_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Peers {
    credits: BTreeMap<NodeId, PeerCredits>,
    pub(super) detector: Detector,
}

/// The reason why a request can't be sent to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoCredit {
    Down,
    Silent,
    Spent,
}

impl From<Away> for NoCredit {
    fn from(away: Away) -> Self {
        match away {
            Away::Unlinked => Self::Down,
            Away::Silent => Self::Silent,
        }
    }
}

impl Peers {
    pub(super) fn new(options: DetectorOptions) -> Self {
        Self { credits: BTreeMap::new(), detector: Detector::new(options) }
    }

    pub(super) fn up(&mut self, node: NodeId) {
        self.detector.link_up(node);
    }

    /// Notes that a peer's link is down: requests to the peer get no replies, and their credits are released.
    pub(super) fn down(&mut self, node: NodeId, now: Moment) {
        self.credits.remove(&node);
        self.detector.link_down(node, now);
    }

    /// Whether a replica request can be sent to a peer now.
    pub(super) fn check_replica(&self, node: NodeId) -> Result<(), NoCredit> {
        self.detector.check(node)?;
        self.credits_of(node).check_replica()
    }

    /// Whether a peer has credits for a replica request, even if the peer is silent.
    pub(super) fn has_credits(&self, node: NodeId) -> bool {
        self.is_linked(node) && self.credits_of(node).check_replica().is_ok()
    }

    /// Takes the credits for a replica request. A silent peer gets the request only as a probe, or if the quorum needs
    /// that peer.
    pub(super) fn take_replica(
        &mut self,
        node: NodeId,
        bytes: usize,
        now: Moment,
        needs_silent: bool,
    ) -> Result<(), NoCredit> {
        let free = self.credits_of(node).check_replica();
        match self.detector.check(node) {
            Err(Away::Silent) if needs_silent => {}
            Err(Away::Silent) if free.is_ok() && self.detector.take_probe(node, now) => {}
            checked => checked?,
        }
        free?;
        let credits = self.credits.entry(node).or_default();
        credits.replica += 1;
        credits.replica_bytes += bytes;
        self.detector.sent(node, Class::Replica, now);
        Ok(())
    }

    /// Whether background work may send to a peer. Background work may use only the first quarter of the credits.
    pub(super) fn has_room_for_background(&self, node: NodeId) -> bool {
        let credits = self.credits_of(node);
        self.is_linked(node)
            && credits.replica < REPLICA_CREDITS / 4
            && credits.replica_bytes < REPLICA_CREDIT_BYTES / 4
    }

    pub(super) fn give_replica(&mut self, node: NodeId, bytes: usize, now: Moment) {
        let credits = self.credits.entry(node).or_default();
        credits.replica = credits.replica.saturating_sub(1);
        credits.replica_bytes = credits.replica_bytes.saturating_sub(bytes);
        let waiting = credits.replica > 0;
        self.detector.replied(node, Class::Replica, waiting, now);
    }

    /// Takes the credits for a forwarded request. The request may exceed the remaining credits, if any are left.
    pub(super) fn take_forward(&mut self, node: NodeId, bytes: usize, now: Moment) -> Result<(), NoCredit> {
        if !self.is_linked(node) {
            return Err(NoCredit::Down);
        }
        let credits = self.credits.entry(node).or_default();
        credits.check_forward()?;
        credits.forward += 1;
        credits.forward_bytes += bytes;
        self.detector.sent(node, Class::Forward, now);
        Ok(())
    }

    pub(super) fn give_forward(&mut self, node: NodeId, bytes: usize, now: Moment) {
        let credits = self.credits.entry(node).or_default();
        credits.forward = credits.forward.saturating_sub(1);
        credits.forward_bytes = credits.forward_bytes.saturating_sub(bytes);
        let waiting = credits.forward > 0;
        self.detector.replied(node, Class::Forward, waiting, now);
    }

    pub(super) fn credits(&self) -> impl Iterator<Item = (NodeId, PeerCredits)> {
        self.credits.iter().map(|(&node, credits)| (node, *credits))
    }

    pub(super) fn is_linked(&self, node: NodeId) -> bool {
        self.detector.check(node) != Err(Away::Unlinked)
    }

    fn credits_of(&self, node: NodeId) -> PeerCredits {
        self.credits.get(&node).copied().unwrap_or_default()
    }
}

impl PeerCredits {
    pub fn in_flight(&self) -> u32 {
        self.replica + self.forward
    }

    fn check_replica(&self) -> Result<(), NoCredit> {
        let free = self.replica < REPLICA_CREDITS && self.replica_bytes < REPLICA_CREDIT_BYTES;
        if free { Ok(()) } else { Err(NoCredit::Spent) }
    }

    fn check_forward(&self) -> Result<(), NoCredit> {
        let free = self.forward < FORWARD_CREDITS && self.forward_bytes < FORWARD_CREDIT_BYTES;
        if free { Ok(()) } else { Err(NoCredit::Spent) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const PEER: NodeId = NodeId(2);

    fn peers() -> Peers {
        let mut peers = Peers::new(DetectorOptions {
            silent_after: Duration::from_millis(10),
            forwards_late_after: Duration::from_millis(10),
        });
        peers.up(PEER);
        peers
    }

    fn at(millis: u64) -> Moment {
        Moment::default().after(Duration::from_millis(millis))
    }

    #[test]
    fn forwards_are_bounded_in_bytes_and_a_reply_releases_credits() {
        let mut peers = peers();
        let now = Moment::default();
        let all_but_one = FORWARD_CREDIT_BYTES - 1;
        assert_eq!(peers.take_forward(PEER, all_but_one, now), Ok(()));
        assert_eq!(peers.take_forward(PEER, 1, now), Ok(()));
        assert_eq!(peers.take_forward(PEER, 1, now), Err(NoCredit::Spent));
        assert_eq!(peers.take_replica(PEER, 1, now, false), Ok(()), "a class of its own");
        let in_flight = peers.credits_of(PEER).in_flight();
        assert_eq!(in_flight, 3, "of both classes");
        peers.give_forward(PEER, 1, now);
        assert_eq!(peers.take_forward(PEER, 1, now), Ok(()));
    }

    #[test]
    fn background_work_leaves_most_credits_to_clients() {
        let mut peers = peers();
        assert!(peers.has_room_for_background(PEER));
        let quarter = REPLICA_CREDIT_BYTES / 4;
        assert_eq!(peers.take_replica(PEER, quarter, at(0), false), Ok(()));
        assert!(!peers.has_room_for_background(PEER));
        assert_eq!(peers.take_replica(PEER, 1, at(0), false), Ok(()), "a client's");
        assert!(!peers.has_room_for_background(NodeId(9)), "no link");
    }

    #[test]
    fn a_silent_peer_gets_only_required_requests_and_an_occasional_probe() {
        let mut peers = peers();
        let take = |peers: &mut Peers, millis, needs_silent| peers.take_replica(PEER, 1, at(millis), needs_silent);
        peers.detector.tick(at(100), |_| 0.0);
        assert_eq!(take(&mut peers, 100, false), Ok(()));
        for millis in 101..=110 {
            peers.detector.tick(at(millis), |_| 0.0);
        }
        assert_eq!(peers.check_replica(PEER), Err(NoCredit::Silent));
        assert_eq!(take(&mut peers, 110, false), Err(NoCredit::Silent));
        assert_eq!(take(&mut peers, 110, true), Ok(()));
        assert_eq!(take(&mut peers, 120, false), Ok(()), "a probe");
        assert_eq!(take(&mut peers, 121, false), Err(NoCredit::Silent));
        peers.give_replica(PEER, 1, at(122));
        assert_eq!(peers.check_replica(PEER), Ok(()));
    }
}
