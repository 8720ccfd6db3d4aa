//! The size of a level of RocksDB. A list of the live files would cost far more, and is copied under RocksDB's mutex.

use cartwheel::store::{Family, StoreOperation};
use rocksdb::properties::{BASE_LEVEL, LEVELSTATS};

use crate::engine::Engine;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LevelSize {
    pub(crate) tables: u64,
    /// Rounded to whole MiB.
    pub(crate) bytes: u64,
}

impl LevelSize {
    pub(crate) fn of(engine: &Engine, family: Family, level: u64) -> Self {
        let handle = engine.handle(family, StoreOperation::Read).ok();
        let text = handle.and_then(|handle| engine.db.property_value_cf(handle, LEVELSTATS).ok()?);
        let text = text.unwrap_or_default();
        let size = text.lines().find_map(|line| Self::parse(line, level));
        size.unwrap_or_default()
    }

    /// The level into which level 0 is compacted.
    pub(crate) fn of_base(engine: &Engine, family: Family) -> Self {
        let handle = engine.handle(family, StoreOperation::Read).ok();
        let base = handle.and_then(|own| engine.db.property_int_value_cf(own, BASE_LEVEL).ok()?);
        base.map_or_else(Self::default, |base| Self::of(engine, family, base))
    }

    /// A line has a level, its number of tables, and its size in MiB.
    fn parse(line: &str, wanted: u64) -> Option<Self> {
        let mut numbers = line.split_whitespace().map(|word| word.parse::<u64>().ok());
        let (level, tables, mebibytes) = (numbers.next()??, numbers.next()??, numbers.next()??);
        let bytes = mebibytes << 20;
        (level == wanted).then_some(Self { tables, bytes })
    }
}
