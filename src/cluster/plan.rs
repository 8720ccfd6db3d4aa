//! The next layout: the members that operators have admitted, and the partitions that each will own.

use std::collections::{BTreeMap, BTreeSet};

use super::TooFewMembers;
use crate::gossip::membership::{Member as ListedMember, MemberList};
use crate::keyspace::Replication;
use crate::limits::N_DEFAULT;
use crate::message::client::{MemberShare, PlanWarning, PlannedLayout, RequestError};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::claim::{Candidate, ClaimError, ClaimRequest, claim};
use crate::ring::layout::{Epoch, LayoutMember, Lineage, Phase, View};

/// Why the layout can't change now.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error(
        "the change to epoch {epoch} is still in progress ({phase}): wait until the layout is stable, or run `cluster cancel`"
    )]
    Open { epoch: u64, phase: Phase },
    /// The proposed epoch is not the direct successor of this node's epoch, whose members would be the voters.
    #[error("this node follows epoch {epoch}, and can't propose epoch {next}: commit again")]
    NotNext { epoch: u64, next: u64 },
    /// The members and their shares would stay the same.
    #[error(
        "nothing in epoch {epoch} would change: stage a change first, such as `cluster join`, `cluster leave` or `cluster set`"
    )]
    Same { epoch: u64 },
    /// The claim can't assign the partitions to the members.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// A bucket would lose replicas.
    #[error(transparent)]
    TooFewMembers(#[from] TooFewMembers),
}

impl From<PlanError> for RequestError {
    fn from(error: PlanError) -> Self {
        let cause = error.to_string();
        Self::LayoutRefused { cause }
    }
}

impl Ring {
    /// The next epoch, with the active members of the list.
    pub fn plan(&self, list: &MemberList) -> Result<Epoch, PlanError> {
        self.check_stable()?;
        self.check_members(&Vec::from_iter(self.active(list).map(|(_, candidate)| candidate)))?;
        let epoch = &self.layout.state().epoch;
        let next = self.successor(list, epoch.lineage.clone())?;
        let has_same_owners = has_same_owners(epoch, &next) && self.has_zones_of(&next);
        if next.members == epoch.members && has_same_owners {
            Err(PlanError::Same { epoch: epoch.number })
        } else {
            Ok(next)
        }
    }

    pub(super) fn check_stable(&self) -> Result<(), PlanError> {
        let View { epoch, phase } = self.layout.view();
        match phase {
            Phase::Stable => Ok(()),
            phase => Err(PlanError::Open { epoch, phase }),
        }
    }

    fn active(&self, list: &MemberList) -> impl Iterator<Item = (LayoutMember, Candidate)> {
        let active = list.active();
        active.filter_map(|member| Some((self.planned(member)?, candidate(member))))
    }

    /// The next epoch of a lineage, with all active members.
    pub(super) fn successor(&self, list: &MemberList, lineage: Lineage) -> Result<Epoch, ClaimError> {
        let epoch = &self.layout.state().epoch;
        let (members, candidates): (Vec<_>, Vec<_>) = self.active(list).unzip();
        let number = epoch.next_number(&lineage);
        let successors = self.successors(list);
        // A forced commit (a new lineage) does not validate staged replications, so they stay staged for the next
        // commit.
        let (applied, still_staged) = if lineage == epoch.lineage {
            (epoch.staged_replication.clone(), BTreeMap::new())
        } else {
            (BTreeMap::new(), epoch.staged_replication.clone())
        };
        let keyspaces = self.claim_keyspaces(&applied, &candidates, &successors)?;
        // The shared preference lists serve every keyspace without a replication by zone, and new buckets.
        let mut depth = 0;
        for keyspace in self.keyspaces() {
            depth = depth.max(match keyspaces.get(&keyspace) {
                None => keyspace.initial_n(),
                Some(layout) if layout.owners.is_empty() => layout.replication.n().max(N_DEFAULT),
                Some(_) => N_DEFAULT,
            });
        }
        let renamed = |owners: &Vec<NodeId>| owners.iter().map(|node| *successors.get(node).unwrap_or(node)).collect();
        let mut next = Epoch {
            number,
            after: epoch.revision(),
            lineage,
            owners: claim(&ClaimRequest {
                partitions: epoch.owners.len(),
                depth: usize::from(depth.max(1)).min(members.len()),
                candidates: &candidates,
                current: &Vec::from_iter(epoch.owners.iter().map(renamed)),
            })?,
            keyspaces,
            staged_replication: still_staged,
            decommissioned: self.next_decommissioned(&members, list, number),
            members,
            candidates,
            history: Vec::new(),
            growths: epoch.growths.clone(),
            metadata: epoch.metadata.clone(),
            fallbacks: None,
            former_holders: Vec::new(),
        };
        next.fallbacks = next.fallbacks_beside(next.owners.first().map_or(0, Vec::len));
        Ok(next.with_former_holders(epoch, self.former_holders(list)))
    }

