//! A poll: one request to the acceptors of a key, and the count of their replies (CONSENSUS.md, "Quorums").
//!
//! The acceptors are the key's owners, and `Places` is a set of them. An owner has *voted* for a record if it has
//! stored the record for a Paxos Accept. A *read* checks that a quorum has voted for the local record. A *pull* fetches
//! the newest record of a quorum.
//!
//! A node may have started from an old snapshot, and so have forgotten promises and votes. After each start, its store
//! is therefore *unrecovered* until it has caught up with all other owners, and *recovered* from then on. A quorum of
//! recovered stores decides a poll at once. Unrecovered stores count only once no further reply is expected. Even then,
//! they don't count if any owner has refused, was too busy to reply, or has answered a read without a vote for the
//! newest record.

use bytes::Bytes;

use crate::consensus::messages::register::{AcceptorReply, AcceptorRequest};
use crate::consensus::register::{Ballot, RecoveryState, Round, Voters};
use crate::failpoints::{self, PlantedBug};
use crate::ring::Target;
use crate::ring::quorum::Places;
use crate::store::ReplicaError;
use crate::time::{Moment, WallTime};

/// How a poll has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Quorum,
    NoQuorum,
}

/// The replies of a key's acceptors to one request.
///
/// A poll stays in memory until no request is in flight, so that each flow-control credit is returned exactly once.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) target: Target,
    pub(super) voters: Voters,
    /// The request for the other owners; `None` while only the local replica is asked.
    pub(super) request: Option<AcceptorRequest>,
    pub(super) began: Moment,
    pub(super) in_flight: Places,
    /// The owners that have replied. An owner whose link broke is asked again.
    pub(super) replied: Places,
    /// The owners that count towards the quorum. In a read, they have voted for the ballot `newest`. In any other poll,
    /// they have granted the request.
    agreeing: Places,
    /// The owners that have agreed and whose stores are recovered, so they can't have forgotten a promise or a vote.
    recovered: Places,
    /// The owners that have lost their data and are being rebuilt. Their replies count neither for nor against a read.
    lost: Places,
    /// The owners that have replied with [`ReplicaError::BucketClosed`].
    closed: Places,
    /// The owners whose link broke before their reply. They may have voted, whatever they reply when asked again.
    interrupted: Places,
    /// Whether an owner is up but was too busy to reply. That owner may have the newest record.
    pub(super) has_busy_owner: bool,
    /// The highest round that was promised by an acceptor that has refused the request; `None` if none has refused.
    pub(super) refused: Option<Round>,
    /// The highest ballot in a reply.
    newest: Ballot,
    /// The ballot of the local record, which a read must confirm; `None` until the local replica has replied.
    pub(super) wanted: Option<Ballot>,
    /// The newest record in a reply; empty if there is none.
    pub(super) record: Bytes,
    /// The latest cluster time that an owner has reported in its reply to a pull.
    pub(super) time: WallTime,
}

impl Poll {
    pub(super) fn new(target: Target, voters: Voters, request: Option<AcceptorRequest>, began: Moment) -> Self {
        Self {
            target,
            voters,
            request,
            began,
            in_flight: Places::default(),
            replied: Places::default(),
            agreeing: Places::default(),
            recovered: Places::default(),
            lost: Places::default(),
            closed: Places::default(),
            interrupted: Places::default(),
            has_busy_owner: false,
            refused: None,
            newest: Ballot::NONE,
            wanted: None,
            record: Bytes::new(),
            time: WallTime::UNKNOWN,
        }
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(self.request, Some(AcceptorRequest::Read))
    }

    /// The ballot that a quorum has voted for in a successful read or Accept.
    pub(super) fn chosen_ballot(&self) -> Ballot {
        match self.request.as_ref().and_then(AcceptorRequest::as_accept) {
            Some((record, _)) => Ballot::of(record),
            None => self.newest,
        }
    }

    pub(super) fn agreeing(&self) -> Places {
        self.agreeing
    }

