//! The limits of level 0 of the records, which are raised while tables are ingested beside writes (decision 79).
//!
//! A table that lies around a local record lands in level 0, and so does the small flush before it. The flush spans all
//! keys, so each compaction of level 0 rewrites the whole base level: up to 256 MiB for every four ingested tables.
//! With a raised trigger, RocksDB compacts level 0 only once it is as large as the base level.

use std::time::Duration;

use cartwheel::store::{Family, StoreOperation};

use crate::engine::Engine;
use crate::stats;
use crate::tuning::{SLOWING_TABLES, STOPPING_TABLES, WAITING_TABLES};

/// The limits are lowered by one step after this time without an ingestion. A rebalance at its floor ingests its
/// tables about ten seconds apart.
pub(crate) const QUIET: Duration = Duration::from_secs(15);

const RAISED_WAITING_TABLES: i32 = 96;
const RAISED_SLOWING_TABLES: i32 = 160;
const RAISED_STOPPING_TABLES: i32 = 192;

/// A larger level 0 is the work of clients, whose writes must stall: the disk reserve has room for no larger compaction.
const DRAINING_BYTES_MAX: usize = 768 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limits {
    Normal,
    Raised,
    /// The normal trigger, without write stalls for the tables that ingestions have left. Their compaction is throttled.
    Draining,
}

impl Limits {
    /// The limits of a store that has just opened, perhaps after a crash during a transfer.
    pub(crate) fn at_opening(engine: &Engine) -> Self {
        Self::Normal.change_to(Self::without_ingestions(engine), engine)
    }

    pub(crate) fn raise(self, engine: &Engine) -> Self {
        self.change_to(Self::Raised, engine)
    }

    pub(crate) fn lower(self, engine: &Engine) -> Self {
        if self == Self::Normal {
            return self;
        }
        match (self, Self::without_ingestions(engine)) {
            // A transfer ingests nothing while it waits for a compaction.
            (Self::Raised, Self::Draining) if stats::has_backlog(engine) => self,
            (_, lower) => self.change_to(lower, engine),
        }
    }

    fn without_ingestions(engine: &Engine) -> Self {
        let files = engine.db.live_files().unwrap_or_default().into_iter();
        let level_0 = files
            .filter(|file| file.level == 0 && file.column_family_name == Family::Objects.name());
        let sizes: Vec<usize> = level_0.map(|file| file.size).collect();
        let is_crowded = sizes.len() > SLOWING_TABLES as usize / 2;
        match is_crowded && sizes.iter().sum::<usize>() < DRAINING_BYTES_MAX {
            true => Self::Draining,
            false => Self::Normal,
        }
    }

    fn change_to(self, limits: Self, engine: &Engine) -> Self {
        if limits == self {
            return self;
        }
        engine.throttle.set_ingesting(limits != Self::Normal);
        engine.throttle.set_leftover_tables(match limits {
            Self::Draining => stats::tables_in(engine, 0),
            Self::Normal | Self::Raised => 0,
        });
        if let Ok(handle) = engine.handle(Family::Objects, StoreOperation::Write) {
            let [waiting, slowing, stopping] = limits.tables().map(|tables| tables.to_string());
            let options = [
                ("level0_file_num_compaction_trigger", &*waiting),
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

    /// The table counts that trigger a compaction, slow writes down, and stop writes.
    fn tables(self) -> [i32; 3] {
        match self {
            Self::Normal => [WAITING_TABLES, SLOWING_TABLES, STOPPING_TABLES],
            Self::Raised => [
                RAISED_WAITING_TABLES,
                RAISED_SLOWING_TABLES,
                RAISED_STOPPING_TABLES,
            ],
            Self::Draining => [
                WAITING_TABLES,
                RAISED_SLOWING_TABLES,
                RAISED_STOPPING_TABLES,
            ],
        }
    }
}
