//! Paxos ballots.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// The number of one proposal, ordered by round and then by the proposer's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round grows with each retry of a proposal. Ballots are ordered by round first, since it is the first field.
    pub round: u64,
    pub proposer: NodeId,
}

impl Ballot {
    /// The first unanimous round; all later rounds are unanimous too.
    pub const FIRST_ROUND_OF_ALL: u64 = 1 << 63;

    /// Whether the round is unanimous: all voters have to agree, not only a majority.
    pub fn is_of_all(self) -> bool {
        self.round >= Self::FIRST_ROUND_OF_ALL
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} of {}", self.round, self.proposer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ballot(round: u64, proposer: u64) -> Ballot {
        let proposer = NodeId(proposer);
        Ballot { round, proposer }
    }

    #[test]
    fn ballots_are_ordered_by_round_then_by_proposer() {
        assert!(ballot(2, 1) > ballot(1, 9));
        assert!(ballot(2, 2) > ballot(2, 1));
    }
}
