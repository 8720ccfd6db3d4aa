use super::super::{Accepted, Vote};
use super::*;

const OWN: NodeId = NodeId(1);

fn ballot(round: u64, proposer: u64) -> Ballot {
    let proposer = NodeId(proposer);
    Ballot { round, proposer }
}

fn nodes() -> Vec<NodeId> {
    (1..=3).map(NodeId).collect()
}

fn voters() -> Voters {
    Voters::majority(nodes(), BTreeSet::new())
}

fn only(node: NodeId) -> Voters {
    Voters::majority(vec![node], BTreeSet::new())
}

/// A proposal of `a` in round 2 that has asked for promises.
fn preparing() -> Proposal<char> {
    let mut proposal = Proposal::begin(OWN, 2, voters(), 'a');
    let prepare = Request::Prepare(ballot(2, 1));
    assert_eq!(proposal.step(), ProposalStep::Send(prepare, nodes()));
    assert_eq!(proposal.step(), ProposalStep::Wait);
    proposal
}

/// The same with the promises of the first two voters.
fn accepting() -> Proposal<char> {
    let mut proposal = preparing();
    for voter in [1, 2] {
        proposal.on_promise(NodeId(voter), promise(None));
    }
    let accept = Request::Accept(ballot(2, 1), 'a');
    assert_eq!(proposal.step(), ProposalStep::Send(accept, nodes()));
    proposal
}

fn promise(accepted: Option<(Ballot, char)>) -> Result<Promise<char>, Refused> {
    let accepted = accepted.into_iter().map(|(ballot, value)| Accepted { ballot, value }).collect();
    let ballot = ballot(2, 1);
    Ok(Promise { ballot, accepted })
}

fn preempted<T>(promised: Ballot) -> Result<T, Refused> {
    Err(Refused::Preempted { promised })
}

fn rejected<T>(cause: &str) -> Result<T, Refused> {
    let cause = cause.to_owned();
    Err(Refused::Rejected { cause })
}

#[test]
fn a_majority_chooses_the_value() {
    let mut proposal = accepting();
    proposal.on_accepted(NodeId(3), Ok(ballot(2, 1)));
    assert_eq!(proposal.step(), ProposalStep::Wait);
    proposal.on_accepted(NodeId(1), Ok(ballot(2, 1)));
    assert_eq!(proposal.step(), ProposalStep::Chosen('a'));
}

#[test]
fn a_single_voter_chooses_alone() {
    let (mut vote, mut chosen) = (Vote::default(), None);
    let mut proposal = Proposal::begin(OWN, 1, only(OWN), 'a');
    while chosen.is_none() {
        match proposal.step() {
            ProposalStep::Send(Request::Prepare(ballot), _) => {
                let (saved, reply) = vote.promise(ballot).unwrap().saved();
                vote = saved;
                proposal.on_promise(OWN, Ok(reply));
            }
            ProposalStep::Send(Request::Accept(ballot, value), _) => {
                let (saved, reply) = vote.accept(ballot, value).unwrap().saved();
                vote = saved;
                proposal.on_accepted(OWN, Ok(reply));
            }
            step => chosen = Some(step),
        }
    }
    assert_eq!(chosen, Some(ProposalStep::Chosen('a')));
}

#[test]
fn a_proposer_adopts_the_accepted_value_with_the_highest_ballot() {
    let mut proposal = preparing();
    proposal.on_promise(NodeId(1), promise(Some((ballot(1, 3), 'c'))));
    proposal.on_promise(NodeId(2), promise(Some((ballot(1, 2), 'b'))));
    let accept = Request::Accept(ballot(2, 1), 'c');
    assert_eq!(proposal.step(), ProposalStep::Send(accept, nodes()));
}

#[test]
fn a_preempted_proposal_returns_the_next_round() {
    let mut proposal = preparing();
    proposal.on_promise(NodeId(1), preempted(ballot(7, 3)));
    assert_eq!(proposal.step(), ProposalStep::Wait, "the others are a majority");
    proposal.on_promise(NodeId(2), preempted(ballot(4, 2)));
    assert_eq!(proposal.step(), ProposalStep::Preempted { round: 8 });
}

#[test]
fn a_missing_paxos_quorum_is_an_error_that_lists_the_unavailable_voters() {
    let mut proposal = accepting();
    let accept = Request::Accept(ballot(2, 1), 'a');
    proposal.on_accepted(NodeId(1), Ok(ballot(2, 1)));
    proposal.on_silence(NodeId(2), &accept);
    proposal.on_accepted(NodeId(3), rejected("its store is new"));
    let ProposalStep::Missing(missing) = proposal.step() else {
        panic!("{proposal:?}");
    };
    assert_eq!((missing.required, missing.available), (2, 1));
    assert_eq!(missing.silent, [NodeId(2)]);
    assert_eq!(
        missing.to_string(),
        "1 of 3 members can vote, and 2 have to; no reply from node-2; node-3 can't vote: its store is new"
    );
    assert_eq!(missing.advice(|_| false), "start the others");
    assert_eq!(
        missing.advice(|_| true),
        "start the others, or force-remove node-2 with `cluster replace --lost` or `cluster remove` if permanently lost"
    );
}

/// Members that are down fail at once, before the others have replied.
#[test]
fn a_voter_with_a_pending_reply_counts_as_available() {
    let mut proposal = preparing();
    let prepare = Request::Prepare(proposal.ballot());
    proposal.on_silence(NodeId(2), &prepare);
    proposal.on_silence(NodeId(3), &prepare);
    std::assert_matches!(proposal.step(), ProposalStep::Missing(missing) if missing.available == 1);
}

