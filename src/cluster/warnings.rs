//! Warnings about a planned layout, which operators see before they commit it.

use std::collections::BTreeSet;

use crate::layout::claim::Candidate;
use crate::message::client::{MemberShare, PlanWarning};

/// The warnings for members with these shares, where each key has `n` owners.
pub(super) fn warnings(members: &[Candidate], shares: &[MemberShare], n: usize) -> Vec<PlanWarning> {
    few_zones(members, n).into_iter().chain(unbalanced(members, shares)).collect()
}

fn few_zones(members: &[Candidate], n: usize) -> Option<PlanWarning> {
    let names: BTreeSet<_> = members.iter().map(|member| &member.zone).collect();
    let are_few = names.len() < n && names.iter().any(|name| !name.is_empty());
    are_few.then_some(PlanWarning::FewZones { zones: names.len() as u32 })
}

fn unbalanced(members: &[Candidate], shares: &[MemberShare]) -> impl Iterator<Item = PlanWarning> {
    let copies: u64 = shares.iter().map(|share| u64::from(share.after)).sum();
    let capacity: u64 = members.iter().map(|member| u64::from(member.capacity)).sum();
    members.iter().filter_map(move |member| {
        let node = member.node;
        let partitions = shares.iter().find(|share| share.node == node)?.after;
        let fair = (copies * u64::from(member.capacity)).div_ceil(capacity.max(1)) as u32;
        (partitions > fair + fair / 10).then_some(PlanWarning::Unbalanced { node, partitions, fair })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;

    /// The warnings for three nodes, each of which owns all of 100 partitions.
    fn of(members: [(u32, &str); 3]) -> Vec<PlanWarning> {
        let members = (1..).map(NodeId).zip(members).map(|(node, (capacity, zone))| {
            let share = MemberShare { disk: None, node, before: 100, after: 100, gained: 0 };
            (Candidate { node, capacity, zone: zone.to_owned() }, share)
        });
        let (members, shares): (Vec<_>, Vec<_>) = members.unzip();
        warnings(&members, &shares, 3)
    }

    #[test]
    fn a_plan_warns_of_too_few_zones_unless_no_node_has_a_zone() {
        assert_eq!(of([(1, ""); 3]), []);
        assert_eq!(of([(1, "a"), (1, "b"), (1, "c")]), []);
        assert_eq!(of([(1, "a"), (1, "a"), (1, "")]), [PlanWarning::FewZones { zones: 2 }]);
    }

    #[test]
    fn a_plan_warns_of_a_node_that_owns_more_than_its_fair_share() {
        let (node, partitions, fair) = (NodeId(1), 100, 60);
        assert_eq!(of([(1, ""), (2, ""), (2, "")]), [PlanWarning::Unbalanced { node, partitions, fair }]);
    }
}
