//! The old entries of items that have a new sort key in the same partition key of an index.
//!
//! A page is no snapshot. If an item moves from the part that a query has yet to read to the part that the query has
//! read, only its old entry still names the item. Such an entry is therefore deleted after a grace period.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel_actors::runtime::SharedStats;
use tokio::time::Instant;

use crate::index_entries::Entry;

/// One second for the write of the new entry, and four for a page.
const GRACE: Duration = Duration::from_secs(5);

/// About 100 000 entries. The indexer's sweep finds those that have no room.
const BYTES_MAX: usize = 24 * 1024 * 1024;

/// The memory of an entry beside its key.
const ENTRY_BYTES: usize = 160;

/// The entries that one node will delete. The port and the indexer add entries, and the indexer deletes them.
#[derive(Clone, Default)]
pub struct MovedEntries(Arc<SharedStats<Queue>>);

#[derive(Default)]
struct Queue {
    /// In the order of their times.
    due: VecDeque<(Instant, BucketId, Entry)>,
    /// The newest queued version of each entry, so that repeated reads don't queue it again.
    versions: BTreeMap<(BucketId, Bytes), u64>,
    bytes: usize,
}

impl MovedEntries {
    /// Queues the entries of a table that were found stale at `now`.
    pub(crate) fn add(&self, table: BucketId, entries: Vec<Entry>, now: Instant) {
        let mut queue = self.0.lock();
        for (key, version) in entries {
            if queue.bytes < BYTES_MAX && queue.versions.get(&(table, key.clone())) != Some(&version) {
                // The key may be a slice of a large reply.
                let key = Bytes::copy_from_slice(&key);
                queue.bytes += ENTRY_BYTES + key.len();
                queue.versions.insert((table, key.clone()), version);
                queue.due.push_back((now + GRACE, table, (key, version)));
            }
        }
    }

    /// Removes up to `limit` entries whose grace period has ended, and returns them by table.
    pub(crate) fn take_due(&self, now: Instant, limit: usize) -> BTreeMap<BucketId, Vec<Entry>> {
        let mut queue = self.0.lock();
        let mut taken = BTreeMap::<_, Vec<_>>::new();
        for _ in 0..limit {
            let Some((_, table, (key, version))) = queue.due.pop_front_if(|(due, ..)| *due <= now) else {
                break;
            };
            queue.bytes -= ENTRY_BYTES + key.len();
            if queue.versions.get(&(table, key.clone())) == Some(&version) {
                queue.versions.remove(&(table, key.clone()));
            }
            taken.entry(table).or_default().push((key, version));
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_of_an_entry_is_due_once_and_after_its_own_grace_period() {
        let (moved, table, start) = (MovedEntries::default(), BucketId(7), Instant::now());
        let (entry, second) = (|version| vec![(Bytes::from("key"), version)], Duration::from_secs(1));
        moved.add(table, entry(1), start);
        moved.add(table, entry(1), start);
        moved.add(table, entry(2), start + second);
        assert!(moved.take_due(start + GRACE - second, 9).is_empty());
        assert_eq!(moved.take_due(start + GRACE, 9)[&table], entry(1));
        assert_eq!(moved.take_due(start + GRACE + second, 9)[&table], entry(2));
        assert_eq!(moved.0.lock().bytes, 0);
    }
}
