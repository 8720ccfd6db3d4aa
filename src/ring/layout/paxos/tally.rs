//! The replies of the voters to one request.

use std::collections::{BTreeMap, BTreeSet};

use super::{Ballot, Refused, Voters};
use crate::node::NodeId;

/// The replies so far, in each group of voters.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Tally(Vec<Group>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Group {
    /// The number of voters that have to agree.
    required: usize,
    replies: BTreeMap<NodeId, Reply>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Reply {
    Awaited,
    Agreed,
    Refused(Refused),
    Silent,
    /// The voter was force-removed, and is not asked.
    Lost,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A majority is still possible.
    Open,
    Agreed,
    /// Enough voters are available, but too many voters have promised a newer ballot.
    Preempted,
    /// So many voters have lost their votes that no majority is possible.
    VotesLost,
    /// Too few voters are available.
    Missing(VotersMissing),
}

/// Too few voters are available for Paxos.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{available} of {members} members can vote, and {required} have to{}", causes(silent, rejected))]
pub struct VotersMissing {
    /// The number of voters that have to agree: a majority, or all voters if too many votes are lost.
    pub required: usize,
    pub members: usize,
    /// The number of voters that have agreed, have promised a newer ballot, or may still reply.
    pub available: usize,
    /// Whether most voters are neither silent nor force-removed. `commit --without` is refused then.
    pub is_majority_up: bool,
    /// The voters that have not replied.
    pub silent: Vec<NodeId>,
    /// The voters that may not vote, with their reasons.
    pub rejected: Vec<(NodeId, String)>,
}

impl VotersMissing {
    /// What an operator can do. `is_down` says whether gossip has a member as down: a lost race, or a node that has
    /// just stopped, is no reason to force-remove a member.
    pub fn advice(&self, is_down: impl Fn(NodeId) -> bool) -> String {
        let down = Vec::from_iter(self.silent.iter().filter(|voter| is_down(**voter)).map(NodeId::to_string));
        if self.silent.is_empty() {
            return "try again".to_owned();
        }
        if down.is_empty() {
            return "start the others".to_owned();
        }
        let command = if self.is_majority_up {
            "`cluster replace --lost` or `cluster remove`"
        } else {
            "`cluster commit --without`"
        };
        format!("start the others, or force-remove {} with {command} if permanently lost", down.join(", "))
    }
}

impl Tally {
    pub(super) fn of(voters: &Voters, ballot: Ballot) -> Self {
        let former = Some(&voters.former).filter(|former| !former.is_empty());
        let groups = [&voters.nodes].into_iter().chain(former);
        Self(groups.map(|nodes| Group::of(nodes, voters, ballot)).collect())
    }

    pub(super) fn awaited(&self) -> Vec<NodeId> {
        let awaited = self.0.iter().flat_map(|group| &group.replies).filter(|(_, reply)| **reply == Reply::Awaited);
        Vec::from_iter(BTreeSet::from_iter(awaited.map(|(voter, _)| *voter)))
    }

    pub(super) fn record(&mut self, voter: NodeId, reply: Reply) {
        self.0.iter_mut().for_each(|group| group.record(voter, reply.clone()));
    }

    /// The outcome in the group that is furthest from agreement.
    pub(super) fn outcome(&self) -> Outcome {
        let distance = |outcome: &Outcome| match outcome {
            Outcome::Agreed => 0,
            Outcome::Open => 1,
            Outcome::Preempted => 2,
            Outcome::VotesLost => 3,
            Outcome::Missing(_) => 4,
        };
        self.0.iter().map(Group::outcome).max_by_key(distance).unwrap_or(Outcome::Open)
    }
}

impl Group {
    /// A group without replies. It needs a majority, and in a unanimous round also every voter that is not
    /// force-removed.
    fn of(nodes: &[NodeId], voters: &Voters, ballot: Ballot) -> Self {
        let majority = nodes.len() / 2 + 1;
        let replies: BTreeMap<_, _> = nodes
            .iter()
            .map(|voter| if voters.lost.contains(voter) { (*voter, Reply::Lost) } else { (*voter, Reply::Awaited) })
            .collect();
        let awaited = replies.values().filter(|reply| **reply == Reply::Awaited);
        let required = if ballot.is_of_all() { awaited.count().max(majority) } else { majority };
        Self { required, replies }
    }

    /// Records a voter's reply, unless the voter has agreed already: a later reply answers a duplicate request.
    fn record(&mut self, voter: NodeId, reply: Reply) {
        if let Some(known) = self.replies.get_mut(&voter)
            && *known != Reply::Agreed
        {
            *known = reply;
        }
    }

    fn outcome(&self) -> Outcome {
        let required = self.required;
        let agreed = self.count(|reply| *reply == Reply::Agreed);
        let awaited = self.count(|reply| *reply == Reply::Awaited);
        let preempted = self.count(|reply| matches!(reply, Reply::Refused(Refused::Preempted { .. })));
        let forgetful = self.count(|reply| *reply == Reply::Refused(Refused::VoteLost));
        let lost = self.count(|reply| *reply == Reply::Lost);
        if agreed >= required {
            Outcome::Agreed
        } else if agreed + awaited >= required {
            Outcome::Open
        } else if forgetful > 0 && forgetful + lost + required > self.replies.len() {
            Outcome::VotesLost
        } else if agreed + awaited + preempted >= required {
            Outcome::Preempted
        } else {
            Outcome::Missing(self.missing(required, agreed + awaited + preempted))
        }
    }

    fn count(&self, is_counted: impl Fn(&Reply) -> bool) -> usize {
        self.replies.values().filter(|reply| is_counted(reply)).count()
    }

    fn missing(&self, required: usize, available: usize) -> VotersMissing {
        let up = self.count(|reply| !matches!(reply, Reply::Silent | Reply::Lost));
        let mut missing = VotersMissing {
            required,
            members: self.replies.len(),
            available,
            is_majority_up: up > self.replies.len() / 2,
            silent: Vec::new(),
            rejected: Vec::new(),
        };
        for (voter, reply) in &self.replies {
            match reply {
                Reply::Silent => missing.silent.push(*voter),
                Reply::Refused(refused @ (Refused::Rejected { .. } | Refused::VoteLost)) => {
                    missing.rejected.push((*voter, refused.to_string()));
                }
                Reply::Lost => missing.rejected.push((*voter, "it was removed".to_owned())),
                _ => {}
            }
        }
        missing
    }
}

fn causes(silent: &[NodeId], rejected: &[(NodeId, String)]) -> String {
    let silent: Vec<String> = silent.iter().map(NodeId::to_string).collect();
    let silent = (!silent.is_empty()).then(|| format!("; no reply from {}", silent.join(", ")));
    let rejected = rejected.iter().map(|(voter, cause)| format!("; {voter} can't vote: {cause}"));
    silent.into_iter().chain(rejected).collect()
}
