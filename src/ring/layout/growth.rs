//! The growths of a cluster: the layout changes that have left a layout of one member.
//!
//! The only member of a layout chooses the next layout by itself, and so can an old copy of its store. Paxos does not
//! keep two such layouts apart, so nodes compare their last growths instead.

use super::{Epoch, Growth, GrowthOutcome, LayoutState, Phase};
use crate::limits::EPOCHS_KEPT_MAX;
use crate::node::NodeId;

/// How a layout relates to the last growth of another layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Descent {
    /// The layout includes the growth, and its outcome too if the other layout knows the outcome.
    Knows,
    /// The layout is from before the growth, or from before its outcome.
    Precedes,
    /// The layout has gone on without the growth, or with the opposite outcome.
    Forked,
}

impl Epoch {
    /// The growths of an epoch that is committed after `former`.
    pub(super) fn growths_after(&self, former: &Self, committed_ms: u64) -> Vec<Growth> {
        // Only a stable layout can be followed by a commit, so an open growth has been confirmed.
        let mut growths = former.growths_ended_as(GrowthOutcome::Confirmed);
        if let [only] = &former.members[..]
            && self.members.iter().any(|member| member.node != only.node)
        {
            let lineage = self.lineage.ids();
            growths.push(Growth { epoch: self.number, committed_ms, lineage, outcome: GrowthOutcome::Open });
        }
        growths.drain(..growths.len().saturating_sub(EPOCHS_KEPT_MAX));
        growths
    }

    /// The growths, once the layout change of this epoch has ended with `outcome`.
    pub fn growths_ended_as(&self, outcome: GrowthOutcome) -> Vec<Growth> {
        let mut growths = self.growths.clone();
        if let Some(last) = growths.last_mut()
            && last.outcome == GrowthOutcome::Open
        {
            last.outcome = outcome;
        }
        growths
    }
}

impl LayoutState {
    /// The member that can commit layouts and write registers without a peer. The old members decide until reads have
    /// switched to the new owners, since they can cancel the change until then.
    pub fn only_member(&self) -> Option<NodeId> {
        let deciding = match &self.former {
            Some(former) if self.phase < Phase::ReadingNew => former,
            _ => &self.epoch,
        };
        match &deciding.members[..] {
            [only] => Some(only.node),
            _ => None,
        }
    }

    /// The last growth; `None` if the cluster has never left a layout of one member.
    pub fn last_growth(&self) -> Option<Growth> {
        self.growths().pop()
    }

    /// Whether the layout change is a growth whose reads have not switched yet.
    pub fn has_open_growth(&self) -> bool {
        self.last_growth().is_some_and(|growth| growth.outcome == GrowthOutcome::Open)
    }

    fn growths(&self) -> Vec<Growth> {
        if self.phase < Phase::ReadingNew {
            return self.epoch.growths.clone();
        }
        self.epoch.growths_ended_as(GrowthOutcome::Confirmed)
    }

    /// Compares this layout with the last growth of another layout.
    pub fn descent(&self, other: &Growth) -> Descent {
        let growths = self.growths();
        let is_same = |own: &&Growth| own.epoch == other.epoch && own.committed_ms == other.committed_ms;
        if let Some(own) = growths.iter().find(is_same) {
            return match (own.outcome, other.outcome) {
                (own, other) if own == other => Descent::Knows,
                (_, GrowthOutcome::Open) => Descent::Knows,
                (GrowthOutcome::Open, _) => Descent::Precedes,
                _ => Descent::Forked,
            };
        }
        let is_forgotten = growths.len() == EPOCHS_KEPT_MAX && other.epoch < growths[0].epoch;
        if is_forgotten {
            return Descent::Knows;
        }
        let is_earlier = self.epoch.number < other.epoch && self.epoch.lineage.ends_for(&other.lineage);
        if is_earlier { Descent::Precedes } else { Descent::Forked }
    }

