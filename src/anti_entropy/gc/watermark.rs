//! The floor of a slice: the minimum of its owners' slice clocks (REPLICATION.md, "Slice clocks and GC").

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::SliceClock;
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::store::SliceId;

/// A clock for each slice.
pub type SliceClocks = BTreeMap<SliceId, Arc<SliceClock>>;

/// The floor of a slice; `None` until each of the `others` owners has reported a clock.
pub(super) fn floor(
    slice: SliceId,
    own: &SliceClock,
    others: &BTreeSet<NodeId>,
    reported: &BTreeMap<NodeId, SliceClocks>,
) -> Option<SliceClock> {
    if others.is_empty() || failpoints::is_planted(PlantedBug::PurgeWithoutDownOwner) {
        return Some(own.clone());
    }
    Some(own.common(&common_clock(slice, others, reported)?))
}

/// The minimum of these owners' clocks of a slice; `None` if an owner has reported no clock for the slice.
pub fn common_clock<'a>(
    slice: SliceId,
    owners: impl IntoIterator<Item = &'a NodeId>,
    reported: &BTreeMap<NodeId, SliceClocks>,
) -> Option<SliceClock> {
    let mut clocks = owners.into_iter().map(|owner| Some(reported.get(owner)?.get(&slice)?.as_ref()));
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
            let others = others.iter().copied().map(NodeId).collect();
            SliceClocks::from_iter(floor(SLICE, &own[&SLICE], &others, reported).map(|floor| (SLICE, Arc::new(floor))))
        };
        let floor = clocks(&[(1, 7), (2, 4)]);
        assert_eq!(floors(&reported, &[2, 3]), floor);
        reported.remove(&NodeId(3));
        let unknown = floors(&reported, &[2, 3]);
        assert_eq!(unknown, SliceClocks::new(), "3 has not reported");
        assert_eq!(floors(&reported, &[2]), floor, "3 is no owner");
    }
}
