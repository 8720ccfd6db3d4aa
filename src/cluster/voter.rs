//! The rules by which a node votes on the next layout, on top of those of a Paxos acceptor (REPLICATION.md, section 9).

use crate::layout::paxos::{Ballot, Promise, Refused, Unsaved, Vote};
use crate::layout::{Epoch, Layout, Phase, Revision, View};
use crate::transfer::StoreState;

/// The newest vote of a node, with the revision of the layout before the one that it is for.
pub type EpochVote = (Revision, Vote<Epoch>);

/// The state that a vote depends on.
#[derive(Clone, Copy, Debug)]
pub struct Voter<'a> {
    /// The newest epoch, which may be on its way to the disk.
    pub newest: &'a Epoch,
    /// The layout that the node follows.
    pub layout: &'a Layout,
    pub store: &'a StoreState,
    pub vote: &'a EpochVote,
}

impl Voter<'_> {
    /// Phase 1 of Paxos. The vote has to be saved before the reply is sent.
    pub fn prepare(
        self,
        after: Revision,
        ballot: Ballot,
    ) -> Result<Unsaved<Epoch, Promise<Epoch>>, Refused> {
        self.vote_after(after, ballot)?.promise(ballot)
    }

    /// Phase 2 of Paxos. One layout change is open at a time, but the metadata may change meanwhile.
    pub fn accept(self, next: Epoch, ballot: Ballot) -> Result<Unsaved<Epoch, Ballot>, Refused> {
        let View { epoch, phase } = self.layout.view();
        if next.number != epoch && phase != Phase::Stable {
            return rejected(format!(
                "the change to epoch {epoch} is still under way ({phase})"
            ));
        }
        self.vote_after(next.after, ballot)?.accept(ballot, next)
    }

    fn vote_after(self, revision: Revision, ballot: Ballot) -> Result<Vote<Epoch>, Refused> {
        let own = self.newest.revision();
        if own != revision {
            return rejected(format!("it follows {own}"));
        }
        if self.store.is_behind(self.layout) {
            return rejected("its store is new, and has not heard of the newest epoch".to_owned());
        }
        // A rebuilt store does not know on which revisions of an epoch it has voted.
        let may_have_lost_vote =
            self.store.lost_vote_after == revision.epoch || !self.store.is_complete;
        if may_have_lost_vote && !ballot.is_of_all() {
            return Err(Refused::VoteLost);
        }
        match self.vote {
            (voted, vote) if *voted == revision => Ok(vote.clone()),
            _ => Ok(Vote::default()),
        }
    }

    /// Whether the proposer may follow the epoch that it has got chosen. A layout that begins a lineage is in force once
    /// its proposer follows it (decision 52), so the proposer must not have voted on anything else since.
    pub fn check_chosen(self, epoch: &Epoch, ballot: Ballot) -> Result<(), &'static str> {
        let (voted, vote) = self.vote;
        let is_voter = *voted == epoch.after;
        let is_last_vote =
            self.newest.revision() == epoch.after && is_voter && !vote.is_preempted(ballot);
        if self.newest.lineage != epoch.lineage && !is_last_vote {
            return Err("commit superseded by a newer proposal: check `cluster plan` and retry");
        }
        if is_voter && vote.is_past(ballot) {
            return Err(
                "all members vote again, since too many have lost their votes: commit again",
            );
        }
        Ok(())
    }
}

fn rejected<T>(cause: String) -> Result<T, Refused> {
    Err(Refused::Rejected { cause })
}
