//! Whether a lost member may be force-removed. A removal can't be undone.

use std::collections::BTreeMap;

use super::plan::candidate;
use super::{Reports, TooFewMembers};
use crate::failpoints::{self, PlantedBug};
use crate::gossip::membership::MemberList;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::LayoutProgress;

/// The operator's choice for keys whose owners would all be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DataLoss<'a> {
    /// The default: such a removal is refused.
    Refused {
        /// The members whose stores are not known to be complete. These members don't count as replicas.
        rebuilding: &'a [NodeId],
    },
    Accepted,
}

/// Why a member can't be removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// Without the node, a bucket's n would exceed the number of members, so no next layout could be planned.
    #[error("without {node}, {out_of_space}")]
    Needed { node: NodeId, out_of_space: TooFewMembers },
    /// The node is the last owner of some keys: any other owners are force-removed already.
    #[error(
        "{node} has the last copy of {lost} of {partitions} partitions in buckets with n = {n}: bring it back, or accept the loss with `cartwheel cluster remove {node} --accept-data-loss`"
    )]
    LastCopy {
        node: NodeId,
        /// The partitions that would have no replica left.
        lost: usize,
        partitions: usize,
        /// The largest replication factor (n) among the affected buckets.
        n: u8,
    },
    /// A majority of the owners of some registers would be force-removed or rebuilding.
    #[error(
        "without {node}, the linearizable buckets {buckets:?} lose a majority of some keys' owners, so writes may be lost and locks granted twice: bring it back, or accept the loss with `cartwheel cluster remove {node} --accept-data-loss`"
    )]
    Majority { node: NodeId, buckets: Vec<String> },
    /// The other owners of some keys are rebuilding and may still lack these keys, or did not report their store state.
    #[error(
        "{node} may have the last copy of {lost} of {partitions} partitions, since their other owners are not rebuilt yet or did not reply: try again, bring it back, or accept the loss with `cartwheel cluster remove {node} --accept-data-loss`"
    )]
    Rebuilding {
        node: NodeId,
        /// The number of partitions left without a complete replica, for the replication factor that is hit hardest.
        lost: usize,
        partitions: usize,
    },
}

impl Ring {
    /// Checks that enough members and replicas remain without a node.
    pub(super) fn check_removal(
        &self,
        list: &MemberList,
        node: NodeId,
        loss: DataLoss<'_>,
    ) -> Result<(), RemovalError> {
        let active = Vec::from_iter(list.active().filter(|member| member.node != node).map(candidate));
        self.check_survivors(&active).map_err(|out_of_space| RemovalError::Needed { node, out_of_space })?;
        let DataLoss::Refused { rebuilding } = loss else {
            return Ok(());
        };
        self.check_copies(list, node)?;
        self.check_rebuilds(list, node, rebuilding)?;
        if failpoints::is_planted(PlantedBug::ForceRemoveAMajority) {
            return Ok(());
        }
        let has_started = |owner| list.get(owner).is_some_and(|member| member.published.is_some());
        let is_lost =
            |owner| has_started(node) && (owner == node || list.is_lost(owner) || rebuilding.contains(&owner));
        let buckets = self.buckets_without_majority(is_lost);
        if buckets.is_empty() { Ok(()) } else { Err(RemovalError::Majority { node, buckets }) }
    }

    fn check_copies(&self, list: &MemberList, node: NodeId) -> Result<(), RemovalError> {
        let partitions = self.layout.partitions();
        let last = self.last_copies(list, node, &[]).pop_last();
        last.map_or(Ok(()), |(n, lost)| Err(RemovalError::LastCopy { node, lost, partitions, n }))
    }

    fn check_rebuilds(&self, list: &MemberList, node: NodeId, rebuilding: &[NodeId]) -> Result<(), RemovalError> {
        // A founding member that never started has no data, and other stores keep rebuilding until it is removed.
        if list.get(node).is_none_or(|member| member.published.is_none()) {
            return Ok(());
        }
        let partitions = self.layout.partitions();
        let last = self.last_copies(list, node, rebuilding);
        last.into_values().max().map_or(Ok(()), |lost| Err(RemovalError::Rebuilding { node, lost, partitions }))
    }

    /// Counts the slices whose last replica is on `node`: for each n, the highest count of any keyspace with that n.
    /// New owners don't count as replicas until their transfers are complete.
    fn last_copies(&self, list: &MemberList, node: NodeId, rebuilding: &[NodeId]) -> BTreeMap<u8, usize> {
        let has_copy = |owner: &&NodeId| !list.is_lost(**owner) && !rebuilding.contains(owner);
        let mut by_keyspace = BTreeMap::<_, usize>::new();
        for slice in self.slices() {
            let owners = self.layout.readers_and_lost(slice.partition, slice.keyspace);
            if owners.iter().filter(has_copy).eq([&node]) {
                *by_keyspace.entry(slice.keyspace).or_default() += 1;
            }
        }
        let mut last = BTreeMap::new();
        for (keyspace, slices) in by_keyspace {
            let most: &mut usize = last.entry(self.layout.read_and_joint_n(keyspace).0).or_default();
            *most = slices.max(*most);
        }
        last
    }
}

