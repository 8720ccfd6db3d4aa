//! An anti-entropy exchange: a node pulls the records that it lacks from one peer, and then joins the clocks that the
//! peer had at the start (REPLICATION.md, "Slice clocks and GC", rule b).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::pulling::{number, numbered};
use super::{Descent, PullError};
use crate::anti_entropy::gc::{SliceClock, SliceClocks};
use crate::anti_entropy::merkle::{Sum, TreeNode};
use crate::anti_entropy::messages::{TreeChildrenRead, TreeRootsRead};
use crate::background::JobProgress;
use crate::message::hello::RebuildState;
use crate::ring::layout::View;
use crate::store::SliceId;
use crate::time::WallTime;
use crate::version::{Generation, Origin};

impl TreeRootsRead {
    /// Builds a reply with the root sum and the clock of each of these slices.
    pub fn new(
        (as_of, state, view, generation): (WallTime, RebuildState, View, Generation),
        origins_digest: u64,
        origins: Vec<Origin>,
        slices: Vec<(SliceId, Option<Sum>, SliceClock)>,
        stands_in: Vec<SliceId>,
    ) -> Self {
        let mut clocks: Vec<SliceClock> = Vec::new();
        let slices = slices.into_iter().map(|(slice, sum, clock)| {
            let sum = sum.map(|sum| (sum.short(), sum.records));
            (slice, sum, number(clock, &mut clocks))
        });
        Self { as_of, state, view, generation, origins_digest, origins, slices: slices.collect(), clocks, stands_in }
    }
}

#[derive(Clone, Debug)]
pub struct Exchange {
    /// The peer's wall-clock time just before the peer read its Merkle trees.
    pub as_of: WallTime,
    /// Changes when the peer may have lost a record, so that the peer's clocks may cover writes that the peer lacks.
    pub origins_digest: u64,
    pub descent: Descent,
    /// The origins of this node's shards. If their nonces change, a shard may have lost a record.
    pub own_origins: Vec<Origin>,
    /// Whether the peer stored its queued writes before replying. A peer does that when the sender is rebuilding.
    pub includes_queued: bool,
    /// Whether the exchange leaves out the Merkle leaves of large partition keys, and so completes none of their slices.
    pub skips_large_leaves: bool,
    origins: Vec<Origin>,
    own: SliceClocks,
    clocks: SliceClocks,
    /// The record counts of this node and of the peer, by slice.
    records: BTreeMap<SliceId, (u32, u32)>,
    /// The record counts of all slices of this node.
    own_records: BTreeMap<SliceId, u32>,
    stands_in: BTreeSet<SliceId>,
    knows_all: bool,
    source: (RebuildState, View),
}

#[derive(Clone, Debug, Default)]
pub struct Exchanged {
    /// The origins of this node's shards at the start of the exchange.
    pub own_origins: Vec<Origin>,
    /// The origins of the peer's shards.
    pub origins: Vec<Origin>,
    /// The slice clocks of this node at the start of the exchange.
    pub own: SliceClocks,
    /// The clocks of the peer, for the slices that both nodes own.
    pub clocks: SliceClocks,
    /// The peer's clocks of the slices in which this node now has every record that the peer had.
    pub complete: SliceClocks,
    /// The slices of which this node has every record that the peer could read.
    pub readable: BTreeSet<SliceId>,
    /// The slices of this node for which the peer holds records as a fallback.
    pub stands_in: BTreeSet<SliceId>,
    /// False if the peer knows slices of buckets that are unknown here.
    pub knows_all: bool,
    /// Whether the peer stored its queued writes before replying.
    pub includes_queued: bool,
    /// Whether the peer's store may lack writes.
    pub state: RebuildState,
    /// The peer's view of the layout just before the peer read its Merkle trees.
    pub view: View,
}

impl Exchanged {
    /// Whether the peer owns the slice too, and may have records of it that this node still lacks.
    pub fn is_incomplete(&self, slice: SliceId) -> bool {
        self.clocks.contains_key(&slice) && !self.complete.contains_key(&slice)
    }

    /// Whether the exchange covered all slices that the two nodes share, given this node's layout `view`. If the peer
    /// has a newer layout, this node may own slices that it does not know of yet.
    pub fn has_seen_all_slices(&self, view: View) -> bool {
        self.knows_all && self.view <= view
    }
}