#[test]
fn without_voters_nothing_is_chosen() {
    let mut proposal = Proposal::begin(OWN, 1, Voters::default(), 'a');
    std::assert_matches!(proposal.step(), ProposalStep::Send(_, voters) if voters.is_empty());
    std::assert_matches!(proposal.step(), ProposalStep::Missing(_));
}

#[test]
fn duplicate_votes_and_votes_of_non_voters_are_ignored() {
    let mut proposal = preparing();
    for voter in [1, 1, 9] {
        proposal.on_promise(NodeId(voter), promise(None));
    }
    assert_eq!(proposal.step(), ProposalStep::Wait);
}

#[test]
fn late_replies_to_an_earlier_attempt_change_nothing() {
    let (mut first, mut second) = (preparing(), accepting());
    let (old_first, old_second) = (first.clone(), second.clone());
    let (old, accepted) = (ballot(1, 1), Vec::new());
    let promise = Promise { ballot: old, accepted };
    for proposal in [&mut first, &mut second] {
        proposal.on_promise(NodeId(3), Ok(promise.clone()));
        proposal.on_promise(NodeId(3), preempted(ballot(1, 2)));
        proposal.on_accepted(NodeId(3), Ok(old));
        proposal.on_accepted(NodeId(3), preempted(ballot(1, 2)));
        proposal.on_silence(NodeId(3), &Request::Prepare(old));
        proposal.on_silence(NodeId(3), &Request::Accept(old, 'a'));
    }
    assert_eq!((first, second), (old_first, old_second));
}

#[test]
fn late_replies_to_prepare_change_nothing() {
    let mut proposal = accepting();
    let before = proposal.clone();
    proposal.on_promise(NodeId(3), promise(Some((ballot(1, 3), 'c'))));
    proposal.on_promise(NodeId(3), preempted(ballot(5, 2)));
    proposal.on_silence(NodeId(3), &Request::Prepare(ballot(2, 1)));
    assert_eq!(proposal, before);
}

#[test]
fn the_refusal_of_a_duplicate_does_not_undo_a_promise() {
    let mut proposal = preparing();
    proposal.on_promise(NodeId(1), promise(None));
    proposal.on_promise(NodeId(1), preempted(ballot(2, 1)));
    proposal.on_promise(NodeId(2), promise(None));
    std::assert_matches!(proposal.step(), ProposalStep::Send(Request::Accept(..), _));
}

#[test]
fn a_minority_is_advised_to_commit_without_the_lost_members() {
    let mut proposal = preparing();
    let request = Request::Prepare(proposal.ballot());
    proposal.on_silence(NodeId(2), &request);
    proposal.on_silence(NodeId(3), &request);
    std::assert_matches!(proposal.step(), ProposalStep::Missing(missing) if missing.advice(|_| true).contains("--without`"));
}

fn forgetful() -> Result<Promise<char>, Refused> {
    Err(Refused::VoteLost)
}

#[test]
fn paxos_needs_a_unanimous_round_once_a_majority_may_have_lost_its_votes() {
    let mut proposal = preparing();
    proposal.on_promise(NodeId(2), forgetful());
    assert_eq!(proposal.step(), ProposalStep::Wait, "the others are a majority");
    proposal.on_promise(NodeId(3), forgetful());
    let round = Ballot::FIRST_ROUND_OF_ALL;
    assert_eq!(proposal.step(), ProposalStep::Preempted { round });

    let mut proposal = Proposal::begin(OWN, round, voters(), 'a');
    let ballot = proposal.ballot();
    let promise = || {
        let accepted = Vec::new();
        Ok(Promise { ballot, accepted })
    };
    std::assert_matches!(proposal.step(), ProposalStep::Send(..));
    proposal.on_promise(NodeId(1), promise());
    proposal.on_promise(NodeId(2), promise());
    assert_eq!(proposal.step(), ProposalStep::Wait, "3 may know of a value");
    let mut without = proposal.clone();
    without.on_silence(NodeId(3), &Request::Prepare(ballot));
    std::assert_matches!(without.step(), ProposalStep::Missing(missing) if missing.required == 3);
    proposal.on_promise(NodeId(3), promise());
    std::assert_matches!(proposal.step(), ProposalStep::Send(Request::Accept(..), _));
}

#[test]
fn a_force_removed_voter_does_not_block_a_surviving_majority() {
    let round = Ballot::FIRST_ROUND_OF_ALL;
    let begin = |lost: &[u64], round| {
        let mut voters = voters();
        voters.lost = lost.iter().copied().map(NodeId).collect();
        Proposal::begin(OWN, round, voters, 'a')
    };
    let mut proposal = begin(&[3], 1);
    std::assert_matches!(proposal.step(), ProposalStep::Send(_, asked) if asked == [1, 2].map(NodeId));
    proposal.on_promise(NodeId(2), forgetful());
    assert_eq!(proposal.step(), ProposalStep::Preempted { round });
    let mut proposal = begin(&[3], round);
    std::assert_matches!(proposal.step(), ProposalStep::Send(_, asked) if asked == [1, 2].map(NodeId));
    assert_eq!(proposal.step(), ProposalStep::Wait);
    let mut proposal = begin(&[2, 3], round);
    std::assert_matches!(proposal.step(), ProposalStep::Send(..));
    std::assert_matches!(proposal.step(), ProposalStep::Missing(_), "one of three");
}
