//! Reclaims the disk space of removed records.
//!
//! RocksDB compacts when new writes fill a level. Removals are small and fill none, so a store that has purged its
//! tombstones, or drained slices to new owners, would keep its size until the same amount of data is written again.
//!
//! RocksDB's deletion-triggered compaction ignores memtables, and rewrites a whole level for a small table of removals.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, SystemTime};
use std::{io, thread};

use bytes::Bytes;
use cartwheel::key::PartitionId;
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{DiskPressure, DiskUsage, Family, SliceId, StoredKey};
use rocksdb::properties::LIVE_SST_FILES_SIZE;

use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::ingestion::named;

/// The interval between samples of the removal count. Tombstone GC, while it has work, purges more often than this.
const COUNT_EVERY: Duration = Duration::from_secs(10);

/// A compaction is due when this part of the entries or of the bytes is garbage, which bounds the write amplification.
const GARBAGE_PART: u64 = 8;
const GARBAGE_PART_ON_A_LOW_DISK: u64 = 64;

/// Compact after this many samples, even if deletes continue: an hour, or a minute on a low disk.
const COUNTS_MAX: u32 = 360;
const COUNTS_MAX_ON_A_LOW_DISK: u32 = 6;

/// A smaller level 0 is not worth the compaction of an idle store.
const IDLE_LEVEL_0_BYTES_MIN: u64 = 32 << 20;

/// A marker file that exists from the start of a compaction until the compaction has succeeded. It is empty unless the
/// compaction has failed, or follows an unfinished one: a single crash may have had another cause.
const MARK: &str = "cartwheel.compacting";

/// The backoff after a failed compaction. On a damaged table or a full disk the compaction fails the store, and the
/// node must not crash again right after each start.
pub(super) const BACKOFF: Duration = Duration::from_secs(24 * 3600);

/// Compacts the store after each wave of removals, until the sender of `closed` is dropped.
pub(crate) fn run(engine: &Engine, disk: &DiskWatch, partitions: u32, closed: &Receiver<()>) {
    let (mut slices, mut logged) = (0, String::new());
    let (mut waves, mark) = (Waves::default(), engine.path().join(MARK));
    while closed.recv_timeout(COUNT_EVERY) == Err(RecvTimeoutError::Timeout) {
        let reclaimed = reclaim(engine, disk.usage(), &mut waves, &mark)
            .and_then(|()| reclaim_dropped(engine, partitions, &mut slices, &mark));
        engine.throttle.set_reclaiming(slices > 0 && reclaimed.is_ok());
        if let Err(error) = reclaimed
            && std::mem::replace(&mut logged, error.to_string()) != logged
        {
            tracing::warn!(%error, "could not reclaim the disk space of removed records");
        }
    }
}

fn reclaim(engine: &Engine, disk: DiskUsage, waves: &mut Waves, mark: &Path) -> io::Result<()> {
    let entries = engine.count_entries().map_err(io::Error::other)?;
    let freed_bytes = engine.freed_bytes.load(Relaxed);
    if waves.has_ended(Garbage { entries, freed_bytes, disk }) {
        engine.freed_bytes.fetch_sub(freed_bytes, Relaxed);
        engine.throttle.set_reclaiming(true);
        attempt(mark, BACKOFF, || flushing(engine, || engine.compact()))
    } else if waves.is_idle(entries)
        && disk.pressure() < DiskPressure::Low
        && fills_much(engine.level_0_bytes(), engine.table_bytes())
    {
        engine.throttle.set_reclaiming(true);
        attempt(mark, BACKOFF, || flushing(engine, || engine.compact_family(Family::Objects, None)))
    } else {
        Ok(())
    }
}

/// Whether level 0 has a quarter of the tables' bytes. Without further writes it would keep its overwritten records, and
/// its weaker compression, for ever. Level 0 is bounded, so only a store below a few gigabytes is compacted for this.
fn fills_much(level_0_bytes: u64, table_bytes: u64) -> bool {
    level_0_bytes >= IDLE_LEVEL_0_BYTES_MIN && 4 * level_0_bytes >= table_bytes
}

/// Compacts the ranges of dropped slices and removes their marker files, once their count is still `seen`.
fn reclaim_dropped(engine: &Engine, partitions: u32, seen: &mut usize, mark: &Path) -> io::Result<()> {
    let mut slices = list(engine.path())?;
    if std::mem::replace(seen, slices.len()) != slices.len() || slices.is_empty() {
        return Ok(());
    }
    let slice_bytes = engine.property(LIVE_SST_FILES_SIZE).sum::<u64>() / u64::from(partitions.max(1));
    let ranges = ranges(slices.keys().copied(), slice_bytes);
    let compact = |(from, until): &(Bytes, Bytes)| {
        let mut files = slices.extract_if(.., |slice, _| StoredKey::range_of(*slice).0 < *until);
        // A compaction that a close has cancelled begins again after the next opening.
        engine.compact_records(from, until)
            && (engine.is_closing() || files.all(|(_, file)| fs::remove_file(file).is_ok()))
    };
    engine.throttle.set_reclaiming(true);
    attempt(mark, BACKOFF, || flushing(engine, || ranges.iter().all(compact)))
}

