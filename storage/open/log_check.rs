//! Finds log damage that RocksDB mishandles: version 11.8.1 rereads some damaged records forever, so a node with one
//! flipped bit would neither start nor say why. The check also finds zeroed ranges, which RocksDB skips silently.
//!
//! A log consists of 32 KiB blocks. A record never crosses a block boundary, and has a masked CRC-32C, a length and a
//! kind (<https://github.com/facebook/rocksdb/wiki/Write-Ahead-Log-File-Format>).

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rocksdb::{DB, LiveFile};

use crate::OpenError;

const BLOCK_LEN: usize = 32 * 1024;

/// A log record's header: checksum, length and kind. Some kinds add a four-byte number, which the checksum covers.
const HEADER_LEN: usize = 7;
const NUMBER_LEN: usize = 4;

/// The offset of the kind in the header.
const KIND_AT: u64 = 6;

/// The kind of an unfragmented record.
const WHOLE: u8 = 1;

/// The usual kinds of log records: zero, whole and fragments. RocksDB detects damage in records of these kinds.
const USUAL_KINDS: std::ops::RangeInclusive<u8> = 0..=4;

/// Checks the manifest and the write-ahead logs before RocksDB reads them. A damaged manifest is refused.
///
/// A damaged log record of an unusual kind is rewritten to a usual kind. Unless only the kind was damaged, RocksDB then
/// finds a bad checksum and ends recovery at that record; the synced mark shows whether a synced write is lost.
/// Truncating the log instead would hide the damage, and RocksDB would continue with the next log after a gap.
pub(crate) fn check(path: &Path) -> Result<(), OpenError> {
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    if let Some(manifest) = manifest(path).map_err(io)? {
        let damage = find_damage(File::open(&manifest).map_err(io)?, 0, damage_in).map_err(io)?;
        if let Some(at) = damage {
            return Err(OpenError::DamagedManifest { path: manifest, at });
        }
    }
    logs(path)
        .and_then(|logs| logs.iter().try_for_each(|log| make_usual(log).and_then(|()| end_at_zeros(log))))
        .map_err(io)
}

/// Whether there is a database without any log.
pub(crate) fn lacks_logs(path: &Path) -> io::Result<bool> {
    Ok(manifest(path)?.is_some() && logs(path)?.is_empty())
}

/// The current manifest; `None` if there is no database yet, or RocksDB would refuse its `CURRENT` file.
fn manifest(path: &Path) -> io::Result<Option<PathBuf>> {
    let current = match fs::read(path.join("CURRENT")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        current => current?,
    };
    let name = String::from_utf8(current).unwrap_or_default();
    let manifest = path.join(name.trim_end());
    Ok(manifest.is_file().then_some(manifest))
}

/// Whether the directory has table files, which means that a write was flushed.
pub(crate) fn has_tables(path: &Path) -> io::Result<bool> {
    Ok(!files(path, "sst")?.is_empty())
}

fn logs(path: &Path) -> io::Result<Vec<PathBuf>> {
    files(path, "log")
}

fn files(path: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.path()));
    let is_wanted = |path: &PathBuf| path.extension().is_some_and(|kind| kind == extension);
    paths.filter(|path| path.as_ref().map_or(true, is_wanted)).collect()
}

/// Gives each damaged record of an unusual kind a usual kind, rescanning from that record's block after each change.
fn make_usual(log: &Path) -> io::Result<()> {
    let (mut file, mut block) = (File::open(log)?, 0);
    while let Some(at) = find_damage(&file, block, damage_in)? {
        expose(log, at)?;
        block = at - at % BLOCK_LEN as u64;
        file.seek(SeekFrom::Start(block))?;
    }
    Ok(())
}

/// Makes log recovery stop at the first zeroed page: that page never reached the disk, although later pages may have.
fn end_at_zeros(log: &Path) -> io::Result<()> {
    let zeros = find_damage(File::open(log)?, 0, zeros_in)?;
    zeros.map_or(Ok(()), |at| expose(log, at))
}

/// Changes a log record's kind to a kind whose checksum RocksDB verifies.
fn expose(log: &Path, at: u64) -> io::Result<()> {
    tracing::warn!(log = %log.display(), at, "a record of the log is damaged");
    let writer = File::options().write(true).open(log)?;
    writer.write_all_at(&[WHOLE], at + KIND_AT)?;
    writer.sync_all()
}

/// Scans a file from the block at `start`, and returns the position of the first damage that the given check finds.
fn find_damage(mut file: impl Read, mut start: u64, find: fn(&[u8]) -> Option<usize>) -> io::Result<Option<u64>> {
    let mut block = Vec::with_capacity(BLOCK_LEN);
    loop {
        block.clear();
        let limit = BLOCK_LEN as u64;
        let len = file.by_ref().take(limit).read_to_end(&mut block)?;
        if let Some(at) = find(&block) {
            return Ok(Some(start + at as u64));
        }
        if len < BLOCK_LEN {
            return Ok(None);
        }
        start += limit;
    }
}

