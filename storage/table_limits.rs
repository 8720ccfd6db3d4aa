//! The table counts of level 0 at which RocksDB and transfers react.

/// Numbers of tables in level 0, in rising order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TableLimits {
    /// A compaction is due.
    pub(crate) due: u64,
    /// Transfers pause.
    pub(crate) full: u64,
    /// RocksDB slows writes down.
    pub(crate) slowing: u64,
    /// RocksDB stops writes.
    pub(crate) stopping: u64,
}

impl TableLimits {
    /// RocksDB's default trigger of four compacts the same records twice as often, which adds an eighth to the time per
    /// record written. Reads skip these tables by their Bloom filters. A restart adds up to sixteen small tables.
    pub(crate) const NORMAL: Self = Self { due: 8, full: 24, slowing: 32, stopping: 48 };

    /// A compaction opens all tables of level 0 at once, so a low limit of open files lowers the raised limits.
    pub(crate) fn raised(open_tables_max: Option<u32>) -> Self {
        let open_tables = open_tables_max.unwrap_or(u32::MAX);
        let step = u64::from(open_tables / 12).clamp(5, 32);
        Self { due: 3 * step, full: 9 * step, slowing: 10 * step, stopping: 11 * step }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tuning;

    #[test]
    fn level_0_fits_into_the_limit_of_open_files() {
        for files in 128..1000 {
            let open = tuning::open_tables_max(files);
            let stopping = TableLimits::raised(Some(open)).stopping;
            assert!(stopping < open.into(), "{stopping} tables, {open} open");
        }
    }
}
