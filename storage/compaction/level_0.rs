//! The limits of level 0 of the records, which are raised while tables are ingested beside writes.
//!
//! A table that lies around a local record lands in level 0, and so does the small flush before it. The flush spans all
//! keys, so each compaction of level 0 rewrites the whole base level: up to 256 MiB for every four ingested tables.
//! With a raised trigger, RocksDB compacts level 0 only once it is as large as the base level.

use std::time::Duration;

use cartwheel::store::{Family, StoreOperation};
use rocksdb::properties::{BASE_LEVEL, LEVELSTATS};

use super::backlog::Backlog;
use crate::engine::Engine;
use crate::table_limits::TableLimits;

/// The limits are lowered by one step after this time without an ingestion. A rebalance at its floor ingests its
/// tables about ten seconds apart.
pub(crate) const QUIET: Duration = Duration::from_secs(15);

/// A larger level 0 is the work of clients, whose writes must slow down: the disk reserve has room for no larger compaction.
const DRAINING_BYTES_MAX: u64 = 1 << 30;

/// The throttle of a transfer's last compactions ends after this many quiet periods. Beside steady writes, throttled
/// compactions could otherwise keep level 0 crowded for ever.
const THROTTLED_PERIODS_MAX: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limits {
    Normal,
    Raised,
    /// The normal trigger, without write stalls for the tables that ingestions have left.
    Draining {
        quiet_periods: u32,
    },
    /// The normal limits, except that the tables that ingestions have left don't stop writes.
    Slowing,
}

impl Limits {
    /// The limits of a store that has just opened, perhaps after a crash during a transfer.
    pub(crate) fn at_opening(engine: &Engine) -> Self {
        let limits = Self::Raised.lowered(LevelSize::of(engine, Family::Objects, 0), false);
        Self::Normal.change_to(limits, engine)
    }

    pub(crate) fn raise(self, engine: &Engine) -> Self {
        self.change_to(Self::Raised, engine)
    }

    pub(crate) fn lower(self, engine: &Engine) -> Self {
        let level_0 = LevelSize::of(engine, Family::Objects, 0);
        let is_paused = Backlog::of(engine).pauses_transfers;
        self.change_to(self.lowered(level_0, is_paused), engine)
    }

    /// The limits after one more `QUIET` period without an ingestion. `is_paused`: the backlog pauses transfers.
    fn lowered(self, LevelSize { tables, bytes }: LevelSize, is_paused: bool) -> Self {
        let quiet_periods = match self {
            Self::Normal => return self,
            Self::Slowing if tables >= TableLimits::NORMAL.slowing => return self,
            Self::Slowing => return Self::Normal,
            _ if tables <= TableLimits::NORMAL.slowing / 2 => return Self::Normal,
            _ if bytes >= DRAINING_BYTES_MAX => return Self::Slowing,
            // The normal trigger would rank level 0 above the lower levels, for whose compaction the transfer may wait.
            Self::Raised if is_paused => return self,
            Self::Raised => 1,
            Self::Draining { quiet_periods } => quiet_periods.saturating_add(1),
        };
        Self::Draining { quiet_periods }
    }

    fn throttles_compactions(self) -> bool {
        match self {
            Self::Normal | Self::Slowing => false,
            Self::Raised => true,
            Self::Draining { quiet_periods } => quiet_periods < THROTTLED_PERIODS_MAX,
        }
    }

    /// Applies `limits` to the compaction throttle and to RocksDB's triggers for level 0, and returns `limits`.
    fn change_to(self, limits: Self, engine: &Engine) -> Self {
        engine.throttle.set_ingesting(limits.throttles_compactions());
        let tables = limits.tables(engine.raised_limits);
        if tables != self.tables(engine.raised_limits)
            && let Ok(handle) = engine.handle(Family::Objects, StoreOperation::Write)
        {
            let [due, slowing, stopping] =
                [tables.due, tables.slowing, tables.stopping].map(|tables| tables.to_string());
            let options = [
                ("level0_file_num_compaction_trigger", &*due),
                ("level0_slowdown_writes_trigger", &*slowing),
                ("level0_stop_writes_trigger", &*stopping),
            ];
            // RocksDB applies the options before it writes them to a file, which no opening reads.
            if let Err(error) = engine.db.set_options_cf(handle, &options) {
                tracing::warn!(%error, "could not write the options file of RocksDB");
            }
        }
        limits
    }