/// Runs `compact`, and requests flushes until it returns: a compaction first waits for a flush, which RocksDB may drop
/// if another flush begins at the same moment.
pub(super) fn flushing(engine: &Engine, compact: impl FnOnce() -> bool) -> bool {
    let (running, ended) = sync_channel::<()>(0);
    thread::scope(|scope| {
        scope.spawn(move || {
            while ended.recv_timeout(COUNT_EVERY) == Err(RecvTimeoutError::Timeout) {
                // A failed flush fails the store, which the compaction reports.
                let _ = engine.flush_if_idle();
            }
        });
        let _running = running;
        compact()
    })
}

/// Runs `compact` unless a recent compaction failed. `compact` returns whether it succeeded.
pub(super) fn attempt(mark: &Path, backoff: Duration, compact: impl FnOnce() -> bool) -> io::Result<()> {
    let postponed = || {
        io::Error::other(format!(
            "a compaction has failed: the next one waits {} h, or until {} is removed",
            backoff.as_secs() / 3600,
            mark.display()
        ))
    };
    let back_off = || fs::write(mark, "Remove this file to allow the next compaction at once.\n");
    let is_recent = |began: SystemTime| began.elapsed().is_ok_and(|age| age < backoff);
    match fs::metadata(mark) {
        Ok(last) if last.len() > 0 && last.modified().is_ok_and(is_recent) => {
            return Err(postponed());
        }
        // The last compaction crashed, or failed long ago. Write the backoff now, in case this one crashes too.
        Ok(_) => back_off()?,
        Err(_) => fs::write(mark, "")?,
    }
    if compact() { fs::remove_file(mark) } else { back_off().and(Err(postponed())) }
}

/// The entry counts of the records' column family in tables and memtables, old versions included.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entries {
    pub(crate) all: u64,
    pub(crate) removals: u64,
}

/// One sample of what a compaction would reclaim.
#[derive(Clone, Copy)]
struct Garbage {
    entries: Entries,
    /// A few removals may free most of the bytes.
    freed_bytes: u64,
    disk: DiskUsage,
}

impl Garbage {
    /// Whether the disk is low, and still has room for the files of a compaction.
    fn is_urgent(self) -> bool {
        self.disk.pressure() >= DiskPressure::Low && self.disk.free_bytes > 0
    }

    fn is_worth_a_compaction(self) -> bool {
        let part = if self.is_urgent() { GARBAGE_PART_ON_A_LOW_DISK } else { GARBAGE_PART };
        let is_much = |garbage: u64, all: u64| garbage > 0 && garbage.saturating_mul(part) >= all;
        is_much(self.entries.removals, self.entries.all) || is_much(self.freed_bytes, self.disk.data_bytes)
    }
}

/// The growth of a count from sample to sample.
#[derive(Default)]
struct Rate {
    last: u64,
    /// The highest growth since the last compaction.
    peak: u64,
}

impl Rate {
    /// Takes a sample. Returns whether the growth is down to an eighth of its peak: deletes never stop entirely.
    fn has_fallen(&mut self, count: u64) -> bool {
        let growth = count.saturating_sub(self.last);
        self.last = count;
        self.peak = self.peak.max(growth);
        growth <= self.peak / 8
    }
}

/// Finds the end of a wave of removals.
#[derive(Default)]
struct Waves {
    removals: Rate,
    freed_bytes: Rate,
    /// The number of consecutive samples with much garbage.
    counts: u32,
    /// Until the first compaction, the bytes that were freed before the opening are unknown.
    has_compacted: bool,
    /// The entries at the last sample.
    entries: u64,
}

impl Waves {
    /// Takes a sample. Returns whether no record was written since the last one.
    fn is_idle(&mut self, entries: Entries) -> bool {
        std::mem::replace(&mut self.entries, entries.all) == entries.all
    }

    /// Takes a sample. Returns whether to compact now: there is much garbage, and the wave has ended or lasts too long.
    fn has_ended(&mut self, garbage: Garbage) -> bool {
        let removals_have_fallen = self.removals.has_fallen(garbage.entries.removals);
        let bytes_have_fallen = self.freed_bytes.has_fallen(garbage.freed_bytes);
        let may_hide_bytes = garbage.is_urgent() && !self.has_compacted && garbage.entries.removals > 0;
        if !garbage.is_worth_a_compaction() && !may_hide_bytes {
            self.counts = 0;
            return false;
        }
        self.counts += 1;
        let counts_max = if garbage.is_urgent() { COUNTS_MAX_ON_A_LOW_DISK } else { COUNTS_MAX };
        let has_ended = removals_have_fallen && bytes_have_fallen || self.counts > counts_max;
        if has_ended {
            *self = Self { has_compacted: true, ..Self::default() };
        }
        has_ended
    }
}