    /// Checks that the members of this layout are the voters on a proposed epoch. The node that has planned the epoch
    /// may know an older or a newer layout.
    pub fn check_next(&self, next: &Epoch) -> Result<(), PlanError> {
        let own = &self.layout.state().epoch;
        let (epoch, next_epoch) = (own.number, next.number);
        // (`next` directly follows this layout, `next` keeps the epoch number)
        match (own.revision() == next.after, epoch == next_epoch) {
            // A layout that only changes metadata, such as a new bucket, is allowed even during a layout change.
            (true, true) => Ok(()),
            (true, false) if next.is_cancellation() => Ok(()),
            (true, false) => self.check_stable(),
            (false, _) => {
                let next = next_epoch;
                Err(PlanError::NotNext { epoch, next })
            }
        }
    }

    /// The successor of each replaced node, which inherits that node's partitions.
    fn successors(&self, list: &MemberList) -> BTreeMap<NodeId, NodeId> {
        let epoch = &self.layout.state().epoch;
        let is_member = |node| epoch.members.iter().any(|member| member.node == node);
        let is_active = |node| list.active().any(|member| member.node == node);
        let new = list.active().filter(|new| !is_member(new.node));
        let successors = new.filter_map(|new| Some((new.command.settings.replaces?, new.node)));
        successors.filter(|(old, _)| !is_active(*old)).collect()
    }

    /// Whether every member has the same zone in `next`. Zones matter because quorums may count by zone.
    fn has_zones_of(&self, next: &Epoch) -> bool {
        let mut members = next.candidates.iter();
        members.all(|member| self.layout.zone(member.node) == member.zone)
    }

    /// A member's layout entry, with the addresses that the member has published, or else its current addresses.
    fn planned(&self, member: &ListedMember) -> Option<LayoutMember> {
        let published = member.published.as_ref().map(|own| &own.profile);
        let published = published.map(|profile| LayoutMember {
            node: member.node,
            client: profile.client.clone(),
            bridge: profile.bridge.clone(),
        });
        published.or_else(|| self.layout.member(member.node).cloned())
    }

    /// The shares of the members before and after a change.
    pub fn describe_plan(&self, next: &Epoch) -> PlannedLayout {
        self.describe_change(&self.layout.state().epoch, next)
    }

    /// The partition replicas that the open change transfers: one for each new owner of each partition.
    pub fn moving(&self) -> u32 {
        let state = self.layout.state();
        let former = state.former.as_ref();
        former.map_or(0, |former| self.describe_change(former, &state.epoch).moved)
    }