impl Ring {
    /// The member that checks a removal: the first that is up, connected to the local node, and follows this layout or
    /// a newer layout (an older layout names other owners). If no member qualifies, the local node does the check.
    pub fn removal_checker(
        &self,
        reports: &Reports,
        (local, removed): (NodeId, NodeId),
        is_connected: impl Fn(NodeId) -> bool,
    ) -> NodeId {
        let follows = |progress: &LayoutProgress| progress.revision() >= self.layout.state().epoch.revision();
        let is_ready = |node| is_connected(node) && reports.progress.get(&node).is_some_and(follows);
        let mut up = self.up_beside(reports, removed);
        up.find(|node| *node == local || is_ready(*node)).unwrap_or(local)
    }

    /// The other members that are neither down nor force-removed, by id.
    pub fn up_beside(&self, reports: &Reports, node: NodeId) -> impl Iterator<Item = NodeId> {
        let is_gone = |member| reports.away.contains(&member) || reports.lost.contains(&member);
        let members = self.layout.members().iter().map(|member| member.node);
        members.filter(move |member| *member != node && !is_gone(*member))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::gossip::membership::Member;
    use crate::gossip::membership::MemberState::{self, Active, Leaving, Removed};
    use crate::ring::layout::{self, Layout, LayoutMember};

    const FIRST: NodeId = NodeId(1);
    const REFUSED: DataLoss<'_> = DataLoss::Refused { rebuilding: &[] };

    /// Some members that have never started, whose 16 partitions go round.
    fn cluster(states: &[MemberState], n: u8) -> (Ring, MemberList) {
        let (mut list, mut members) = (MemberList::default(), Vec::new());
        for (node, state) in (1..).map(NodeId).zip(states) {
            list.merge(Member::new(node, *state));
            members.push(layout::LayoutMember { node, client: String::new(), bridge: String::new() });
        }
        let layout = Arc::new(Layout::first(members, 4));
        (Ring::new(layout, [Bucket::default_bucket(n)]), list)
    }

    fn check(states: &[MemberState], n: u8, loss: DataLoss<'_>) -> Result<(), RemovalError> {
        let (ring, list) = cluster(states, n);
        ring.check_removal(&list, FIRST, loss)
    }

    fn last_copy(lost: usize, n: u8) -> Result<(), RemovalError> {
        Err(RemovalError::LastCopy { node: FIRST, lost, partitions: 16, n })
    }

    #[test]
    fn force_remove_is_refused_if_fewer_than_n_members_would_remain() {
        let check = |states: &[MemberState]| check(states, 3, DataLoss::Accepted);
        assert_eq!(check(&[Active; 4]), Ok(()));
        assert_eq!(check(&[Leaving, Active, Active, Active]), Ok(()));
        let (node, members, n) = (FIRST, 2, 3);
        let needed = RemovalError::Needed {
            node,
            out_of_space: TooFewMembers {
                zone: String::new(),
                members,
                bucket: "default".to_owned(),
                replicas: n,
                is_staged: false,
            },
        };
        assert_eq!(check(&[Active, Leaving, Active, Active]), Err(needed));
    }

    #[test]
    fn force_remove_of_the_last_replica_requires_accepting_data_loss() {
        let mut states = [Active; 8];
        assert_eq!(check(&states, 1, REFUSED), last_copy(2, 1));
        states[1] = Removed;
        assert_eq!(check(&states, 3, REFUSED), Ok(()));
        states[2] = Removed;
        assert_eq!(check(&states, 3, REFUSED), last_copy(2, 3));
        assert_eq!(check(&states, 3, DataLoss::Accepted), Ok(()));
    }

    #[test]
    fn force_remove_of_a_founding_member_that_never_started_loses_no_data() {
        let (ring, list) = cluster(&[Active; 4], 3);
        let rebuilding = &[2, 3, 4].map(NodeId);
        let loss = DataLoss::Refused { rebuilding };
        assert_eq!(ring.check_removal(&list, FIRST, loss), Ok(()));
    }

    /// The checker that node 3 of four chooses for the removal of node 4.
    fn checker(change: impl FnOnce(&mut Reports), is_connected: impl Fn(NodeId) -> bool) -> u64 {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=4).map(member).collect(), 4);
        let mut reports = Reports::default();
        let progress = LayoutProgress { view: layout.view(), ..LayoutProgress::default() };
        let all = (1..=4).map(|node| (NodeId(node), progress));
        reports.progress.extend(all);
        change(&mut reports);
        let ring = Ring::new(Arc::new(layout), [Bucket::default_bucket(3)]);
        let nodes = (NodeId(3), NodeId(4));
        ring.removal_checker(&reports, nodes, is_connected).0
    }

    #[test]
    fn the_first_ready_member_validates_a_force_remove() {
        let (first, all) = (NodeId(1), |_| true);
        assert_eq!(checker(|_| {}, all), 1);
        assert_eq!(checker(|_| {}, |node| node != first), 2);
        assert_eq!(checker(|reports| reports.away.extend([first]), all), 2);
        assert_eq!(checker(|reports| reports.lost.extend([first]), all), 2);
        let old = [(first, LayoutProgress::default())];
        assert_eq!(checker(|reports| reports.progress.extend(old), all), 2);
    }

    #[test]
    fn the_local_node_validates_a_force_remove_if_only_the_target_is_connected() {
        let is_removed = |node| node == NodeId(4);
        assert_eq!(checker(|_| {}, is_removed), 3);
        let lose_local = |reports: &mut Reports| reports.lost.extend([NodeId(3)]);
        assert_eq!(checker(lose_local, is_removed), 3);
    }
}