    /// Counts the reply of the owner at `place` in the preference list.
    pub(super) fn count(&mut self, place: usize, reply: AcceptorReply) {
        match reply {
            // A broken link does not count as a reply, so the owner can be asked again.
            AcceptorReply::Failed(ReplicaError::Unreachable) => return self.interrupted.insert(place),
            AcceptorReply::Failed(ReplicaError::Overloaded | ReplicaError::Late { .. }) => self.has_busy_owner = true,
            AcceptorReply::Failed(error) if error.is_bucket_closed() => self.closed.insert(place),
            AcceptorReply::Failed(_)
            | AcceptorReply::KeyPromised
            | AcceptorReply::KeyPromisedAgain
            | AcceptorReply::KeyRefused(_) => {}
            AcceptorReply::Refused(promise) => self.refused = self.refused.max(Some(promise)),
            AcceptorReply::Granted(recovery_state, _) => self.agree(place, recovery_state),
            AcceptorReply::Holds { recovery_state, ballot, is_vote, record, time } => {
                self.time = self.time.max(time);
                // A read needs a quorum of votes for one ballot, so a higher ballot restarts the count. A pull only
                // looks for the newest record, so replies with any ballot count.
                let mut needs_votes = self.is_read();
                if failpoints::is_planted(PlantedBug::ReadTheNewest) {
                    needs_votes = false;
                }
                if ballot > self.newest && needs_votes {
                    self.agreeing = Places::default();
                }
                self.newest = self.newest.max(ballot);
                if ballot == self.newest && !record.is_empty() {
                    self.record = record;
                }
                if recovery_state == RecoveryState::Lost {
                    self.lost.insert(place);
                }
                // A record that an owner got by repair, not by an Accept, does not count as a vote. If no reply has a
                // record (`Ballot::NONE`), the owners agree that the key is absent.
                let votes_for_newest = ballot == self.newest && (is_vote || ballot == Ballot::NONE);
                if votes_for_newest || !needs_votes {
                    self.agree(place, recovery_state);
                }
            }
        }
        self.replied.insert(place);
    }

    /// Counts the owner at `place` towards the quorum, unless its store has lost its data.
    fn agree(&mut self, place: usize, recovery_state: RecoveryState) {
        if recovery_state != RecoveryState::Lost {
            self.agreeing.insert(place);
        }
        if recovery_state == RecoveryState::Recovered {
            self.recovered.insert(place);
        }
    }

    /// Whether this poll is a read, and an owner has replied with anything but a vote for the newest ballot. That owner
    /// may know of a later Paxos round, which an unrecovered store has forgotten. Owners that lost their data are
    /// ignored.
    fn has_dissenter(&self) -> bool {
        let dissenters = self.replied.without(self.agreeing).without(self.lost);
        self.is_read() && !dissenters.is_empty()
    }

    /// Whether the record of an Accept was never chosen, and never will be: a quorum has closed the bucket without
    /// having voted in this round or a later one.
    pub(super) fn is_ruled_out(&self) -> bool {
        self.voters.is_quorum(self.closed.without(self.interrupted))
    }

    /// Whether an owner has refused the request, or disagrees with a read.
    pub(super) fn is_contested(&self) -> bool {
        self.refused.is_some() || self.has_dissenter()
    }

    /// Whether there would be a quorum if all `awaited` owners agreed. Of the replies so far, only those of recovered
    /// stores count.
    pub(super) fn is_enough(&self, awaited: Places) -> bool {
        self.voters.is_quorum(self.agreeing.and(self.recovered).or(awaited))
    }