    fn tables(self, raised: TableLimits) -> TableLimits {
        let (due, stopping) = (TableLimits::NORMAL.due, raised.stopping);
        match self {
            Self::Normal => TableLimits::NORMAL,
            Self::Raised => raised,
            Self::Draining { .. } => TableLimits { due, ..raised },
            Self::Slowing => TableLimits { stopping, ..TableLimits::NORMAL },
        }
    }
}

/// The size of a level of RocksDB. A list of the live files would cost far more, and is copied under RocksDB's mutex.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LevelSize {
    pub(crate) tables: u64,
    /// Rounded to whole MiB.
    pub(crate) bytes: u64,
}

impl LevelSize {
    pub(crate) fn of(engine: &Engine, family: Family, level: u64) -> Self {
        let handle = engine.handle(family, StoreOperation::Read).ok();
        let text = handle.and_then(|handle| engine.db.property_value_cf(handle, LEVELSTATS).ok()?).unwrap_or_default();
        text.lines().find_map(|line| Self::parse(line, level)).unwrap_or_default()
    }

    /// The size of the base level, into which level 0 is compacted.
    pub(crate) fn of_base(engine: &Engine, family: Family) -> Self {
        let handle = engine.handle(family, StoreOperation::Read).ok();
        let base = handle.and_then(|own| engine.db.property_int_value_cf(own, BASE_LEVEL).ok()?);
        base.map_or_else(Self::default, |base| Self::of(engine, family, base))
    }

    /// Parses a line of `LEVELSTATS` (level, tables, MiB); `None` unless the line is about the level `wanted`.
    fn parse(line: &str, wanted: u64) -> Option<Self> {
        let mut numbers = line.split_whitespace().map(|word| word.parse::<u64>().ok());
        let (level, tables, mebibytes) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let bytes = mebibytes << 20;
        (level == wanted).then_some(Self { tables, bytes })
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use super::*;

    fn level_0(tables: u64, mebibytes: u64) -> LevelSize {
        let bytes = mebibytes << 20;
        LevelSize { tables, bytes }
    }

    #[test]
    fn a_level_0_that_stays_crowded_is_throttled_for_two_minutes_and_stalls_no_write() {
        let lowered = |last: &Limits| Some(last.lowered(level_0(17, 100), false));
        let periods = || iter::successors(Some(Limits::Raised), lowered).take(100);
        let throttled = periods().filter(|limits| limits.throttles_compactions());
        assert_eq!(QUIET.as_secs() * throttled.count() as u64, 120);
        let last = periods().last().unwrap();
        std::assert_matches!(last, Limits::Draining { .. });
        assert_eq!(last.lowered(level_0(16, 100), false), Limits::Normal);
    }

    #[test]
    fn a_paused_transfer_keeps_the_limits_raised() {
        let limits = Limits::Raised.lowered(level_0(288, 640), true);
        assert_eq!(limits, Limits::Raised);
    }

    #[test]
    fn clients_that_overfill_level_0_are_slowed_but_not_stopped_by_the_tables_of_a_transfer() {
        let limits = Limits::Raised.lowered(level_0(290, 1024), true);
        let tables = limits.tables(TableLimits::raised(None));
        assert!(tables.slowing < 290 && 290 < tables.stopping, "{tables:?}");
        assert_eq!(limits.lowered(level_0(100, 500), true), limits);
        assert_eq!(limits.lowered(level_0(31, 2000), true), Limits::Normal);
    }
}
