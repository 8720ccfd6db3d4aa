//! A fence: a round without a proposer. It ends all earlier rounds, so that the exchanges of a recovery or a
//! transfer find every record that those rounds can still have chosen (CONSENSUS.md, "Recovery").
//!
//! ```text
//!   1. ask the owners for their promises    nothing changes, so a fence that lacks an owner preempts no proposer
//!   2. raise them above the highest one
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::ballot::{Round, Stage};
use super::voters::Voters;
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::ring::layout::Layout;
use crate::store::SliceId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FencePurpose {
    /// The store may have lost promises or records. The fence needs all owners, old and new.
    Recovery,
    /// The node gains the slice. The fence needs a majority of the old owners.
    Transfer,
}

/// The fence of one slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fenced {
    pub slice: SliceId,
    pub stage: Stage,
    pub round: Round,
    /// The other owners that have synced the promise.
    pub peers: BTreeSet<NodeId>,
}

/// The fences that one node is setting.
#[derive(Debug)]
pub struct Fence {
    node: NodeId,
    slices: BTreeMap<SliceId, SliceFence>,
}

#[derive(Debug)]
struct SliceFence {
    fenced: Fenced,
    /// How many of the peers must reply.
    required: usize,
    promises: BTreeMap<NodeId, Round>,
}

impl Fence {
    /// Starts a fence for each slice. Owners that pass `is_removed` are not asked.
    pub fn new(
        (node, purpose): (NodeId, FencePurpose),
        layout: &Layout,
        slices: impl IntoIterator<Item = SliceId>,
        is_removed: impl Fn(NodeId) -> bool,
    ) -> Self {
        let progress = |slice| {
            let voters = Voters::of(layout, slice);
            let (owners, required) = match purpose {
                FencePurpose::Recovery if failpoints::is_planted(PlantedBug::RecoverFromAMajority) => {
                    (voters.all(), voters.required)
                }
                FencePurpose::Recovery => (voters.all(), u8::MAX),
                // In a slice that shrinks, the node may be one of the old owners, whose promises count.
                FencePurpose::Transfer if voters.proposers.iter().any(|place| voters.node(place) == node) => {
                    (voters.proposers, voters.required.saturating_sub(1))
                }
                FencePurpose::Transfer => (voters.proposers, voters.required),
            };
            let owners = owners.iter().map(|place| voters.node(place));
            let peers: BTreeSet<_> = owners.filter(|owner| *owner != node && !is_removed(*owner)).collect();
            let required = peers.len().min(required.into());
            let fenced = Fenced { slice, stage: voters.stage, round: Round(0), peers };
            (slice, SliceFence { fenced, required, promises: BTreeMap::new() })
        };
        Self { node, slices: slices.into_iter().map(progress).collect() }
    }

    /// The rounds that each node, this one included, has to promise in the current step; 0 in the first.
    pub fn requests(&self) -> BTreeMap<NodeId, Vec<(SliceId, Round)>> {
        let mut requests = BTreeMap::<_, Vec<_>>::new();
        for SliceFence { fenced, .. } in self.slices.values() {
            for owner in fenced.peers.iter().chain([&self.node]) {
                requests.entry(*owner).or_default().push((fenced.slice, fenced.round));
            }
        }
        requests
    }

    pub fn replied(&mut self, owner: NodeId, promises: &[(SliceId, Round)]) {
        for (slice, promise) in promises {
            self.slices.entry(*slice).and_modify(|progress| _ = progress.promises.insert(owner, *promise));
        }
    }

    /// Ends a step, and drops the slices with too few replies. The first step picks a round above all promises.
    pub fn end_step(&mut self) {
        self.slices.retain(|_, SliceFence { fenced, required, promises }| {
            let promises = std::mem::take(promises);
            if fenced.round == Round(0) {
                fenced.round = promises.values().copied().max().unwrap_or_default().next();
            }
            fenced.peers.retain(|peer| promises.contains_key(peer));
            promises.contains_key(&self.node) && fenced.peers.len() >= *required
        });
    }

    /// The fences, after both steps.
    pub fn finish(self) -> Vec<Fenced> {
        self.slices.into_values().map(|progress| progress.fenced).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::ring::layout::LayoutMember;

    /// The round of a fence by `node` among the owners 1 to 5, of which those that are up have their own id as promise.
    fn round(node: u64, purpose: FencePurpose, up: &[u64], removed: u64) -> Option<u64> {
        let members =
            (1..=5).map(|node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() });
        let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(5) };
        let mut fence = Fence::new((NodeId(node), purpose), &Layout::first(members.collect(), 0), [slice], |owner| {
            owner.0 == removed
        });
        for _step in 0..2 {
            for (owner, rounds) in fence.requests().into_iter().filter(|(owner, _)| up.contains(&owner.0)) {
                fence.replied(owner, &[(slice, rounds[0].1.max(Round(owner.0)))]);
            }
            fence.end_step();
        }
        fence.finish().pop().map(|fenced| fenced.round.0)
    }

    #[test]
    fn a_recovery_fence_needs_every_owner_that_is_not_force_removed() {
        assert_eq!(round(1, FencePurpose::Recovery, &[1, 2, 3, 4, 5], 0), Some(6));
        assert_eq!(round(1, FencePurpose::Recovery, &[1, 2, 3, 4], 0), None);
        assert_eq!(round(1, FencePurpose::Recovery, &[1, 2, 3, 4], 5), Some(5));
    }

    #[test]
    fn a_transfer_fence_needs_a_majority_of_the_old_owners_and_the_new_owner() {
        assert_eq!(round(9, FencePurpose::Transfer, &[1, 2, 3, 9], 0), Some(10));
        assert_eq!(round(9, FencePurpose::Transfer, &[1, 2, 9], 0), None);
        assert_eq!(round(9, FencePurpose::Transfer, &[1, 2, 3], 0), None);
    }
}
