//! Checks RocksDB's blob files, whose format is in `db/blob/blob_log_format.h`. The bindings have no such check.
//!
//! ```text
//!   header, 30 bytes | records | footer, 32 bytes
//!   record: key length u64 | value length u64 | expiry u64 | masked CRC of these u32 | of the rest u32 | key | value
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use bytes::Buf;

use crate::open::log_check::masked_crc;

const HEADER_LEN: usize = 30;
const FOOTER_LEN: usize = 32;
const RECORD_HEADER_LEN: usize = 32;

/// Header and footer begin with this number.
const MAGIC: [u8; 4] = 2_395_959_u32.to_le_bytes();

/// The blob files with their sizes, oldest first.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let numbered = |file: fs::DirEntry| {
        let number: u64 = file.file_name().to_str()?.strip_suffix(".blob")?.parse().ok()?;
        Some((number, (file.path(), file.metadata().ok()?.len())))
    };
    let mut files: Vec<_> = fs::read_dir(directory)?.flatten().filter_map(numbered).collect();
    files.sort_unstable();
    Ok(files.into_iter().map(|(_, file)| file).collect())
}

/// False if the file is damaged. A file that RocksDB has removed meanwhile counts as intact.
pub(crate) fn is_intact(path: &Path) -> bool {
    check(path).unwrap_or_else(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Whether the header and the footer have the magic number, and both checksums of every record match.
fn check(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let mut left = file.metadata()?.len().saturating_sub((HEADER_LEN + FOOTER_LEN) as u64);
    let mut file = BufReader::new(file);
    let mut bytes = Vec::new();
    let mut read = |len: usize, bytes: &mut Vec<u8>| {
        bytes.resize(len, 0);
        file.read_exact(bytes)
    };
    read(HEADER_LEN, &mut bytes)?;
    let mut is_intact = bytes.starts_with(&MAGIC);
    while is_intact && left > 0 {
        read(RECORD_HEADER_LEN, &mut bytes)?;
        let mut fields = &bytes[..];
        let (key_len, value_len, _expiry) = (fields.get_u64_le(), fields.get_u64_le(), fields.get_u64_le());
        let (header_crc, crc) = (fields.get_u32_le(), fields.get_u32_le());
        let len = key_len.saturating_add(value_len);
        let rest = left.checked_sub(len.saturating_add(RECORD_HEADER_LEN as u64));
        let Some(rest) = rest.filter(|_| header_crc == masked_crc(&bytes[..24])) else {
            return Ok(false);
        };
        read(len as usize, &mut bytes)?;
        (is_intact, left) = (crc == masked_crc(&bytes), rest);
    }
    read(FOOTER_LEN, &mut bytes)?;
    Ok(is_intact && bytes.starts_with(&MAGIC))
}

#[cfg(test)]
mod tests {
    use cartwheel::store::{Family, StoreOperation};
    use tempfile::TempDir;

    use super::*;
    use crate::compaction::cpu_yield::tests::open;

    #[test]
    fn a_blob_file_of_rocksdb_is_intact_until_a_byte_of_a_record_flips_or_its_end_is_lost() {
        let directory = TempDir::new().unwrap();
        let engine = open(&directory);
        let blobs = engine.handle(Family::Blobs, StoreOperation::Write).unwrap();
        ["one", "two"].iter().for_each(|key| engine.db.put_cf(blobs, key, "a value").unwrap());
        engine.db.flush_cf(blobs).unwrap();
        let (path, _) = list(directory.path()).unwrap().remove(0);
        assert!(is_intact(&path));
        let bytes = fs::read(&path).unwrap();
        for at in HEADER_LEN..bytes.len() - FOOTER_LEN {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &bytes[..at]] {
                fs::write(&path, damaged).unwrap();
                assert!(!is_intact(&path), "byte {at}");
            }
        }
    }
}
