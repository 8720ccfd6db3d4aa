//! How far compactions lag behind flushes and ingestions.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cartwheel::store::{DiskPressure, Family};

use super::level_0::LevelSize;
use super::throttle::Urgency;
use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::stats;
use crate::table_limits::TableLimits;

/// RocksDB compacts a level 0 of this size, whatever its number of tables (`max_bytes_for_level_base`).
const DUE_BYTES: u64 = 256 << 20;

/// Level 0 may hold a whole compaction, and the tables that arrive meanwhile.
const FULL_BYTES: u64 = 640 << 20;

/// A compaction of level 0 also rewrites the base level, and the disk reserve must have room for both.
const FULL_WITH_BASE_BYTES: u64 = 1280 << 20;

/// The compaction backlog of a store, or of one column family.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Backlog {
    /// 0 until a compaction of level 0 is due, and 1 once level 0 is full.
    pub(crate) share: f64,
    pub(crate) pauses_transfers: bool,
}

impl Backlog {
    /// The largest backlog of all column families: RocksDB runs one compaction at a time, so each delays all others.
    pub(crate) fn of(engine: &Engine) -> Self {
        let of_family = |family| {
            let limits = match family {
                Family::Objects if engine.throttle.is_ingesting() => engine.raised_limits,
                _ => TableLimits::NORMAL,
            };
            let base = LevelSize::of_base(engine, family);
            Self::new(LevelSize::of(engine, family, 0), base.bytes, limits)
        };
        let backlogs = Family::OURS.into_iter().map(of_family);
        backlogs.fold(Self::default(), |one, other| Self {
            share: one.share.max(other.share),
            pauses_transfers: one.pauses_transfers || other.pauses_transfers,
        })
    }

    fn new(level_0: LevelSize, base_bytes: u64, limits: TableLimits) -> Self {
        let by_tables = share(level_0.tables, limits.due, limits.full);
        let by_bytes = share(level_0.bytes, DUE_BYTES, FULL_BYTES);
        let with_base = share(level_0.bytes + base_bytes, FULL_BYTES, FULL_WITH_BASE_BYTES);
        let share = by_tables.max(by_bytes).max(with_base);
        Self {
            share,
            // Under heavy writes, a few large flushes could keep level 0 full and starve a transfer.
            pauses_transfers: share >= 1.0 && level_0.tables >= TableLimits::NORMAL.full,
        }
    }
}

/// Where `amount` lies between `due` (0.0) and `full` (1.0), clamped to that range.
fn share(amount: u64, due: u64, full: u64) -> f64 {
    (amount.saturating_sub(due) as f64 / (full - due) as f64).min(1.0)
}

// Adjusts the compaction throttle to the backlog, to write stalls and to a low disk.

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Sets the urgency of the compaction throttle at each sample, until the sender of `closed` is dropped.
pub(crate) fn watch(engine: &Engine, disk: &DiskWatch, closed: &Receiver<()>) {
    let sample = || {
        let (is_stalled, backlog) = (stats::is_stalled(engine), Backlog::of(engine));
        urgency(is_stalled, backlog.share, disk.usage().pressure())
    };
    while closed.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
        let urgency = engine.throttle.is_active().then(sample);
        engine.throttle.set_urgency(urgency.unwrap_or(Urgency::Backlog(0.0)));
    }
}

fn urgency(is_stalled: bool, backlog: f64, pressure: DiskPressure) -> Urgency {
    if is_stalled || pressure >= DiskPressure::Low { Urgency::Urgent } else { Urgency::Backlog(backlog) }
}

#[cfg(test)]
mod tests {

    use cartwheel::store::StoreOperation;
    use tempfile::TempDir;

    use super::*;
    use crate::compaction::cpu_yield::tests::open;
    use crate::compaction::level_0::Limits;

    fn backlog(tables: u64, mebibytes: u64, limits: TableLimits) -> (f64, bool) {
        let bytes = mebibytes << 20;
        let backlog = Backlog::new(LevelSize { tables, bytes }, 256 << 20, limits);
        (backlog.share, backlog.pauses_transfers)
    }

    #[test]
    fn a_large_base_level_pauses_a_transfer() {
        let (tables, bytes) = (30, 280 << 20);
        let backlog = Backlog::new(LevelSize { tables, bytes }, 1000 << 20, TableLimits::raised(None));
        assert!(backlog.pauses_transfers);
    }

    #[test]
    fn the_backlog_of_rocksdb_pauses_a_transfer_until_level_0_is_compacted() {
        let directory = TempDir::new().unwrap();
        let mut engine = open(&directory);
        engine.raised_limits = TableLimits::raised(Some(80));
        Limits::Normal.raise(&engine);
        let (db, objects) = (&engine.db, engine.handle(Family::Objects, StoreOperation::Write).unwrap());
        db.set_options_cf(objects, &[("disable_auto_compactions", "true")]).unwrap();
        for table in 0..engine.raised_limits.full {
            assert!(!Backlog::of(&engine).pauses_transfers, "{table} tables");
            let value = Vec::from_iter((0..40_000).map(|_| rand::random::<u8>()));
            db.put_cf(objects, table.to_be_bytes(), value).unwrap();
            db.flush_cf(objects).unwrap();
        }
        assert!(Backlog::of(&engine).pauses_transfers);
        assert_eq!(LevelSize::of(&engine, Family::Objects, 0).bytes, 2 << 20);
        assert!(engine.compact());
        assert_eq!(Backlog::of(&engine), Backlog::default());
        assert_eq!(LevelSize::of_base(&engine, Family::Objects).bytes, 2 << 20);
    }

    #[test]
    fn the_backlog_follows_the_number_or_the_size_of_the_tables() {
        let raised = TableLimits::raised(None);
        assert_eq!(backlog(96, 256, raised), (0.0, false));
        assert_eq!(backlog(192, 256, raised), (0.5, false));
        assert_eq!(backlog(28, 448, raised), (0.5, false));
        assert_eq!(backlog(288, 10, raised), (1.0, true));
        assert_eq!(backlog(41, 656, raised), (1.0, true));
        assert_eq!(backlog(24, 10, TableLimits::NORMAL), (1.0, true));
    }

    #[test]
    fn a_few_large_flushes_pause_no_transfer() {
        assert_eq!(backlog(12, 768, TableLimits::raised(None)), (1.0, false));
    }

    #[test]
    fn a_write_stall_or_a_low_disk_lifts_the_throttle() {
        assert_eq!(urgency(false, 0.5, DiskPressure::Normal), Urgency::Backlog(0.5));
        assert_eq!(urgency(true, 0.5, DiskPressure::Normal), Urgency::Urgent);
        assert_eq!(urgency(false, 0.0, DiskPressure::Low), Urgency::Urgent);
    }
}
