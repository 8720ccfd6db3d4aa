//! The threads of a node's store, which follow its shards and its memory budget.

use super::MemoryParts;

/// A shard takes about two and a half times the CPU of the writer for a small record, so one writer keeps up with two.
const SHARDS_PER_WRITER: u16 = 2;

/// With two readers, one long read does not delay all others.
const READERS_MIN: u16 = 2;

/// One flush and one compaction, whose memory the fixed part of every budget has.
const JOBS_MIN: u16 = 2;

/// A flush writes each record once, and the compactions write it several times.
const JOBS_PER_FLUSH: u16 = 4;

/// The memory of a further job: the memtable of a flush, or the buffers, dictionary and filters of a compaction.
const JOB_BYTES: u64 = 24 << 20;

/// Further jobs take at most this part of the record cache.
const CACHE_PART: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreThreads {
    pub shards: u16,
    /// The threads that write the log and insert into the memtables.
    pub writers: u16,
    /// The threads that read from a fast disk.
    pub readers: u16,
    pub flushes: u16,
    /// The compactions at a time, and the threads among which that of level 0 is divided.
    pub compactions: u16,
}

impl StoreThreads {
    /// The threads for one shard.
    pub const FEWEST: Self = Self { shards: 1, writers: 1, readers: READERS_MIN, flushes: 1, compactions: 1 };

    /// The threads for some shards. The memory of their flushes and compactions is taken from the record cache.
    pub fn take_from(memory: &mut MemoryParts, shards: u16) -> Self {
        let affordable = u16::try_from(memory.record_cache / CACHE_PART / JOB_BYTES).unwrap_or(u16::MAX);
        let further_jobs = shards.saturating_sub(JOBS_MIN).min(affordable);
        memory.record_cache -= u64::from(further_jobs) * JOB_BYTES;
        let jobs = JOBS_MIN + further_jobs;
        let flushes = (jobs / JOBS_PER_FLUSH).max(1);
        Self {
            shards,
            writers: shards.div_ceil(SHARDS_PER_WRITER).max(1),
            readers: shards.max(READERS_MIN),
            flushes,
            compactions: jobs - flushes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::MemoryBudget;

    /// The writers, readers, flushes and compactions, and the MiB that they take from the cache.
    fn threads(shards: u16, budget_mib: u64) -> ([u16; 4], u64) {
        let whole = MemoryBudget::Bytes(budget_mib << 20).divide(1 << 40).unwrap();
        let mut memory = whole;
        let StoreThreads { writers, readers, flushes, compactions, .. } = StoreThreads::take_from(&mut memory, shards);
        ([writers, readers, flushes, compactions], (whole.record_cache - memory.record_cache) >> 20)
    }

    #[test]
    fn the_threads_follow_the_shards_as_far_as_the_budget_has_memory_for_them() {
        assert_eq!([1, 2].map(|shards| threads(shards, 8192)), [([1, 2, 1, 1], 0); 2]);
        assert_eq!(threads(16, 8192), ([8, 16, 4, 12], 336));
        assert_eq!(threads(16, 512), ([8, 16, 1, 2], 24));
        assert_eq!(threads(256, 16), ([128, 256, 1, 1], 0));
    }
}