/// The offset of the first record in a block whose length and kind are zero.
fn zeros_in(block: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        match *block.get(at..)?.first_chunk::<HEADER_LEN>()? {
            [.., 0, 0, 0] => return Some(at),
            [.., low, high, _] => at += HEADER_LEN + usize::from(u16::from_le_bytes([low, high])),
        }
    }
}

/// The offset of the first damaged record of an unusual kind in a block.
fn damage_in(block: &[u8]) -> Option<usize> {
    let mut at = 0;
    while let Some((header, rest)) = block.get(at..)?.split_first_chunk::<HEADER_LEN>() {
        let [a, b, c, d, low, high, kind] = *header;
        let len = usize::from(u16::from_le_bytes([low, high]));
        let is_whole = |len: usize| {
            let content = rest.get(..len).map(|content| [&[kind], content].concat());
            content.is_some_and(|content| masked_crc(&content) == u32::from_le_bytes([a, b, c, d]))
        };
        if !USUAL_KINDS.contains(&kind) && !is_whole(len) {
            if !is_whole(len + NUMBER_LEN) {
                return Some(at);
            }
            at += NUMBER_LEN;
        }
        at += HEADER_LEN + len;
    }
    None
}

/// RocksDB masks the checksums in its files, because a CRC over data that contains CRCs is weak.
pub(crate) fn masked_crc(bytes: &[u8]) -> u32 {
    const DELTA: u32 = 0xa282_ead8;
    crc32c::crc32c(bytes).rotate_right(15).wrapping_add(DELTA)
}

/// Fails if a table file is missing, or has another length than the manifest records.
pub(crate) fn check_tables(db: &DB, directory: &Path) -> Result<(), OpenError> {
    let tables = || db.live_files().map_err(|source| OpenError::RocksDb { path: directory.to_owned(), source });
    for LiveFile { name, size, .. } in tables()? {
        let path = directory.join(name.trim_start_matches('/'));
        let found = match fs::metadata(&path) {
            Ok(file) => file.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(source) => return Err(OpenError::Io { path, source }),
        };
        let expected = size as u64;
        // A compaction may have deleted the table since the listing.
        if found != expected && tables()?.iter().any(|table| table.name == name) {
            return Err(OpenError::DamagedTable { path, expected, found });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: u8, content: &[u8]) -> Vec<u8> {
        let checksum = masked_crc(&[&[kind], content].concat()).to_le_bytes();
        let len = u16::try_from(content.len()).unwrap().to_le_bytes();
        [&checksum[..], &len, &[kind], content].concat()
    }

    #[test]
    fn intact_wal_records_of_any_type_pass_the_check() {
        let mut log = [record(1, b"one"), record(200, b"of a later version")].concat();
        log.resize(BLOCK_LEN, 0);
        log.extend(record(1, b"in the next block"));
        assert_eq!(find_damage(&log[..], 0, damage_in).unwrap(), None);
        assert_eq!(find_damage(&b""[..], 0, damage_in).unwrap(), None);
    }

    #[test]
    fn a_corrupt_wal_record_of_an_unknown_type_is_found() {
        let mut log = record(1, b"one");
        log.resize(BLOCK_LEN, 0);
        log.extend(record(1, b"in the next block"));
        let damaged = log.len();
        log.extend(record(200, b"of a later version"));
        *log.last_mut().unwrap() ^= 1;
        log.extend(record(1, b"the last"));
        assert_eq!(find_damage(&log[..], 0, damage_in).unwrap(), Some(damaged as u64));
    }

    #[test]
    fn corrupt_wal_records_get_a_known_type_and_the_log_is_not_truncated() {
        let folder = tempfile::TempDir::new().unwrap();
        let log = folder.path().join("000001.log");
        let mut damaged = record(200, b"of a later version");
        damaged[0] ^= 1;
        let mut original = [record(WHOLE, b"one"), damaged.clone(), damaged.clone()].concat();
        original.resize(BLOCK_LEN, 0);
        original.extend(&damaged);
        fs::write(&log, &original).unwrap();
        check(folder.path()).unwrap();
        let kind = usize::try_from(KIND_AT).unwrap();
        let first = record(WHOLE, b"one").len();
        for at in [first, first + damaged.len(), BLOCK_LEN] {
            assert_eq!(std::mem::replace(&mut original[at + kind], WHOLE), 200);
        }
        // The zeros behind them are damage, too.
        original[first + 2 * damaged.len() + kind] = WHOLE;
        assert!(fs::read(&log).unwrap() == original);
    }

    #[test]
    fn a_damaged_manifest_is_refused() {
        let folder = tempfile::TempDir::new().unwrap();
        let mut damaged = record(200, b"of a later version");
        damaged[0] ^= 1;
        fs::write(folder.path().join("MANIFEST-000002"), damaged).unwrap();
        fs::write(folder.path().join("CURRENT"), "MANIFEST-000002\n").unwrap();
        let refused = check(folder.path()).unwrap_err();
        assert!(refused.is_damage() && refused.to_string().ends_with("damaged at byte 0"));
    }
}
