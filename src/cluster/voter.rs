//! The rules by which a node votes on the next layout, beyond the rules of a Paxos acceptor (REPLICATION.md,
//! "Layout epochs").

use crate::anti_entropy::transfer::StoreState;
use crate::ring::layout::paxos::{Ballot, Promise, Refused, Unsaved, Vote};
use crate::ring::layout::{Epoch, Layout, Phase, Revision, View};

/// The newest vote of a node, with the revision of the layout whose successor the node has voted on.
pub type EpochVote = (Revision, Vote<Epoch>);

/// The key of the vote in the column family of node metadata.
pub const VOTE_KEY: &[u8] = b"vote";

/// The state that a vote depends on.
#[derive(Clone, Copy, Debug)]
pub struct Voter<'a> {
    /// The newest epoch, which may not be saved yet.
    pub newest: &'a Epoch,
    pub layout: &'a Layout,
    pub store: &'a StoreState,
    pub vote: &'a EpochVote,
}

impl Voter<'_> {
    /// Phase 1 of Paxos. The vote has to be saved before the reply is sent.
    pub fn prepare(self, after: Revision, ballot: Ballot) -> Result<Unsaved<Epoch, Promise<Epoch>>, Refused> {
        self.vote_after(after, ballot)?.promise(ballot)
    }

    /// Phase 2 of Paxos. One layout change is open at a time, but it may be cancelled, and the metadata may change meanwhile.
    pub fn accept(self, next: Epoch, ballot: Ballot) -> Result<Unsaved<Epoch, Ballot>, Refused> {
        let View { epoch, phase } = self.layout.view();
        if next.number != epoch && phase != Phase::Stable && !next.is_cancellation() {
            return rejected(format!("the change to epoch {epoch} is still in progress ({phase})"));
        }
        self.vote_after(next.after, ballot)?.accept(ballot, next)
    }

    /// This node's vote on the successor of `revision`, empty if it has none yet; or why it may not vote at `ballot`.
    fn vote_after(self, revision: Revision, ballot: Ballot) -> Result<Vote<Epoch>, Refused> {
        let own = self.newest.revision();
        if own != revision {
            return rejected(format!("it follows {own}"));
        }
        if self.store.is_behind(self.layout) {
            return rejected("its store is rebuilding, and lacks the newest epoch".to_owned());
        }
        // A rebuilt store may have lost a vote on any revision of the epoch, so it takes part only in unanimous rounds.
        let may_have_lost_vote = self.store.lost_vote_after == revision.epoch || !self.store.is_complete;
        if may_have_lost_vote && !ballot.is_of_all() {
            return Err(Refused::VoteLost);
        }
        match self.vote {
            (voted, vote) if *voted == revision => Ok(vote.clone()),
            _ => Ok(Vote::default()),
        }
    }

    /// Checks that the proposer may follow the epoch that Paxos has chosen. A layout that begins a lineage takes effect
    /// once its proposer follows it, so the proposer must not have voted on another proposal since.
    pub fn check_chosen(self, epoch: &Epoch, ballot: Ballot) -> Result<(), &'static str> {
        let (voted, vote) = self.vote;
        let is_voter = *voted == epoch.after;
        let is_last_vote = self.newest.revision() == epoch.after && is_voter && !vote.is_preempted(ballot);
        if self.newest.lineage != epoch.lineage && !is_last_vote {
            return Err("commit superseded by a newer proposal: check `cluster plan` and retry");
        }
        if is_voter && vote.is_past(ballot) {
            return Err("all members vote again, since too many have lost their votes: commit again");
        }
        Ok(())
    }
}

fn rejected<T>(cause: String) -> Result<T, Refused> {
    Err(Refused::Rejected { cause })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;
    use crate::ring::layout::{LayoutMember, LayoutState};

    const BALLOT: Ballot = Ballot { round: 1, proposer: NodeId(1) };

    fn first() -> Layout {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        Layout::first((1..=3).map(member).collect(), 2)
    }

    fn next(epoch: &Epoch) -> Epoch {
        Epoch { number: epoch.number + 1, after: epoch.revision(), ..epoch.clone() }
    }

    fn accept(layout: &Layout, store: &StoreState, epoch: Epoch, ballot: Ballot) -> Result<(), Refused> {
        let (newest, vote) = (&layout.state().epoch, &EpochVote::default());
        Voter { newest, layout, store, vote }.accept(epoch, ballot).map(drop)
    }

    fn complete() -> StoreState {
        let mut store = StoreState::default();
        store.is_complete = true;
        store
    }

    #[test]
    fn a_voter_accepts_new_metadata_but_no_new_epoch_during_a_rebalance() {
        let state: LayoutState = first().state().clone();
        let open = Layout::new(state.next(next(&state.epoch)));
        let (epoch, store) = (&open.state().epoch, complete());
        assert!(accept(&open, &store, epoch.revised(|_| {}), BALLOT).is_ok());
        assert!(accept(&open, &store, next(epoch), BALLOT).is_err());
        assert!(accept(&first(), &store, next(epoch), BALLOT).is_err(), "it skips a revision");
    }

    #[test]
    fn a_store_that_may_have_lost_its_paxos_vote_votes_only_in_unanimous_rounds() {
        let (layout, mut rebuilt) = (first(), complete());
        rebuilt.lost_vote_after = 1;
        let of_all = Ballot { round: Ballot::FIRST_ROUND_OF_ALL, ..BALLOT };
        for store in [StoreState::default(), rebuilt] {
            let epoch = next(&layout.state().epoch);
            assert_eq!(accept(&layout, &store, epoch.clone(), BALLOT), Err(Refused::VoteLost));
            assert_eq!(accept(&layout, &store, epoch, of_all), Ok(()));
        }
    }
}