    /// Summarizes a change for the operator: each member's share, the replicas moved, the partitions lost, and
    /// warnings.
    fn describe_change(&self, former: &Epoch, next: &Epoch) -> PlannedLayout {
        let keyspaces = self.keyspaces();
        let replication = self.replication_changes(former, next);
        let gone = next.lost_since(former);
        let mut shares: BTreeMap<NodeId, MemberShare> = BTreeMap::new();
        let (mut lost, mut depth) = (0, 0);
        for partition in 0..next.owners.len() {
            let (mut old, mut new, mut gaining) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
            let mut is_lost = false;
            for keyspace in &keyspaces {
                let from = former.claimed_owners(partition, *keyspace);
                let to = next.claimed_owners(partition, *keyspace);
                old.extend(from.iter().copied());
                new.extend(to.iter().copied());
                if replication.iter().any(|change| change.keyspace == *keyspace) {
                    gaining.extend(to.iter().copied().filter(|node| !from.contains(node)));
                }
                is_lost |= from.iter().all(|node| gone.contains(node));
                depth = depth.max(to.len());
            }
            lost += u32::from(is_lost);
            for node in &old {
                share(&mut shares, *node).before += 1;
            }
            for node in new {
                share(&mut shares, node).after += 1;
                share(&mut shares, node).gained += u32::from(!old.contains(&node) || gaining.contains(&node));
            }
        }
        let shares: Vec<_> = shares.into_values().collect();
        // An operator who gives the replicas of each zone has chosen the zones and their shares.
        let is_by_zone = next.keyspaces.values().any(|layout| matches!(layout.replication, Replication::ByZone(_)));
        let mut warnings = if is_by_zone { Vec::new() } else { warnings(&next.candidates, &shares, depth) };
        warnings.extend(self.quorum_warnings(former, next));
        let buckets = self.buckets_without_majority(|node| gone.contains(&node));
        if !buckets.is_empty() {
            warnings.push(PlanWarning::LostMajority { buckets });
        }
        PlannedLayout {
            epoch: next.number,
            partitions: u32::try_from(next.owners.len()).unwrap_or(u32::MAX),
            n: u8::try_from(depth).unwrap_or(u8::MAX),
            moved: shares.iter().map(|share| share.gained).sum(),
            lost,
            partition_bytes: None,
            warnings,
            replication,
            fallbacks: next.fallbacks,
            shares,
        }
    }
}

/// Whether the owners and the number of fallbacks stay the same. The preference lists of the first epoch are longer than the largest n.
fn has_same_owners(current: &Epoch, next: &Epoch) -> bool {
    let mut owners = current.owners.iter().zip(&next.owners);
    let has_same_lists = owners.all(|(current, next)| current.starts_with(next)) && current.fallbacks == next.fallbacks;
    has_same_lists && current.keyspaces == next.keyspaces
}

pub(super) fn candidate(member: &ListedMember) -> Candidate {
    Candidate { node: member.node, capacity: member.capacity(), zone: member.zone().to_owned() }
}

fn share(shares: &mut BTreeMap<NodeId, MemberShare>, node: NodeId) -> &mut MemberShare {
    shares.entry(node).or_insert(MemberShare { node, before: 0, after: 0, gained: 0, disk: None })
}

/// The warnings for members with these shares, where each key has `n` owners.
pub(super) fn warnings(members: &[Candidate], shares: &[MemberShare], n: usize) -> Vec<PlanWarning> {
    few_zones(members, n).into_iter().chain(unbalanced(members, shares)).collect()
}

/// Warns if zones are named, but are fewer than the `n` replicas.
fn few_zones(members: &[Candidate], n: usize) -> Option<PlanWarning> {
    let names: BTreeSet<_> = members.iter().map(|member| &member.zone).collect();
    let are_few = names.len() < n && names.iter().any(|name| !name.is_empty());
    are_few.then_some(PlanWarning::FewZones { zones: names.len() as u32 })
}