    /// The result of the poll; `None` while the poll must wait. `awaited` are the owners still expected to reply.
    pub(super) fn decision(&self, awaited: Places) -> Option<Decision> {
        let is_local_record_stale = self.wanted.is_some_and(|wanted| wanted < self.newest);
        if is_local_record_stale {
            return Some(Decision::NoQuorum);
        }
        // A read can succeed only if the local record is the newest one. Other polls have no such condition.
        let has_wanted_ballot = !self.is_read() || self.wanted == Some(self.newest);
        let has_recovered_quorum = self.voters.is_quorum(self.agreeing.and(self.recovered));
        if has_wanted_ballot && has_recovered_quorum {
            return Some(Decision::Quorum);
        }
        if !awaited.is_empty() {
            return None;
        }
        // No further reply is expected, so unrecovered stores may now complete the quorum. They don't count if an owner
        // has refused, was busy or disagrees: that owner may hold a promise or a vote that they have forgotten.
        let is_opposed = self.is_contested() || self.has_busy_owner;
        if has_wanted_ballot && !is_opposed && self.voters.is_quorum(self.agreeing) {
            return Some(Decision::Quorum);
        }
        // If all replies agree and only silent owners are missing, keep waiting: a retry would need the same owners.
        let lacks_only_silent_owners = has_wanted_ballot && !self.in_flight.is_empty() && self.replied == self.agreeing;
        if lacks_only_silent_owners { None } else { Some(Decision::NoQuorum) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::node::NodeId;
    use crate::ring::Ring;
    use crate::ring::layout::{Layout, LayoutMember};

    fn poll() -> Poll {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let ring = Ring::new(Arc::new(Layout::first((1..=3).map(member).collect(), 2)), [Bucket::default_bucket(3)]);
        let target = ring.target(ring.bucket("default").unwrap(), &Bytes::from("key"));
        let voters = Voters::of(ring.layout(), target.stored.slice());
        Poll::new(target, voters, Some(AcceptorRequest::Read), Moment::default())
    }

    /// The decision of a read that has the votes of a recovered and an unrecovered store, and this third reply.
    fn decision_with(third: AcceptorReply) -> Option<Decision> {
        let mut poll = poll();
        poll.wanted = Some(Ballot(7));
        poll.count(0, holds(RecoveryState::Recovered, 7, true));
        poll.count(1, holds(RecoveryState::Unrecovered, 7, true));
        poll.count(2, third);
        poll.decision(Places::default())
    }

    fn holds(recovery_state: RecoveryState, ballot: u64, is_vote: bool) -> AcceptorReply {
        AcceptorReply::Holds {
            recovery_state,
            ballot: Ballot(ballot),
            is_vote,
            record: Bytes::new(),
            time: WallTime::UNKNOWN,
        }
    }

    #[test]
    fn a_record_is_ruled_out_only_by_a_quorum_that_has_never_voted_for_it() {
        let is_ruled_out = |errors: &[ReplicaError]| {
            let mut poll = poll();
            poll.count(1, AcceptorReply::Failed(ReplicaError::BucketClosed));
            for error in errors {
                poll.count(2, AcceptorReply::Failed(error.clone()));
            }
            poll.is_ruled_out()
        };
        assert!(is_ruled_out(&[ReplicaError::BucketClosed]) && is_ruled_out(&[ReplicaError::bucket_closed_in(3)]));
        assert!(!is_ruled_out(&[]));
        assert!(!is_ruled_out(&[ReplicaError::UnknownBucket]));
        assert!(!is_ruled_out(&[ReplicaError::Unreachable, ReplicaError::BucketClosed]));
    }

    #[test]
    fn the_vote_of_an_unrecovered_store_counts_unless_an_owner_with_its_data_dissents() {
        assert_eq!(decision_with(AcceptorReply::Failed(ReplicaError::Unreachable)), Some(Decision::Quorum));
        assert_eq!(decision_with(holds(RecoveryState::Lost, 0, false)), Some(Decision::Quorum));
        assert_eq!(decision_with(holds(RecoveryState::Recovered, 0, false)), Some(Decision::NoQuorum));
        assert_eq!(decision_with(holds(RecoveryState::Recovered, 7, false)), Some(Decision::NoQuorum));
    }
}