// Dropped slices whose space has not returned yet. A range deletion starts no compaction, so each dropped slice has an
// empty file until its range is compacted.

/// A dropped slice's marker file is named by this prefix and `PARTITION-KEYSPACE`.
const PREFIX: &str = "cartwheel.dropped-";

/// Slices are compacted one by one only if they have this many bytes: the two tables at a range's ends are rewritten.
const APART_BYTES_MIN: u64 = 128 << 20;

/// Creates the marker file of a dropped slice.
pub(crate) fn note(directory: &Path, SliceId { partition, keyspace: Keyspace(n) }: SliceId) {
    if let Err(error) = File::create(directory.join(format!("{PREFIX}{}-{n}", partition.0))) {
        tracing::warn!(%error, "the space of a dropped slice returns only with later compactions");
    }
}

/// The dropped slices with their files.
pub(crate) fn list(directory: &Path) -> io::Result<BTreeMap<SliceId, PathBuf>> {
    let parse = |(path, rest): (PathBuf, String)| {
        let (partition, n) = rest.split_once('-')?;
        Some((SliceId { partition: PartitionId(partition.parse().ok()?), keyspace: Keyspace(n.parse().ok()?) }, path))
    };
    Ok(named(directory, PREFIX)?.into_iter().filter_map(parse).collect())
}

/// The key ranges to compact for sorted slices of about `slice_bytes`: one each, or one for all if they are small.
pub(crate) fn ranges(slices: impl Iterator<Item = SliceId>, slice_bytes: u64) -> Vec<(Bytes, Bytes)> {
    let each = slices.map(StoredKey::range_of);
    if slice_bytes >= APART_BYTES_MIN {
        return each.collect();
    }
    each.reduce(|(from, _), (_, until)| (from, until)).into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_end(all: u64, counts: &[u64]) -> Option<usize> {
        let (mut waves, mut counts) = (Waves::default(), counts.iter());
        counts.position(|&removals| {
            waves.has_ended(Garbage { entries: Entries { all, removals }, freed_bytes: 0, disk: ROOMY })
        })
    }

    const ROOMY: DiskUsage = DiskUsage { data_bytes: 6400, free_bytes: 10_000, reserve_bytes: 100 };

    #[test]
    fn few_removals_are_compacted_if_they_free_many_bytes_or_the_disk_is_low() {
        let mut waves = Waves::default();
        let mut compacts = |freed_bytes, free_bytes| {
            let entries = Entries { all: 1000, removals: 1 };
            (0..2).any(|_| waves.has_ended(Garbage { entries, freed_bytes, disk: DiskUsage { free_bytes, ..ROOMY } }))
        };
        assert!(compacts(0, 90), "the removal may be from before a restart");
        assert!(!compacts(99, 90) && compacts(100, 90));
        assert!(!compacts(799, 10_000) && compacts(800, 10_000));
    }

    #[test]
    fn a_compaction_waits_until_removals_slow_down() {
        assert_eq!(first_end(1000, &[0, 200, 400, 500, 503]), Some(4));
    }

    #[test]
    fn level_0_of_an_idle_store_is_compacted_only_if_it_is_a_large_part() {
        let fills = |level_0: u64, all: u64| fills_much(level_0 << 20, all << 20);
        assert!(fills(100, 400) && !fills(100, 401) && !fills(31, 31));
        let mut waves = Waves::default();
        assert_eq!([5, 6, 6].map(|all| waves.is_idle(Entries { all, removals: 0 })), [false, false, true]);
    }

    #[test]
    fn few_removals_cause_no_compaction() {
        assert_eq!(first_end(1000, &[100, 100, 100]), None);
        assert_eq!(first_end(0, &[0, 0]), None);
    }

    #[test]
    fn steady_removals_are_compacted_after_an_hour() {
        assert_eq!(first_end(1000, &Vec::from_iter((1..400).map(|count| 200 * count))), Some(360));
    }

    #[test]
    fn no_compaction_follows_one_that_has_failed() {
        let directory = tempfile::tempdir().unwrap();
        let mark = directory.path().join(MARK);
        attempt(&mark, BACKOFF, || true).unwrap();
        attempt(&mark, BACKOFF, || false).unwrap_err();
        attempt(&mark, BACKOFF, || panic!("it would fail the store again")).unwrap_err();
    }

    #[test]
    fn one_crash_during_a_compaction_postpones_nothing_but_two_do() {
        let directory = tempfile::tempdir().unwrap();
        let mark = directory.path().join(MARK);
        let crashes = || std::panic::catch_unwind(|| attempt(&mark, BACKOFF, || panic!("crash"))).is_err();
        assert_eq!([crashes(), crashes(), crashes()], [true, true, false]);
    }
}