/// Warns of each member that owns over 10% more than its fair share by capacity.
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
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::gossip::membership::MemberState;
    use crate::node::NodeId;
    use crate::ring::layout::{Layout, Revision};

    fn list(states: &[MemberState]) -> MemberList {
        let mut list = MemberList::default();
        for (node, state) in (1..).map(NodeId).zip(states) {
            list.merge(ListedMember::new(node, *state));
        }
        list
    }

    /// Some members, and a bucket with n = 3.
    fn ring_of(members: u64) -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=members).map(member).collect(), 4);
        Ring::new(Arc::new(layout), [Bucket::default_bucket(3)])
    }

    fn ring() -> Ring {
        ring_of(4)
    }

    #[test]
    fn a_layout_needs_a_change_and_enough_members() {
        use MemberState::{Active, Leaving};
        let plan = |states: &[MemberState]| ring().plan(&list(states));
        assert_eq!(plan(&[Active; 4]), Err(PlanError::Same { epoch: 1 }));
        let refused = plan(&[Leaving, Leaving, Active, Active]);
        std::assert_matches!(refused, Err(PlanError::TooFewMembers(TooFewMembers { members: 2, replicas: 3, .. })));
        let next = plan(&[Leaving, Active, Active, Active]).unwrap();
        let owners = [2, 3, 4].map(NodeId);
        assert_eq!((next.number, next.members.len()), (2, 3));
        assert!(next.owners.iter().all(|set| owners.iter().all(|node| set.contains(node))));
    }

    #[test]
    fn a_plan_shows_the_shares_even_with_fewer_than_n_members_left() {
        use MemberState::{Active, Removed};
        let ring = ring_of(3);
        let next = ring.successor(&list(&[Active, Removed, Removed]), Lineage::default());
        let plan = ring.describe_plan(&next.unwrap());
        let shares: Vec<_> = plan.shares.iter().map(|own| (own.before, own.after)).collect();
        assert_eq!(shares, [(16, 16), (16, 0), (16, 0)]);
        assert_eq!((plan.moved, ring.moving()), (0, 0));
    }

    #[test]
    fn a_plan_counts_lost_partitions_by_the_smallest_replication_factor() {
        use MemberState::{Active, Removed};
        let (mut ring, list) = (ring(), list(&[Removed, Active, Active, Active]));
        let lost = |ring: &Ring| ring.describe_plan(&ring.plan(&list).unwrap()).lost;
        assert_eq!(lost(&ring), 0);
        ring.insert(Bucket { id: crate::key::BucketId(7), name: "carts".to_owned(), ..Bucket::default_bucket(1) });
        assert_eq!(lost(&ring), 4);
    }

    #[test]
    fn a_rebalance_moves_as_many_replicas_as_its_plan_predicted() {
        use MemberState::{Active, Leaving};
        let mut ring = ring();
        // Another keyspace has slices of its own, which move with the same partitions.
        ring.insert(Bucket { id: crate::key::BucketId(7), name: "carts".to_owned(), ..Bucket::default_bucket(2) });
        let next = ring.plan(&list(&[Leaving, Active, Active, Active])).unwrap();
        let planned = ring.describe_plan(&next).moved;
        let open = ring.with_layout(Layout::new(ring.layout.state().next(next)));
        assert!(planned > 0);
        assert_eq!(open.moving(), planned);
    }

    #[test]
    fn a_proposed_epoch_must_directly_follow_a_stable_epoch() {
        let check = |ring: &Ring, number| {
            let members = Vec::new();
            ring.check_next(&Epoch {
                after: Revision { epoch: number - 1, metadata: 0 },
                number,
                ..Epoch::first(members, 0)
            })
        };
        let (ring, epoch, phase) = (ring(), 1, Phase::Closing);
        assert_eq!(check(&ring, 2), Ok(()));
        for next in [1, 3] {
            assert_eq!(check(&ring, next), Err(PlanError::NotNext { epoch, next }));
        }
        let closing = ring.layout.state().clone().in_phase(phase);
        let open = ring.with_layout(Layout::new(closing));
        assert_eq!(check(&open, 2), Err(PlanError::Open { epoch, phase }));
    }

    #[test]
    fn a_cluster_smaller_than_n_is_valid_but_refuses_a_decommission() {
        use MemberState::{Active, Leaving};
        let plan = |states: &[MemberState]| ring_of(2).plan(&list(states));
        assert_eq!(plan(&[Active; 2]), Err(PlanError::Same { epoch: 1 }));
        let refused = plan(&[Leaving, Active]);
        std::assert_matches!(refused, Err(PlanError::TooFewMembers(TooFewMembers { members: 1, replicas: 3, .. })));
    }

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
