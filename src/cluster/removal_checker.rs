//! Chooses one member to check all removals: two removals checked by different nodes could both pass.

use super::{Progress, Reports};
use crate::node::NodeId;
use crate::ring::Ring;

impl Ring {
    /// The member that checks a removal: the first that is up, connected to the local node, and follows this layout or
    /// a newer layout (an older layout names other owners). If no member qualifies, the local node does the check.
    pub fn removal_checker(
        &self,
        reports: &Reports,
        (local, removed): (NodeId, NodeId),
        is_connected: impl Fn(NodeId) -> bool,
    ) -> NodeId {
        let follows = |progress: &Progress| progress.revision() >= self.layout.state().epoch.revision();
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
    use crate::layout::{Layout, LayoutMember};

    /// The checker that node 3 of four chooses for the removal of node 4.
    fn checker(change: impl FnOnce(&mut Reports), is_connected: impl Fn(NodeId) -> bool) -> u64 {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=4).map(member).collect(), 4);
        let mut reports = Reports::default();
        let progress = Progress { view: layout.view(), ..Progress::default() };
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
        let old = [(first, Progress::default())];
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