impl Exchange {
    /// Begins an exchange from the peer's first reply, and from the sums and clocks of this node's slices.
    pub fn new(there: TreeRootsRead, here: Vec<(SliceId, Option<Sum>, SliceClock)>, own_origins: Vec<Origin>) -> Self {
        let clocks: Vec<_> = there.clocks.into_iter().map(Arc::new).collect();
        let sums: BTreeMap<_, _> = here.iter().map(|(slice, sum, _)| (*slice, *sum)).collect();
        let named = there.slices.len();
        let shared: Vec<_> = there.slices.into_iter().filter(|(slice, _, _)| sums.contains_key(slice)).collect();
        let roots: Vec<_> = shared.iter().map(|(slice, _, _)| TreeNode::root(*slice)).collect();
        let own = shared.iter().map(|(slice, _, _)| sums[slice]);
        let theirs = shared.iter().map(|(_, sum, _)| *sum);
        let records = own.clone().zip(theirs.clone()).map(|(own, theirs)| {
            let theirs = theirs.map_or(0, |(_, records)| records);
            (own.map_or(0, |own| own.records), theirs)
        });
        let records: BTreeMap<_, _> = shared.iter().map(|(slice, ..)| *slice).zip(records).collect();
        let most = records.iter().map(|(slice, (own, theirs))| (*slice, *own.max(theirs)));
        let own: Vec<_> = own.map(|sum| sum.map(Sum::short)).collect();
        let theirs: Vec<_> = theirs.map(|sum| sum.map(|(sum, _)| sum)).collect();
        let of_peer = shared.iter().map(|(slice, _, number)| (*slice, numbered(*number, &clocks)));
        let here = here.into_iter();
        Self {
            as_of: there.as_of,
            origins_digest: there.origins_digest,
            own_origins,
            includes_queued: false,
            skips_large_leaves: false,
            origins: there.origins,
            descent: Descent::new(&roots, &own, &theirs).with_records(most),
            records,
            own_records: sums.iter().map(|(slice, sum)| (*slice, sum.map_or(0, |sum| sum.records))).collect(),
            clocks: of_peer.collect(),
            own: here.map(|(slice, _, clock)| (slice, Arc::new(clock))).collect(),
            stands_in: there.stands_in.into_iter().collect(),
            knows_all: shared.len() == named,
            source: (there.state, there.view),
        }
    }

    /// Leaves a slice to the rebalance if this node (`here`) or the peer (`there`) gains the slice and still lacks over
    /// a tenth of its records. Deferred slices count as incomplete. Returns the number of deferred slices.
    pub fn defer_transfers(&mut self, here: impl Fn(SliceId) -> bool, there: impl Fn(SliceId) -> bool) -> u64 {
        self.descent.defer(|slice| {
            let (own, theirs) = self.records.get(&slice).copied().unwrap_or_default();
            lacks(own, theirs) && here(slice) || lacks(theirs, own) && there(slice)
        })
    }

    /// Those of `slices` in which this node lacks over a tenth of the peer's records, so a stream beats an exchange.
    pub fn to_stream(&self, slices: &BTreeSet<SliceId>) -> Vec<SliceId> {
        let wanted =
            self.records.iter().filter(|(slice, (own, theirs))| slices.contains(slice) && lacks(*own, *theirs));
        wanted.map(|(slice, _)| *slice).collect()
    }

    /// Compares key logs before records, in the slices that have `records_min` records on both nodes.
    pub fn use_key_logs(&mut self, records_min: u32) {
        let logged = self.records.iter().filter(|(_, (own, theirs))| *own.min(theirs) >= records_min);
        self.descent.use_key_logs(logged.map(|(slice, _)| *slice).collect());
    }

    /// The slices whose Merkle roots differ. Call this before the first comparison.
    pub fn differing(&self) -> BTreeSet<SliceId> {
        self.descent.differing_slices()
    }

    /// Limits the exchange to `slices`. All other slices that differ count as incomplete.
    pub fn restrict_to(&mut self, slices: &BTreeSet<SliceId>) {
        self.descent.defer(|slice| !slices.contains(&slice));
    }

