//! The floor of a slice: the minimum of its owners' slice clocks (REPLICATION.md, "Slice clocks and GC").

use std::collections::BTreeMap;
use std::sync::Arc;

use super::SliceClock;
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::store::SliceId;

/// A clock for each slice.
pub type SliceClocks = BTreeMap<SliceId, Arc<SliceClock>>;

/// The floors of the slices for which every other owner has reported a clock.
pub(super) fn floors(
    own: &SliceClocks,
    reported: &BTreeMap<NodeId, SliceClocks>,
    others: &dyn Fn(SliceId) -> Vec<NodeId>,
) -> SliceClocks {
    let alone = failpoints::is_planted(PlantedBug::PurgeWithoutDownOwner);
    let floor = |(slice, own): (&SliceId, &Arc<SliceClock>)| {
        let others = if alone { Vec::new() } else { others(*slice) };
        let floor = if others.is_empty() {
            SliceClock::clone(own)
        } else {
            own.common(&common_clock(*slice, &others, reported)?)
        };
        Some((*slice, Arc::new(floor)))
    };
    own.iter().filter_map(floor).collect()
}

/// The minimum of these owners' clocks of a slice; `None` if an owner has reported no clock for the slice.
pub fn common_clock(slice: SliceId, owners: &[NodeId], reported: &BTreeMap<NodeId, SliceClocks>) -> Option<SliceClock> {
    let mut clocks = owners.iter().map(|owner| Some(reported.get(owner)?.get(&slice)?.as_ref()));
    let first = clocks.next()??.clone();
    clocks.try_fold(first, |common, clock| Some(common.common(clock?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::version::{Dot, Origin};

    const SLICE: SliceId = SliceId { partition: PartitionId(1), keyspace: Keyspace(3) };

    fn clocks(counters: &[(u64, u64)]) -> SliceClocks {
        let mut clock = SliceClock::default();
        for &(origin, counter) in counters {
            let origin = Origin(origin);
            clock.cover(Dot { origin, counter });
        }
        SliceClocks::from([(SLICE, Arc::new(clock))])
    }

    #[test]
    fn the_floor_is_the_minimum_of_the_slice_clocks_of_all_owners() {
        let own = clocks(&[(1, 9), (2, 4)]);
        let mut reported =
            BTreeMap::from([(NodeId(2), clocks(&[(1, 7), (2, 5), (3, 1)])), (NodeId(3), clocks(&[(1, 8), (2, 9)]))]);
        let floors = |reported: &BTreeMap<_, _>, others: &[u64]| {
            let others = || others.iter().copied().map(NodeId).collect();
            super::floors(&own, reported, &|_| others())
        };
        let floor = clocks(&[(1, 7), (2, 4)]);
        assert_eq!(floors(&reported, &[2, 3]), floor);
        reported.remove(&NodeId(3));
        let unknown = floors(&reported, &[2, 3]);
        assert_eq!(unknown, SliceClocks::new(), "3 has not reported");
        assert_eq!(floors(&reported, &[2]), floor, "3 is no owner");
    }
}
