//! Failure detection in a large cluster, by link state as in OSPF (RFC 2328).
//!
//! Each node publishes the neighbours to which its links are up. A member is *reachable* if a path of such links leads
//! to it from this node. Nothing is sent while no link changes, and what a dead node has published last is harmless,
//! since no path leads to that node.

use std::collections::{BTreeMap, BTreeSet};
use std::f64::consts::LOG10_E;
use std::time::Duration;

use super::heartbeats::{PHI_DOWN, Silence};
use super::list::MemberList;
use crate::node::NodeId;

/// When each member was last reachable, by the time for which this node has been awake.
#[derive(Clone, Debug, Default)]
pub(super) struct Reachability {
    /// By any path.
    reached: BTreeMap<NodeId, Duration>,
    /// By a path that begins at a neighbour, or else when the member was first looked for.
    reached_by_neighbours: BTreeMap<NodeId, Duration>,
}

impl Reachability {
    /// Marks as reachable now each member to which published links lead from `neighbours`, or from the live `others`.
    pub(super) fn look(
        &mut self,
        list: &MemberList,
        neighbours: &BTreeSet<NodeId>,
        others: &BTreeSet<NodeId>,
        awake: Duration,
    ) {
        let mut reached = BTreeSet::new();
        follow_links(list, neighbours, &mut reached);
        for member in list.iter() {
            let last = self.reached_by_neighbours.entry(member.node).or_insert(awake);
            if reached.contains(&member.node) {
                *last = awake;
            }
        }
        follow_links(list, others, &mut reached);
        self.reached.extend(reached.into_iter().map(|node| (node, awake)));
        self.reached.retain(|node, _| list.get(*node).is_some());
        self.reached_by_neighbours.retain(|node, _| list.get(*node).is_some());
    }

    /// The suspicion that a member is down, as if each round in which it was reachable had brought a heartbeat.
    pub(super) fn phi(&self, node: NodeId, awake: Duration, round: Duration) -> f64 {
        self.reached
            .get(&node)
            .map_or(f64::INFINITY, |last| LOG10_E * awake.saturating_sub(*last).div_duration_f64(round))
    }

    /// How long a member has been unreachable, and the time left until it counts as down; `None` once it does.
    pub(super) fn silence(&self, node: NodeId, awake: Duration, round: Duration) -> Option<Silence> {
        let lasts = awake.saturating_sub(*self.reached.get(&node)?);
        let left = down_after(round).checked_sub(lasts).filter(|left| !left.is_zero())?;
        Some(Silence { lasts, left })
    }

    /// Call this when the cluster is no longer large: `look` stops running, so all members would seem detached.
    pub(super) fn forget_detached(&mut self) {
        self.reached_by_neighbours.clear();
    }

    /// The members to which no path from a neighbour has led for long. Each is down, or has lost all its neighbours.
    pub(super) fn detached(&self, awake: Duration, round: Duration) -> impl Iterator<Item = NodeId> {
        let is_detached = move |last: &Duration| awake.saturating_sub(*last) >= down_after(round);
        self.reached_by_neighbours.iter().filter(move |(_, last)| is_detached(last)).map(|(node, _)| *node)
    }
}

fn down_after(round: Duration) -> Duration {
    round.mul_f64(PHI_DOWN / LOG10_E)
}

/// Adds `from`, and all members to which published links lead from there.
fn follow_links(list: &MemberList, from: &BTreeSet<NodeId>, reached: &mut BTreeSet<NodeId>) {
    let mut pending = Vec::from_iter(from.iter().copied());
    while let Some(node) = pending.pop() {
        if reached.insert(node)
            && let Some(published) = list.get(node).and_then(|member| member.published.as_ref())
        {
            pending.extend(&published.profile.neighbours);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gossip::membership::{Life, Member, MemberState, Profile, ProfileVersion, PublishedProfile};
    use crate::node::IncarnationId;

    const ROUND: Duration = Duration::from_secs(1);

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// 2 and 3 are connected. 4 and 5 still name each other and 3, which names neither.
    fn list() -> MemberList {
        let mut list = MemberList::default();
        for (node, neighbours) in [(2, &[3][..]), (3, &[2]), (4, &[3, 5]), (5, &[4])] {
            let version = ProfileVersion { life: Life::first(IncarnationId(1)), change: 0 };
            let profile = Profile { neighbours: nodes(neighbours), ..Profile::default() };
            let published = Some(PublishedProfile { version, profile });
            list.merge(Member { published, ..Member::new(NodeId(node), MemberState::Active) });
        }
        list
    }

    fn down_and_detached(others: &[u64]) -> (BTreeSet<NodeId>, BTreeSet<NodeId>) {
        let mut reachability = Reachability::default();
        reachability.look(&list(), &nodes(&[2, 4]), &nodes(&[]), Duration::ZERO);
        for round in 1..=19 {
            assert!(reachability.silence(NodeId(5), ROUND * (round - 1), ROUND).is_some());
            reachability.look(&list(), &nodes(&[2]), &nodes(others), ROUND * round);
        }
        let down = (2..=5).map(NodeId).filter(|node| reachability.phi(*node, ROUND * 19, ROUND) >= PHI_DOWN);
        (down.collect(), reachability.detached(ROUND * 19, ROUND).collect())
    }

    #[test]
    fn members_that_fail_together_do_not_keep_each_other_up() {
        assert_eq!(down_and_detached(&[]), (nodes(&[4, 5]), nodes(&[4, 5])));
    }

    #[test]
    fn a_member_without_neighbours_is_up_by_a_direct_link_which_stays_open() {
        assert_eq!(down_and_detached(&[5]), (nodes(&[]), nodes(&[4, 5])));
    }
}