    /// Compares the sums of child nodes, like [`Descent::compare`]. Fails if the peer may have lost a record during the
    /// exchange: equal sums would no longer prove that this node has every write that the peer's clock covered.
    pub fn compare(
        &mut self,
        nodes: &[TreeNode],
        here: &[Option<u64>],
        there: &TreeChildrenRead,
    ) -> Result<bool, PullError> {
        if there.origins_digest == self.origins_digest {
            Ok(self.descent.compare(nodes, here, &there.sums))
        } else {
            Err(PullError::Reopened)
        }
    }

    /// The clock that the peer had for a slice.
    pub fn clock(&self, slice: SliceId) -> Arc<SliceClock> {
        self.clocks.get(&slice).cloned().unwrap_or_default()
    }

    /// The number of records that this node has in these slices, and the expected total, extrapolated from the peer's
    /// record counts. `None` if the peer has none of the slices.
    pub fn progress(&self, slices: &BTreeSet<SliceId>) -> Option<JobProgress> {
        let theirs = slices.iter().filter_map(|slice| self.records.get(slice));
        let sum: u64 = theirs.clone().map(|(_, theirs)| u64::from(*theirs)).sum();
        let own = slices.iter().filter_map(|slice| self.own_records.get(slice));
        Some(JobProgress {
            done: own.copied().map(u64::from).sum(),
            total: (sum * slices.len() as u64).checked_div(theirs.count() as u64)?,
        })
    }

    /// The clock that this node had for a slice.
    pub fn own_clock(&self, slice: SliceId) -> Arc<SliceClock> {
        self.own.get(&slice).cloned().unwrap_or_default()
    }

    pub fn finish(self) -> Exchanged {
        let incomplete = self.descent.incomplete();
        let mut complete = self.clocks.clone();
        complete.retain(|slice, _| !incomplete.contains(slice));
        let behind = self.descent.behind();
        let readable = self.clocks.keys().filter(|slice| !behind.contains(slice));
        Exchanged {
            own_origins: self.own_origins,
            origins: self.origins,
            readable: readable.copied().collect(),
            own: self.own,
            clocks: self.clocks,
            complete,
            stands_in: self.stands_in,
            knows_all: self.knows_all,
            includes_queued: self.includes_queued,
            state: self.source.0,
            view: self.source.1,
        }
    }
}

/// Whether a node that has `has` records of a slice lacks over a tenth of a peer's `of` records.
fn lacks(has: u32, of: u32) -> bool {
    has < of - of / 10
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::anti_entropy::merkle::Fingerprint;
    use crate::anti_entropy::repair::Found;
    use crate::key::{KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::version::Digest;

    #[test]
    fn an_exchange_is_aborted_if_the_peer_reopens_its_store() {
        let roots = TreeRootsRead::new(Default::default(), 7, vec![], vec![], vec![]);
        let mut exchange = Exchange::new(roots, vec![], vec![]);
        let mut compare =
            |origins_digest| exchange.compare(&[], &[], &TreeChildrenRead { sums: vec![], origins_digest });
        assert_eq!(compare(7), Ok(true));
        assert_eq!(compare(8), Err(PullError::Reopened));
    }

    #[test]
    fn anti_entropy_defers_a_slice_that_is_still_being_transferred_to_the_peer() {
        let slice = |partition| SliceId { partition: PartitionId(partition), keyspace: Keyspace(3) };
        let with = |(partition, records)| {
            let mut sum = Sum::default();
            (0..records).for_each(|key| sum.add(Fingerprint::of(KeyHash(key), Digest([0; 16]))));
            (slice(partition), Some(sum), SliceClock::default())
        };
        let theirs = (0..).zip([10, 95, 10]).map(with).collect();
        let roots = TreeRootsRead::new(Default::default(), 7, vec![], theirs, vec![]);
        let mut exchange = Exchange::new(roots, (0..).zip([100; 3]).map(with).collect(), vec![]);
        assert_eq!(exchange.defer_transfers(|_| false, |taken| taken != slice(2)), 1);
        let others = [slice(1), slice(2)];
        assert_eq!(exchange.descent.next(1), Found::Inner(others.map(TreeNode::root).into()));
        let exchanged = exchange.finish();
        assert!(exchanged.complete.keys().eq(&others) && exchanged.readable.iter().eq(&others));
    }
}
