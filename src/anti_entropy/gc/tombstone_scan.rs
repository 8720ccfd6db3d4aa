//! The scans of the index of tombstones, which find the purgeable tombstones at a cost that follows the deletes
//! (TOMBSTONE_GC.md).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::SliceClock;
use crate::feed::tombstone_wait;
use crate::ring::Ring;
use crate::store::index::TombstoneEntry;
use crate::store::{Batch, Family, RangeRead, SliceId, StoredKey, successor};
use crate::time::{Moment, WallTime};
use crate::version::{Origin, Record};

/// While the GC watermark of a slice stands still, as when a node is down, each entry that a scan has kept postpones the
/// slice's next scan by this time. A node with 256 slices then reads at most 13 000 entries a second.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(20);

/// When each slice is scanned.
#[derive(Debug, Default)]
pub struct TombstoneScans {
    /// The GC watermark of the last complete scan, and the time from which a scan is due even with that watermark.
    last: BTreeMap<SliceId, (Arc<SliceClock>, Moment)>,
}

impl TombstoneScans {
    pub fn is_due(&self, slice: SliceId, watermark: &Arc<SliceClock>, now: Moment) -> bool {
        self.last.get(&slice).is_none_or(|(last, due)| last != watermark || now >= *due)
    }

    /// Notes a complete scan, which has left `kept` of the entries that it has read.
    pub fn scanned(&mut self, slice: SliceId, watermark: Arc<SliceClock>, kept: u32, now: Moment) {
        self.last.insert(slice, (watermark, now.after(PAUSE_PER_ENTRY.saturating_mul(kept))));
    }
}

/// What to do about some entries of one slice.
#[derive(Debug, Default)]
pub struct TombstonePage {
    /// The keys whose indexed tombstones are at or below the GC watermark.
    pub purgeable: Vec<StoredKey>,
    /// The keys of deleted buckets.
    pub discardable: Vec<StoredKey>,
    /// The removal of the entries, once their keys are purged or discarded.
    pub removals: Batch,
    /// The origins that must be closed before the other tombstones can be purged.
    pub awaited: BTreeSet<(SliceId, Origin)>,
    pub kept: u32,
    /// The position of the next page; `None` at the end of the slice.
    pub next: Option<Bytes>,
}

impl TombstonePage {
    /// Sorts out the entries of a range read. `watermark` is `None` if the slice has no GC rounds on this node: hinted
    /// handoff or cleanup removes its records, or all its buckets are deleted.
    pub fn of(read: &RangeRead, ring: &Ring, watermark: Option<&SliceClock>, now: WallTime) -> Self {
        let mut page = Self::default();
        for (position, tombstone) in &read.entries {
            match (TombstoneEntry::parse(position), Record::decode(tombstone), watermark) {
                (Some(entry), _, _) if ring.is_deleted(entry.key.bucket()) => page.discardable.push(entry.key),
                (Some(entry), _, Some(_)) if tombstone_wait(ring, &entry.key, tombstone, now).is_some() => {
                    page.kept += 1;
                    if entry.time == TombstoneEntry::SWEPT {
                        continue;
                    }
                    // The bucket's later entries are younger, so its change feed needs them too.
                    page.next = Some(entry.end_of_bucket());
                    return page;
                }
                (Some(entry), Ok(record), Some(watermark)) => {
                    let covers = |dot| watermark.covers(dot);
                    if !record.is_purgeable(covers) {
                        page.awaited.extend(record.history().beyond(covers).map(|dot| (entry.key.slice(), dot.origin)));
                        page.kept += 1;
                        continue;
                    }
                    page.purgeable.push(entry.key);
                }
                // The scrub finds the tombstone of a corrupt entry.
                _ => {}
            }
            page.removals.delete(Family::Index, position.clone());
        }
        if let Some((last, _)) = read.entries.last().filter(|_| !read.whole) {
            page.next = Some(successor(last));
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::version::Dot;

    #[test]
    fn a_slice_with_many_waiting_tombstones_is_scanned_again_once_its_watermark_moves_or_after_a_long_pause() {
        let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
        let (mut scans, watermark) = (TombstoneScans::default(), Arc::<SliceClock>::default());
        let at = |seconds| Moment::default().after(Duration::from_secs(seconds));
        assert!(scans.is_due(slice, &watermark, at(0)));
        scans.scanned(slice, Arc::clone(&watermark), 100_000, at(0));
        assert!(!scans.is_due(slice, &watermark, at(1999)) && scans.is_due(slice, &watermark, at(2000)));
        let mut moved = SliceClock::default();
        moved.cover(Dot { origin: Origin(1), counter: 1 });
        assert!(scans.is_due(slice, &Arc::new(moved), at(1)));
    }
}