    /// Whether this layout has gone on without the last growth of `other`.
    pub(super) fn has_forked_from(&self, other: &Self) -> bool {
        other.last_growth().is_some_and(|growth| self.descent(&growth) == Descent::Forked)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::ring::layout::{Layout, LayoutMember};
    use crate::time::WallTime;

    fn members(nodes: &[u64]) -> Vec<LayoutMember> {
        let member = |node: &u64| LayoutMember { node: NodeId(*node), client: String::new(), bridge: String::new() };
        nodes.iter().map(member).collect()
    }

    pub(crate) fn founded(nodes: &[u64]) -> LayoutState {
        Layout::first(members(nodes), 0).state().clone()
    }

    /// The layout that announces these members, committed at `at_ms`.
    pub(crate) fn announced(former: &LayoutState, nodes: &[u64], at_ms: u64) -> LayoutState {
        let next = Epoch { number: former.epoch.number + 1, ..Epoch::first(members(nodes), 0) };
        former.next(next.committed(&former.epoch, 0, (NodeId(1), WallTime(at_ms))))
    }

    pub(crate) fn changed(former: &LayoutState, nodes: &[u64], at_ms: u64) -> LayoutState {
        announced(former, nodes, at_ms).in_phase(Phase::Stable)
    }

    pub(crate) fn cancelled(open: &LayoutState) -> LayoutState {
        let ring = crate::ring::Ring::new(Layout::new(open.clone()).into(), []);
        open.next(ring.cancellation(open.epoch.number).unwrap().unwrap())
    }

    #[test]
    fn every_layout_of_one_history_leads_to_every_other() {
        let mut history = vec![founded(&[1])];
        for nodes in [&[1][..], &[1, 2], &[2], &[3], &[1, 2, 3]] {
            let open = announced(history.last().unwrap(), nodes, 5);
            let again = announced(&cancelled(&open), nodes, 6);
            history.extend([open.clone(), cancelled(&open), again.clone(), again.in_phase(Phase::Stable)]);
        }
        assert_eq!(history.last().unwrap().epoch.growths.len(), 6);
        for one in &history {
            assert!(history.iter().all(|other| one.leads_to(other, NodeId(1))), "{one:?}");
        }
    }

    #[test]
    fn no_node_switches_between_the_layouts_of_a_cluster_and_of_its_old_copy() {
        let single = founded(&[1]);
        let open = announced(&single, &[1, 2, 3], 5);
        let grown = open.clone().in_phase(Phase::ReadingNew);
        let resized = changed(&changed(&single, &[1], 6), &[1], 7);
        for fork in [resized, cancelled(&open), announced(&single, &[1, 2, 3], 6), changed(&single, &[1, 4], 6)] {
            assert!(!grown.leads_to(&fork, NodeId(2)) && !fork.leads_to(&grown, NodeId(2)), "{fork:?}");
        }
    }

    #[test]
    fn the_only_member_decides_until_reads_switch_to_the_new_owners() {
        let growing = announced(&founded(&[1]), &[1, 2], 5).in_phase(Phase::Copying);
        let shrinking = announced(&founded(&[1, 2]), &[2], 5).in_phase(Phase::Copying);
        assert_eq!([growing.only_member(), shrinking.only_member()], [Some(NodeId(1)), None]);
        let switched = [growing, shrinking].map(|layout| layout.in_phase(Phase::ReadingNew).only_member());
        assert_eq!(switched, [None, Some(NodeId(2))]);
    }

    #[test]
    fn the_growths_are_bounded_and_a_forgotten_growth_is_no_fork() {
        let first = announced(&founded(&[1]), &[1, 2], 5);
        let mut layout = cancelled(&first);
        for _ in 0..EPOCHS_KEPT_MAX {
            layout = cancelled(&announced(&layout, &[1, 2], 5));
        }
        assert_eq!(layout.epoch.growths.len(), EPOCHS_KEPT_MAX);
        assert!(first.leads_to(&layout, NodeId(2)));
    }
}
