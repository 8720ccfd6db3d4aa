//! Decommissioned nodes that may still hold the only copy of a record, such as a write that the node acknowledged alone
//! during a network partition.
//!
//! Tombstone GC and the closing of origins wait for a decommissioned node until the node has drained its records.

use std::collections::BTreeSet;

use crate::gossip::membership::{MemberList, MemberState, MemberVersions};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{FormerMember, LayoutMember, Phase};

impl Ring {
    /// The decommissioned nodes that may still hold records.
    pub fn decommissioned<'a>(&'a self, list: &'a MemberList) -> impl Iterator<Item = &'a FormerMember> {
        self.layout.state().epoch.decommissioned.iter().filter(|former| may_have_records(former, list))
    }

    /// Whether a node is a member, or is decommissioned and may not be drained yet.
    pub fn may_have_data(&self, node: NodeId, list: &MemberList) -> bool {
        let mut decommissioned = self.decommissioned(list);
        self.layout.member(node).is_some() || decommissioned.any(|former| former.node == node)
    }

    /// Whether a node is decommissioned, owns nothing, and has drained all its records.
    pub fn has_left(&self, node: NodeId, list: &MemberList) -> bool {
        let state = list.get(node).map(|member| member.command.state);
        state == Some(MemberState::Leaving) && !self.may_have_data(node, list)
    }

    /// Whether a node is decommissioned, and has reported that it holds no record in the newest epoch.
    pub fn is_drained(&self, node: NodeId, list: &MemberList) -> bool {
        let view = self.layout.view();
        let leaving = list.get(node).filter(|own| own.command.state == MemberState::Leaving);
        let published = leaving.and_then(|own| own.published.as_ref());
        let is_empty = published.is_some_and(|own| own.profile.progress.drained_epoch >= view.epoch);
        is_empty && view.phase == Phase::Stable && self.layout.member(node).is_none()
    }

    /// Whether a decommissioned node may stop permanently: a majority of the members has its drain report, which
    /// tombstone GC needs, and has no join command for it. A member counts if the node is drained and the member's
    /// gossip digest has the node's current entry, or if it is one of the `refusing` members, which refuse the node as
    /// one that has left.
    pub fn may_end(&self, node: NodeId, list: &MemberList, digests: &[Vec<MemberVersions>], refusing: usize) -> bool {
        let is_same = |known: &&MemberVersions| list.get(node).is_some_and(|own| known.are_of(own));
        let informed = digests.iter().flatten().filter(is_same).count();
        let informed = if self.is_drained(node, list) { informed } else { 0 };
        2 * (informed + refusing) > self.layout.members().len()
    }

    /// Former members that may still hold data in the next epoch, which has the members `next` and the number `since`.
    pub(super) fn next_decommissioned(
        &self,
        next: &[LayoutMember],
        list: &MemberList,
        since: u64,
    ) -> Vec<FormerMember> {
        let epoch = &self.layout.state().epoch;
        let leaving = epoch.members.iter().map(|member| member.node).map(|node| FormerMember { node, since });
        let staying: BTreeSet<NodeId> = next.iter().map(|member| member.node).collect();
        let decommissioned = self.decommissioned(list).copied().chain(leaving);
        let decommissioned = decommissioned.filter(|former| !staying.contains(&former.node));
        decommissioned.filter(|former| !list.is_lost(former.node)).collect()
    }
}

/// Whether a former member has neither reported that it is drained, nor been force-removed.
fn may_have_records(former: &FormerMember, list: &MemberList) -> bool {
    let member = list.get(former.node);
    let published = member.and_then(|member| member.published.as_ref());
    let drained_epoch = published.map_or(0, |own| own.profile.progress.drained_epoch);
    drained_epoch < former.since && !list.is_lost(former.node)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::gossip::membership::{self, Life, MemberState, Profile, ProfileVersion, PublishedProfile};
    use crate::node::IncarnationId;
    use crate::ring::layout::LayoutProgress;
    use crate::ring::layout::{Layout, LayoutState, Phase};

    const LEAVING: NodeId = NodeId(4);

    fn member(node: u64) -> LayoutMember {
        LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() }
    }

    /// Four members, of which the last one has this state, and has reported so much.
    fn list(state: MemberState, drained_epoch: u64) -> MemberList {
        let mut list = MemberList::default();
        for node in 1..=3 {
            list.merge(membership::Member::new(NodeId(node), MemberState::Active));
        }
        let progress = LayoutProgress { drained_epoch, ..LayoutProgress::default() };
        let (life, change) = (Life::first(IncarnationId(1)), drained_epoch as u32);
        list.merge(membership::Member {
            published: Some(PublishedProfile {
                version: ProfileVersion { life, change },
                profile: Profile { progress, capacity: 1, ..Profile::default() },
            }),
            ..membership::Member::new(LEAVING, state)
        });
        list
    }

    /// The ring after a change to the active members.
    fn after(ring: &Ring, list: &MemberList) -> Ring {
        let epoch = ring.plan(list).expect("three members are enough");
        ring.with_layout(Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None }))
    }

    #[test]
    fn a_decommissioned_node_is_tracked_until_it_is_drained() {
        let first = Layout::first((1..=4).map(member).collect(), 0);
        let first = Ring::new(Arc::new(first), [Bucket::default_bucket(3)]);
        let leaving = |drained_epoch| list(MemberState::Leaving, drained_epoch);
        let second = after(&first, &leaving(1));
        let decommissioned = |list: &MemberList| second.decommissioned(list).copied().collect::<Vec<_>>();
        let (node, since) = (LEAVING, 2);
        assert_eq!(decommissioned(&leaving(1)), [FormerMember { node, since }]);
        assert_eq!(decommissioned(&leaving(2)), []);
        assert_eq!(decommissioned(&list(MemberState::Removed, 0)), [], "it is lost");
        assert!(second.may_have_data(LEAVING, &leaving(1)));
        assert!(!second.may_have_data(LEAVING, &leaving(2)));
        let third = after(&second, &list(MemberState::Active, 1));
        assert_eq!(third.layout.state().epoch.decommissioned, [], "it is back");
    }

    fn digest(list: &MemberList) -> Vec<MemberVersions> {
        let versions = list.iter().map(|member| MemberVersions {
            node: member.node,
            command: member.command.clone(),
            profile: member.published.as_ref().map(|own| own.version),
            beat: None,
        });
        versions.collect()
    }

    #[test]
    fn a_decommissioned_node_exits_once_a_majority_knows_that_it_is_drained() {
        let first = Layout::first((1..=4).map(member).collect(), 0);
        let first = Ring::new(Arc::new(first), [Bucket::default_bucket(3)]);
        let [full, drained] = [1, 2].map(|drained_epoch| list(MemberState::Leaving, drained_epoch));
        let (second, recalled) = (after(&first, &full), list(MemberState::Active, 2));
        let may_end = |own, known: [_; 2]| second.may_end(LEAVING, own, &known.map(digest), 0);
        assert!(may_end(&drained, [&drained, &drained]));
        assert!(!may_end(&full, [&full, &full]));
        assert!(!may_end(&drained, [&drained, &full]));
        assert!(!may_end(&drained, [&drained, &recalled]));
        assert!(!may_end(&recalled, [&recalled, &recalled]));
        assert!(second.may_end(LEAVING, &full, &[], 2) && !second.may_end(LEAVING, &full, &[], 1));
        assert!(!first.is_drained(LEAVING, &drained), "nothing is committed");
    }
}
