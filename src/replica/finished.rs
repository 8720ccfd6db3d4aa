//! The recently finished writes of a shard, so that a retry gets the dot and stamp of the first attempt.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::limits::FINISHED_REQUESTS_MAX;
use crate::store::StoredKey;
use crate::util::UnorderedMap;
use crate::version::{Dot, RequestId, Stamp};

/// A request id and a seeded hash of its key. The key itself is not kept: freeing long-unused memory is slow.
type Name = (RequestId, u64);

/// The most recent requests and their dots, evicted oldest first. A request is identified by its id and key: if a
/// client reuses an id for another key by mistake, the second write must not be taken for a retry.
#[derive(Debug)]
pub(super) struct FinishedRequests {
    writes: UnorderedMap<Name, (Dot, Stamp)>,
    order: VecDeque<Name>,
    seed: u64,
}

impl FinishedRequests {
    pub(super) fn seeded(seed: u64) -> Self {
        Self { writes: UnorderedMap::seeded(seed), order: VecDeque::new(), seed }
    }

    pub(super) fn remember(&mut self, request: RequestId, key: &StoredKey, write: (Dot, Stamp)) {
        let name = self.name(request, key);
        if self.order.len() == FINISHED_REQUESTS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.writes.remove(&oldest);
        }
        self.order.push_back(name);
        self.writes.insert(name, write);
    }

    pub(super) fn find(&self, request: RequestId, key: &StoredKey) -> Option<(Dot, Stamp)> {
        self.writes.get(&self.name(request, key)).copied()
    }

    fn name(&self, request: RequestId, key: &StoredKey) -> Name {
        (request, xxh3_64_with_seed(key.as_bytes(), self.seed))
    }

    pub(super) fn clear(&mut self) {
        self.writes.clear();
        self.order.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;
    use crate::version::Origin;

    #[test]
    fn the_retry_dedup_cache_evicts_the_oldest_request_first() {
        let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
        let key = StoredKey::new(slice, KeyHash(0), BucketId(0), b"cart");
        let mut finished = FinishedRequests::seeded(7);
        let write = |counter| {
            let origin = Origin(1);
            (Dot { origin, counter }, Stamp(counter))
        };
        for at in 0..=FINISHED_REQUESTS_MAX as u64 {
            finished.remember(RequestId::new(u128::from(at)), &key, write(at));
        }
        assert_eq!(finished.find(RequestId::new(0), &key), None);
        assert_eq!(finished.find(RequestId::new(1), &key), Some(write(1)));
        assert_eq!(finished.writes.len(), FINISHED_REQUESTS_MAX);
    }
}
