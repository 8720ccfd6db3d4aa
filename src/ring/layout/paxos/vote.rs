//! What one voter has promised and accepted for one epoch: the acceptor of Paxos.

use serde::{Deserialize, Serialize};

use super::{Ballot, Value};

/// The vote of one store on one epoch. A voter that loses its vote could help to choose a second value. A store that
/// may have lost its vote therefore takes part only in unanimous rounds. A store that has dropped its vote because the
/// epoch is in force refuses with [`Refused::Rejected`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote<V> {
    promised: Option<Ballot>,
    /// The values that the voter has accepted. No value in this list replaces another.
    accepted: Vec<Accepted<V>>,
}

/// A value, and the ballot at which a voter accepted it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Accepted<V> {
    pub ballot: Ballot,
    pub value: V,
}

/// The promise to accept nothing at an older ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Promise<V> {
    pub ballot: Ballot,
    /// The values that the voter has accepted, except values that a later value has replaced.
    pub accepted: Vec<Accepted<V>>,
}

/// Why a voter neither promises nor accepts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum Refused {
    /// The voter has promised the same or a newer ballot to another proposal.
    #[error("promised to ballot {promised}")]
    Preempted {
        /// The newest ballot that the voter has promised.
        promised: Ballot,
    },
    /// The voter may have lost a vote, and takes part only in unanimous rounds.
    #[error("its store is rebuilding, and may have lost a vote")]
    VoteLost,
    /// The voter may not vote now. The caller checks this condition before it uses the [`Vote`].
    #[error("{cause}")]
    Rejected {
        /// The reason, for the operator.
        cause: String,
    },
}

/// A new vote, and the reply that may be sent only after the vote is saved.
#[derive(Clone, Debug)]
#[must_use = "save the vote, then send the reply"]
pub struct Unsaved<V, R> {
    vote: Vote<V>,
    reply: R,
}

impl<V> Default for Vote<V> {
    fn default() -> Self {
        Self { promised: None, accepted: Vec::new() }
    }
}

impl<V: Value> Vote<V> {
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.accepted.iter_mut().map(|accepted| &mut accepted.value)
    }

    /// Whether the voter has promised a ballot newer than `ballot`.
    pub fn is_preempted(&self, ballot: Ballot) -> bool {
        self.promised > Some(ballot)
    }

    /// Whether this voter has promised a unanimous round since the majority round `ballot`: the value chosen at
    /// `ballot` may be lost, and its proposer must not follow it any more.
    pub fn is_past(&self, ballot: Ballot) -> bool {
        let promised = self.promised;
        !ballot.is_of_all() && promised.is_some_and(Ballot::is_of_all)
    }

    /// Promises to accept nothing older than `ballot`.
    ///
    /// No ballot is promised twice. A restarted node may reuse a ballot, but at most one of the two proposals gets a
    /// majority, so no node needs to save its rounds.
    pub fn promise(&self, ballot: Ballot) -> Result<Unsaved<V, Promise<V>>, Refused> {
        match self.promised {
            Some(promised) if promised >= ballot => Err(Refused::Preempted { promised }),
            _ => Ok(Unsaved {
                vote: Self { promised: Some(ballot), accepted: self.accepted.clone() },
                reply: Promise { ballot, accepted: self.accepted.clone() },
            }),
        }
    }

    /// Accepts a value, unless the voter has promised a newer ballot. The reply names the accepted ballot.
    pub fn accept(&self, ballot: Ballot, value: V) -> Result<Unsaved<V, Ballot>, Refused> {
        match self.promised {
            Some(promised) if promised > ballot => Err(Refused::Preempted { promised }),
            _ => Ok(Unsaved {
                vote: Self { promised: Some(ballot), accepted: self.and_accepted(ballot, value) },
                reply: ballot,
            }),
        }
    }
}

impl<V: Value> Vote<V> {
    fn and_accepted(&self, ballot: Ballot, value: V) -> Vec<Accepted<V>> {
        let kept = self.accepted.iter().filter(|known| !value.replaces(&known.value)).cloned();
        let mut accepted: Vec<_> = kept.collect();
        accepted.push(Accepted { ballot, value });
        accepted
    }
}

impl<V, R> Unsaved<V, R> {
    pub fn vote(&self) -> &Vote<V> {
        &self.vote
    }

    /// Returns the vote for the next request, and the reply. Call this once the vote is *synced*: a voter that replies
    /// and then loses its vote breaks Paxos. If saving fails, drop the `Unsaved` and send no reply.
    pub fn saved(self) -> (Vote<V>, R) {
        (self.vote, self.reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;

    fn ballot(round: u64) -> Ballot {
        let proposer = NodeId(1);
        Ballot { round, proposer }
    }

    fn promised(round: u64) -> Vote<char> {
        Vote::default().promise(ballot(round)).unwrap().saved().0
    }

    fn preempted(round: u64) -> Refused {
        let promised = ballot(round);
        Refused::Preempted { promised }
    }

    #[test]
    fn a_promise_returns_the_last_accepted_value() {
        let (vote, first) = Vote::default().promise(ballot(1)).unwrap().saved();
        assert_eq!(first.accepted, []);
        let (vote, reply) = vote.accept(ballot(1), 'a').unwrap().saved();
        assert_eq!(reply, ballot(1));
        let (_, second) = vote.promise(ballot(2)).unwrap().saved();
        let (ballot, value) = (ballot(1), 'a');
        assert_eq!(second.accepted, [Accepted { ballot, value }]);
    }

    #[test]
    fn an_older_ballot_gets_neither_promise_nor_acceptance() {
        let vote = promised(5);
        assert_eq!(vote.promise(ballot(4)).unwrap_err(), preempted(5));
        assert_eq!(vote.accept(ballot(4), 'a').unwrap_err(), preempted(5));
    }

    #[test]
    fn a_ballot_is_promised_once_and_may_be_accepted_again() {
        let vote = promised(5);
        assert_eq!(vote.promise(ballot(5)).unwrap_err(), preempted(5));
        let (vote, _) = vote.accept(ballot(5), 'a').unwrap().saved();
        let (again, _) = vote.accept(ballot(5), 'a').unwrap().saved();
        assert_eq!(again, vote);
    }

    #[test]
    fn promising_a_unanimous_round_supersedes_majority_ballots() {
        let of_all = Ballot::FIRST_ROUND_OF_ALL;
        assert!(!promised(5).is_past(ballot(4)));
        assert!(promised(of_all).is_past(ballot(4)));
        assert!(!promised(of_all + 1).is_past(ballot(of_all)));
    }

    #[test]
    fn an_acceptance_is_a_promise_too() {
        let (vote, _) = promised(2).accept(ballot(5), 'a').unwrap().saved();
        assert_eq!(vote.accept(ballot(4), 'b').unwrap_err(), preempted(5));
    }
}
