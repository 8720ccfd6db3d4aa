//! The layout with which the survivors continue after a majority of the members is permanently lost.

use super::{PlanError, StageError};
use crate::gossip::membership::MemberList;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::Epoch;
use crate::ring::layout::claim::ClaimError;
use crate::ring::layout::paxos::Voters;
use std::collections::BTreeSet;

/// Why the cluster can't force-remove the named members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SurvivorsError {
    #[error("{node} is not a member of the layout: name members only")]
    NoMember { node: NodeId },
    /// Too few survivors can vote, because members other than the named members are down.
    #[error(
        "{} did not reply either, so too few members can vote: {up} of {members} members are up. Name every permanently lost member, and start the other members first",
        names(.down)
    )]
    OthersDown {
        /// The members that don't reply, and that the operator has not named as lost.
        down: Vec<NodeId>,
        up: usize,
        members: usize,
    },
    /// The survivors are a majority, so they can use a normal commit, which never splits the cluster.
    #[error(
        "the other {left} of {members} members are a majority: force-remove the lost members with `cluster remove`, then commit without naming them"
    )]
    MajorityLeft {
        /// The number of members that the operator has not named as lost.
        left: usize,
        members: usize,
    },
    #[error("no member would be left: name only the lost members, or `cluster join` their replacements")]
    NobodyLeft,
    /// A layout change is still open.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The node does not know the newest layout.
    #[error(transparent)]
    Outdated(#[from] StageError),
    /// The claim can't assign the partitions to the survivors.
    #[error(transparent)]
    Claim(#[from] ClaimError),
}

impl Ring {
    /// Plans the first epoch of a new lineage, without the `lost` members. Buckets may have fewer owners in that epoch
    /// than before. `down` lists further members that don't reply.
    pub fn plan_without(
        &self,
        list: &MemberList,
        (lost, down): (&[NodeId], &[NodeId]),
        lineage: u64,
    ) -> Result<Epoch, SurvivorsError> {
        let mut list = list.clone();
        list.force_remove(lost.iter().copied());
        self.check_lost(lost, down, &list)?;
        self.check_is_newest(&list)?;
        self.check_stable()?;
        // Members that were force-removed earlier don't vote either.
        let members = self.layout.members().iter().map(|member| member.node);
        let lost: Vec<NodeId> = members.filter(|node| list.is_lost(*node)).collect();
        let lineage = self.layout.lineage().without(&lost, lineage);
        Ok(self.successor(&list, lineage)?)
    }

    /// Checks that the `lost` nodes are members, that a forced commit is needed, and that enough survivors are up.
    fn check_lost(&self, lost: &[NodeId], down: &[NodeId], list: &MemberList) -> Result<(), SurvivorsError> {
        let members = self.layout.members();
        let is_member = |node: &NodeId| self.layout.member(*node).is_some();
        if let Some(node) = lost.iter().find(|node| !is_member(node)) {
            return Err(SurvivorsError::NoMember { node: *node });
        }
        let left = members.iter().filter(|own| !list.is_lost(own.node));
        let (left, members) = (left.count(), members.len());
        let up = left.saturating_sub(down.len());
        match left {
            0 if list.active().next().is_none() => Err(SurvivorsError::NobodyLeft),
            // No member survives, but new nodes are waiting to join.
            0 => Ok(()),
            // A decision needs either all survivors or a majority of all members, and too few nodes are up for both.
            _ if !down.is_empty() && up <= members / 2 => {
                let down = down.to_vec();
                Err(SurvivorsError::OthersDown { down, up, members })
            }
            left if left > members / 2 => Err(SurvivorsError::MajorityLeft { left, members }),
            _ => Ok(()),
        }
    }

    /// The members that vote on the next epoch. An epoch that begins a lineage needs the votes of all survivors; if no
    /// member survives, all members of the new epoch must vote.
    ///
    /// The old members alone choose a cancellation, since the new ones may be dead. So while a change can be cancelled,
    /// a metadata revision needs the old members too, and a cancellation never overlooks a chosen revision.
    pub fn voters(&self, next: &Epoch, list: &MemberList) -> Voters {
        let nodes = self.layout.state().epoch.members.iter().map(|member| member.node);
        if self.begins_a_lineage(next) {
            let mut nodes: Vec<NodeId> = nodes.filter(|node| !next.lineage.has_lost(*node)).collect();
            if nodes.is_empty() {
                nodes.extend(next.members.iter().map(|member| member.node));
            }
            return Voters::all(nodes);
        }
        let mut former = Vec::from_iter(self.change_voters(|node| list.is_lost(node)));
        if self.is_cancelled_by(next) {
            return Voters::majority(former, BTreeSet::new());
        }
        if self.check_cancellable().is_err() {
            former.clear();
        }
        let nodes: Vec<NodeId> = nodes.collect();
        let lost = nodes.iter().filter(|node| list.is_lost(**node)).copied().collect();
        Voters { former, ..Voters::majority(nodes, lost) }
    }

    /// Whether a node may propose the next epoch: only a voter knows whether a later unanimous round has begun.
    pub fn may_propose(&self, node: NodeId, next: &Epoch) -> bool {
        if self.is_cancelled_by(next) {
            return self.change_voters(|_| false).contains(&node);
        }
        let mut members = self.layout.state().epoch.members.iter();
        let is_none_left = members.all(|member| next.lineage.has_lost(member.node));
        self.is_in_epoch(node) || is_none_left && next.members.iter().any(|member| member.node == node)
    }

    fn begins_a_lineage(&self, next: &Epoch) -> bool {
        next.lineage != *self.layout.lineage()
    }
}

fn names(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::gossip::membership::{self, MemberState};
    use crate::limits::EPOCHS_PER_LINEAGE;
    use crate::ring::layout::paxos::Value;
    use crate::ring::layout::{Layout, LayoutMember, LayoutState, Phase};

    fn ring(members: u64) -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=members).map(member).collect(), 3);
        Ring::new(Arc::new(layout), [Bucket::default_bucket(3)])
    }

    fn list(members: u64) -> MemberList {
        let mut list = MemberList::default();
        for node in (1..=members).map(NodeId) {
            list.merge(membership::Member::new(node, MemberState::Active));
        }
        list
    }

    fn plan(members: u64, lost: &[u64]) -> Result<Epoch, SurvivorsError> {
        let lost: Vec<NodeId> = lost.iter().copied().map(NodeId).collect();
        ring(members).plan_without(&list(members), (&lost, &[]), 7)
    }

    #[test]
    fn a_minority_can_force_remove_the_majority() {
        for (members, lost) in [(2, &[2][..]), (4, &[1, 2]), (5, &[1, 4, 5])] {
            let next = plan(members, lost).unwrap();
            assert_eq!(next.members.len(), members as usize - lost.len());
            assert!(next.members.iter().all(|own| !lost.contains(&own.node.0)));
            assert_eq!((next.number, next.after.epoch), (2 + EPOCHS_PER_LINEAGE, 1));
            let voters = ring(members).voters(&next, &list(members));
            let left = next.members.iter().map(|own| own.node);
            assert_eq!(voters, Voters::all(left.collect()));
        }
    }

    #[test]
    fn a_force_remove_plan_counts_the_partitions_that_lose_all_replicas() {
        let lost = |nodes| ring(5).describe_plan(&plan(5, nodes).unwrap()).lost;
        assert_eq!(lost(&[1, 4, 5]), 1, "of eight");
        assert_eq!(lost(&[2, 4, 5]), 0);
    }

    #[test]
    fn a_new_lineage_is_refused_while_a_majority_survives() {
        let (left, members) = (3, 5);
        let error = SurvivorsError::MajorityLeft { left, members };
        assert_eq!(plan(5, &[4, 5]), Err(error));
        assert_eq!(plan(2, &[1, 2]), Err(SurvivorsError::NobodyLeft));
        let node = NodeId(9);
        assert_eq!(plan(2, &[2, 9]), Err(SurvivorsError::NoMember { node }));
    }

    /// Else the operator is told to remove the named one, which then needs a majority that is not there.
    #[test]
    fn commit_without_must_name_the_other_down_members_too() {
        let plan = |lost: &[u64], down: &[u64]| {
            let [lost, down] = [lost, down].map(|nodes| nodes.iter().copied().map(NodeId).collect::<Vec<_>>());
            ring(5).plan_without(&list(5), (&lost, &down), 7)
        };
        let others_down = |down: &[u64]| {
            let down = down.iter().copied().map(NodeId).collect();
            let (up, members) = (2, 5);
            Err(SurvivorsError::OthersDown { down, up, members })
        };
        assert_eq!(plan(&[3], &[4, 5]), others_down(&[4, 5]));
        assert_eq!(plan(&[3, 4], &[5]), others_down(&[5]));
        assert!(plan(&[3, 4, 5], &[]).is_ok());
        let (left, members) = (4, 5);
        let enough = SurvivorsError::MajorityLeft { left, members };
        assert_eq!(plan(&[4], &[5]), Err(enough));
        let text = others_down(&[4, 5]).unwrap_err().to_string();
        assert!(text.contains("node-4, node-5") && text.contains("2 of 5 members are up"), "{text}");
    }

    #[test]
    fn force_removed_members_do_not_count_as_survivors() {
        let mut list = list(5);
        list.merge(membership::Member::new(NodeId(5), MemberState::Removed));
        let lost = [3, 4].map(NodeId);
        let next = ring(5).plan_without(&list, (&lost, &[]), 7).unwrap();
        assert!(next.lineage.has_lost(NodeId(5)));
        assert_eq!(ring(5).voters(&next, &list).nodes, [1, 2].map(NodeId));
    }

    /// The lost members may have agreed on an ordinary one. And a commit without lost members that has failed must not
    /// end these members days later, with the next bucket.
    #[test]
    fn ordinary_and_new_lineage_proposals_never_adopt_each_other() {
        let [one, other] = [[3, 4], [2, 4]].map(|lost| plan(4, &lost).unwrap());
        let ordinary = Epoch { number: 2, ..Epoch::first(Vec::new(), 3) };
        assert!(!one.must_adopt(&ordinary) && !ordinary.must_adopt(&one));
        assert!(!one.replaces(&ordinary) && !ordinary.replaces(&one));
        assert!(one.must_adopt(&other), "node 2 may follow it already");
        let again = ring(4).plan_without(&list(4), (&[3, 4].map(NodeId), &[]), 8);
        assert!(!again.unwrap().must_adopt(&one), "its members vote again");
    }

    #[test]
    fn survivors_reject_layouts_of_force_removed_nodes() {
        let first = ring(4);
        let state = |epoch| LayoutState { epoch, phase: Phase::Stable, former: None };
        let [one, other] = [[3, 4], [1, 2]].map(|lost| state(plan(4, &lost).unwrap()));
        let first = first.layout.state().clone();
        let own = NodeId(1);
        assert!(first.leads_to(&one, own) && !one.leads_to(&other, own));
        assert!(!first.leads_to(&one, NodeId(3)), "it is lost there");
        assert!(!one.leads_to(&first, own));
    }
}
