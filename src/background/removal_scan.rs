//! Which removals of local indexes a pass reads, and which of them it purges (INDEXES.md, "Local indexes").

use std::time::Duration;

use crate::failpoints::{self, PlantedBug};
use crate::store::{KeyRange, LocalRemoval};
use crate::time::WallTime;

/// How long a removal stays, so that a page of several rounds finds an item that moves to a key that it has passed.
const GRACE_MS: u64 = 1000;

/// Most passes begin where the last one ended, since a read of purged removals is slow until their compaction. Once in so
/// many passes, a pass begins at the start, and so retries the removals that were not confirmed.
const PASSES_PER_FULL_ONE: u32 = 20;

#[derive(Debug, Default)]
pub struct RemovalScan {
    passes: u32,
    read_until: WallTime,
}

/// What a get of a removal's item has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmed {
    /// A quorum has voted for the record with this ballot; 0 if that quorum has no record.
    Ballot(u64),
    /// This node has no record of the item, or the table was deleted.
    NotStored,
    /// The get has failed.
    Nothing,
}

impl RemovalScan {
    pub const PASS_INTERVAL: Duration = Duration::from_millis(500);

    /// Begins a pass at this node's time `now`, and returns its ranges.
    pub fn begin_pass(&mut self, now: WallTime) -> Vec<KeyRange> {
        let until = WallTime(now.0.saturating_sub(GRACE_MS));
        let from = std::mem::replace(&mut self.read_until, until);
        let is_full = self.passes.is_multiple_of(PASSES_PER_FULL_ONE);
        self.passes = self.passes.wrapping_add(1);
        let range = |from, until| (LocalRemoval::bound(from), LocalRemoval::bound(until));
        if is_full {
            // A clock that was ahead has dated some removals into the future.
            return vec![range(WallTime(0), until), range(WallTime(now.0 + GRACE_MS), WallTime(u64::MAX))];
        }
        vec![range(from.min(until), until)]
    }

    /// Whether no read can return the record that has needed a removed entry.
    pub fn may_purge(removal: &LocalRemoval, confirmed: Confirmed) -> bool {
        match confirmed {
            Confirmed::NotStored => true,
            Confirmed::Ballot(ballot) => Some(ballot) > removal.removed.removed_after,
            Confirmed::Nothing => failpoints::is_planted(PlantedBug::PurgeAnUnconfirmedRemoval),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::key::BucketId;
    use crate::store::LocalEntry;

    fn at(ms: u64) -> Bytes {
        LocalRemoval::bound(WallTime(ms))
    }

    #[test]
    fn a_removal_is_purged_only_after_a_get_of_a_later_record() {
        let removed = LocalEntry { bucket: BucketId(1), entry: Bytes::new(), removed_after: Some(7) };
        let removal = LocalRemoval { time: WallTime(0), removed };
        let found = [
            Confirmed::Nothing,
            Confirmed::Ballot(0),
            Confirmed::Ballot(7),
            Confirmed::Ballot(8),
            Confirmed::NotStored,
        ];
        assert_eq!(found.map(|found| RemovalScan::may_purge(&removal, found)), [false, false, false, true, true]);
    }

    #[test]
    fn a_pass_continues_the_last_one_up_to_the_grace_period_unless_it_is_a_full_pass() {
        let mut scan = RemovalScan::default();
        let full = |now: u64| vec![(at(0), at(now - 1000)), (at(now + 1000), at(u64::MAX))];
        assert_eq!(scan.begin_pass(WallTime(5000)), full(5000));
        assert_eq!(scan.begin_pass(WallTime(5500)), [(at(4000), at(4500))]);
        for _ in 2..PASSES_PER_FULL_ONE {
            assert_eq!(scan.begin_pass(WallTime(3000)), [(at(2000), at(2000))]);
        }
        assert_eq!(scan.begin_pass(WallTime(9000)), full(9000));
    }
}
