//! The limits and the compression of tables.

use std::collections::BTreeMap;

use rocksdb::DBCompressionType;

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
    /// RocksDB's default trigger of four compacts the same records thrice as often, which adds a sixth to the time per
    /// record written. Reads skip these tables by their Bloom filters. A restart adds up to sixteen small tables.
    pub(crate) const NORMAL: Self = Self { due: 12, full: 24, slowing: 32, stopping: 48 };

    /// The limits during ingestions. They shrink with `open_tables_max`, as a compaction opens all of level 0 at once.
    pub(crate) fn raised(open_tables_max: Option<u32>) -> Self {
        let open_tables = open_tables_max.unwrap_or(u32::MAX);
        let step = u64::from(open_tables / 12).clamp(5, 32);
        Self { due: 3 * step, full: 9 * step, slowing: 10 * step, stopping: 11 * step }
    }
}

// Skips the compression of staged tables while it saves nothing, as for encrypted or compressed values.
//
// Keys are spread by their hash, so all slices of a keyspace hold the same mix of values.

/// The tables that are written uncompressed after an incompressible table, before the next attempt.
const SKIPPED_TABLES: u8 = 15;

#[derive(Default)]
pub(crate) struct TableCompression {
    /// The tables still to skip, by keyspace.
    skips: BTreeMap<u8, u8>,
}

impl TableCompression {
    /// The compression of the next table of a slice of the keyspace with the number `n`: `preferred`, or none.
    pub(crate) fn of(&self, n: u8, preferred: DBCompressionType) -> DBCompressionType {
        match self.skips.get(&n) {
            Some(1..) => DBCompressionType::None,
            _ => preferred,
        }
    }

    /// Records the sizes of a written table: if compression saved nothing, the keyspace's next tables skip it.
    pub(crate) fn observe(&mut self, n: u8, record_bytes: u64, file_bytes: u64) {
        let skips = self.skips.entry(n).or_default();
        *skips = match *skips {
            0 if file_bytes >= record_bytes => SKIPPED_TABLES,
            left => left.saturating_sub(1),
        };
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

    /// The numbers of the compressed tables among forty tables of 1 000 bytes, which LZ4 turns into `lz4_bytes`.
    fn compressed(compression: &mut TableCompression, n: u8, lz4_bytes: u64) -> Vec<u8> {
        let write = |_: &u8| {
            let is_compressed = compression.of(n, DBCompressionType::Lz4) == DBCompressionType::Lz4;
            compression.observe(n, 1000, if is_compressed { lz4_bytes } else { 1020 });
            is_compressed
        };
        (0..40).filter(write).collect()
    }

    #[test]
    fn incompressible_tables_are_sampled_and_affect_no_other_replication_factor() {
        let mut compression = TableCompression::default();
        assert_eq!(compressed(&mut compression, 3, 1020), [0, 16, 32]);
        assert_eq!(compressed(&mut compression, 2, 600).len(), 40);
        assert_eq!(compressed(&mut compression, 3, 600), Vec::from_iter(8..40));
    }
}
