//! The ingestion of a table file, made atomic with the batch of its Merkle leaves.
//!
//! RocksDB makes an ingested file durable at once, before the leaves are in the log. A marker file names the partition
//! until the leaves are synced, and a store that opens with a marker recounts the leaves of that partition.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel::store::{Bulk, Family, StoredKey, Table};
use rocksdb::{ColumnFamily, DB, DBCompressionType, IngestExternalFileOptions, SstFileWriter};

use crate::compaction::cpu_yield::CpuYield;
use crate::table_limits::TableCompression;
use crate::tuning::{self, is_blob};

/// The names of staged files and markers begin with these, and go on with `PARTITION-NUMBER`.
const STAGED: &str = "cartwheel.staged-";
pub(crate) const MARKER: &str = "cartwheel.ingesting-";

/// A table gets a separate file for its large records if they have at least this many bytes.
const SEPARATED_BYTES_MIN: usize = 256 * 1024;

/// The files of a table, and their marker. All are removed when this is dropped, unless the leaves may be missing.
pub(crate) struct StagedFile {
    /// The files in the order of their ingestion: a stub must not appear before its blob.
    files: Vec<(Family, PathBuf)>,
    marker: PathBuf,
    lacks_leaves: AtomicBool,
}

impl StagedFile {
    /// Writes and syncs the file of a table. `number` must be new: a file of the same name may be linked to a live table.
    pub(crate) fn write(
        directory: &Path,
        table: &Table,
        number: u64,
        compression: &mut TableCompression,
    ) -> io::Result<Self> {
        let slice = table.records.first().map(|(key, _)| key.slice());
        let (partition, keyspace) = slice.map_or((0, 0), |slice| (slice.partition.0, slice.keyspace.0));
        let [path, marker] = [STAGED, MARKER].map(|prefix| directory.join(format!("{prefix}{partition}-{number}")));
        let blobs = || table.records.iter().filter(|(_, record)| is_blob(record));
        // A few large records are not worth a file of their own.
        let separates = blobs().map(|(_, record)| record.len()).sum::<usize>() >= SEPARATED_BYTES_MIN;
        let of_blobs = separates.then(|| (Family::Blobs, path.with_added_extension("blobs")));
        let files = of_blobs.into_iter().chain([(Family::Objects, path)]).collect();
        let staged = Self { files, marker, lacks_leaves: AtomicBool::new(false) };
        File::create(&staged.marker)?;
        let mut file_bytes = 0;
        for (family, path) in &staged.files {
            let records =
                table.records.iter().filter_map(|(key, record)| match (family, separates && is_blob(record)) {
                    (Family::Blobs, false) => None,
                    (Family::Objects, true) => Some((key, &[][..])),
                    _ => Some((key, &record[..])),
                });
            fill(path, records, compression.of(keyspace, DBCompressionType::Zstd)).map_err(io::Error::other)?;
            file_bytes += fs::metadata(path)?.len();
        }
        compression.observe(keyspace, table.bytes() as u64, file_bytes);
        File::open(directory)?.sync_all()?;
        Ok(staged)
    }

    pub(crate) fn of(bulk: &Bulk) -> Option<&Self> {
        match bulk {
            Bulk::Ingest(table) => table.file.as_ref()?.downcast_ref(),
            Bulk::Drop(_) => None,
        }
    }

    /// The files to [`ingest`], in order. The marker stays until the leaves are synced.
    pub(crate) fn begin_ingestion(&self) -> impl Iterator<Item = (Family, &Path)> {
        self.lacks_leaves.store(true, Ordering::SeqCst);
        self.files.iter().map(|(family, path)| (*family, &**path))
    }

    pub(crate) fn leaves_are_synced(&self) {
        self.lacks_leaves.store(false, Ordering::SeqCst);
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        // Ignore errors: an ingestion may have moved the file, and the next opening removes whatever remains.
        for (_, path) in &self.files {
            let _ = fs::remove_file(path);
        }
        if !self.lacks_leaves.load(Ordering::SeqCst) {
            let _ = fs::remove_file(&self.marker);
        }
    }
}

fn fill<'a>(
    path: &Path,
    records: impl Iterator<Item = (&'a StoredKey, &'a [u8])>,
    compression: DBCompressionType,
) -> Result<(), rocksdb::Error> {
    let options = tuning::table_file(compression);
    let mut writer = SstFileWriter::create(&options);
    writer.open(path)?;
    let mut cpu_yield = CpuYield::begin();
    for (key, record) in records {
        writer.put(key.as_bytes(), record)?;
        cpu_yield.after(key.as_bytes(), record);
    }
    writer.finish()
}

/// Links a file into the database. Returns false if RocksDB refuses: the records then have to go through the log.
pub(crate) fn ingest(db: &DB, family: &ColumnFamily, path: &Path) -> bool {
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    // A flush in an ingestion would stop all writes.
    options.set_allow_blocking_flush(false);
    let ingested = db.ingest_external_file_cf_opts(family, &options, vec![path]);
    ingested.inspect_err(|error| tracing::debug!(%error, "a table was not ingested")).is_ok()
}

/// Removes the staged files of a store that is not open yet, which frees space for the opening.
pub(crate) fn remove_staged(directory: &Path) -> io::Result<()> {
    named(directory, STAGED)?.iter().try_for_each(|(path, _)| fs::remove_file(path))
}

/// The files whose names begin with `prefix`, each with the rest of its name.
pub(crate) fn named(directory: &Path, prefix: &str) -> io::Result<Vec<(PathBuf, String)>> {
    let files = fs::read_dir(directory)?.flatten();
    let named = |file: fs::DirEntry| Some((file.path(), file.file_name().to_str()?.strip_prefix(prefix)?.to_owned()));
    Ok(files.filter_map(named).collect())
}
