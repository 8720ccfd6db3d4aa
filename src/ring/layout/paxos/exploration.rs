//! A model check of Paxos: all runs of two proposers and three voters, up to a limit of retries and lost disks.
//!
//! An accept request reaches each voter at any time, several times, or never, even after its proposer has retried. A
//! proposer may retry at any time, even after its value is chosen, as if the replies were lost. A proposer learns that
//! its value is chosen at any time, or never. The model omits these cases, which add no further outcome:
//!
//! - A promise arrives at once. A late one delays the next request, which may be late anyway; a lost promise
//!   is as good as none.
//! - No request to promise arrives after its attempt: it would only make the voter refuse more.
//! - No refusal arrives, and no request times out. Both end an attempt, which may end at any time.

mod cluster;

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use cluster::{Cluster, Event, Mistake};
use xxhash_rust::xxh3::Xxh3Default;

/// A depth-first search for a run in which the proposers don't agree.
#[derive(Default)]
struct Search {
    mistake: Option<Mistake>,
    visited: BTreeSet<u64>,
}

impl Search {
    /// The events that lead to a violation, the last one first.
    fn violation(&mut self, cluster: &Cluster) -> Option<Vec<Event>> {
        let mut hasher = Xxh3Default::new();
        cluster.hash(&mut hasher);
        if !self.visited.insert(hasher.finish()) {
            return None;
        }
        if !cluster.is_agreed() {
            return Some(Vec::new());
        }
        cluster.events().into_iter().find_map(|event| {
            let next = cluster.after(event, self.mistake)?;
            let mut events = self.violation(&next)?;
            events.push(event);
            Some(events)
        })
    }
}

fn assert_agreement(nodes: [u64; 2], retries: [u8; 2], losses: u8) {
    assert_agreement_in(&Cluster::new(nodes, retries, losses));
}

fn assert_agreement_in(cluster: &Cluster) {
    let mut search = Search::default();
    let violation = search.violation(cluster);
    assert!(violation.is_none(), "the last event first: {violation:?}");
}

fn assert_found(nodes: [u64; 2], losses: u8, mistake: Mistake) {
    assert_found_in(&Cluster::new(nodes, [1, 0], losses), mistake);
}

fn assert_found_in(cluster: &Cluster, mistake: Mistake) {
    let mut search = Search { mistake: Some(mistake), ..Search::default() };
    let violation = search.violation(cluster);
    assert!(violation.is_some(), "{mistake:?} was not found");
}

#[test]
fn two_nodes_agree_on_one_value() {
    assert_agreement([1, 2], [1, 1], 0);
}

/// A restarted node has lost its first proposal, and makes a second proposal with the same ballot.
#[test]
fn two_proposals_of_one_node_agree_on_one_value() {
    assert_agreement([1, 1], [1, 1], 0);
}

#[test]
fn the_model_checker_catches_a_proposer_that_ignores_accepted_values() {
    assert_found([1, 2], 0, Mistake::AcceptedValuesAreIgnored);
}

#[test]
fn the_model_checker_catches_a_proposer_that_takes_any_accepted_value() {
    assert_found([1, 2], 0, Mistake::AnyAcceptedValueIsTaken);
}

#[test]
fn the_model_checker_catches_a_voter_that_does_not_persist_its_promises() {
    assert_found([1, 2], 0, Mistake::PromisesAreNotSaved);
}

#[test]
fn the_model_checker_catches_a_voter_that_promises_a_ballot_twice() {
    assert_found([1, 1], 0, Mistake::BallotsArePromisedTwice);
}

#[test]
fn two_nodes_agree_though_two_of_three_lose_their_disks() {
    assert_agreement([1, 2], [1, 0], 2);
}

#[test]
fn the_model_checker_catches_a_voter_that_votes_again_after_disk_loss() {
    assert_found([1, 2], 1, Mistake::LostVotesCount);
}

#[test]
fn the_model_checker_catches_a_majority_that_decides_a_unanimous_round() {
    assert_found([1, 2], 1, Mistake::MajoritiesOfAll);
}

#[test]
fn the_model_checker_catches_following_a_majority_after_a_unanimous_round() {
    assert_found([1, 2], 2, Mistake::LateMajoritiesCount);
}

/// The first proposer fails to begin a lineage without the last voter, and then proposes an ordinary value.
fn with_a_lineage(proposer: u64) -> Cluster {
    Cluster::proposing([['C', 'a'], ['b', 'b']], [0, proposer], [1, 1], 0)
}

#[test]
fn a_failed_lineage_proposal_never_takes_effect() {
    for proposer in 0..3 {
        assert_agreement_in(&with_a_lineage(proposer));
    }
}

#[test]
fn two_lineage_proposals_with_a_common_voter_never_both_take_effect() {
    for (other, proposer) in [('A', 2), ('A', 1), ('D', 0), ('D', 1)] {
        let values = [['C', 'C'], [other, other]];
        assert_agreement_in(&Cluster::proposing(values, [0, proposer], [1, 1], 0));
    }
}

#[test]
fn the_model_checker_catches_a_lineage_begun_after_its_proposer_voted_again() {
    assert_found_in(&with_a_lineage(2), Mistake::LateLineagesCount);
}

#[test]
fn the_model_checker_catches_a_lineage_vote_that_overwrites_an_accepted_value() {
    assert_found_in(&with_a_lineage(1), Mistake::LineagesReplaceValues);
}
