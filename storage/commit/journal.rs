//! The write-ahead log that the commit thread writes, and the mark of how far the log is synced.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use cartwheel::store::{Batch, StoreError};

pub(crate) trait Journal {
    /// Writes the batches to the kernel in order. Each batch is atomic in a crash.
    fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError>;

    /// Syncs everything written to the disk.
    fn sync(&self) -> Result<(), StoreError>;
}
// The synced mark: the number of the last synced write, stored beside the log.
//
// RocksDB replays its log up to the first damage and drops the rest. This behaviour is right for a torn write at the
// end of the log, but silently loses synced writes when the disk has damaged the middle of the log. The synced mark
// tells the two cases apart. It also reveals that the newest log is missing, which RocksDB (as of rocksdict 0.3.29)
// does not report: its manifest lists only closed logs.

pub(crate) const FILE: &str = "cartwheel.synced";

/// The synced mark for a store whose logs are missing: higher than any write number.
pub(crate) const BEYOND_ALL: u64 = u64::MAX;

/// The length of the synced mark: a write number and its checksum.
const LEN: usize = 12;

/// Whether a directory has a synced mark that was ever set, which proves that the directory had a database.
pub(crate) fn is_set(path: &Path) -> bool {
    fs::metadata(path.join(FILE)).is_ok_and(|file| file.len() > 0)
}

pub(crate) struct SyncedMark {
    file: File,
}

impl SyncedMark {
    /// Opens or creates the mark of a store, and reads it.
    ///
    /// A partially written mark counts as no mark. The file is synced only when a loss is recorded or cleared, so a
    /// power cut may leave an earlier number or no number.
    pub(crate) fn open(path: &Path) -> io::Result<(Self, Option<u64>)> {
        let mut options = File::options();
        let options = options.create(true).truncate(false).read(true).write(true);
        let file = options.open(path.join(FILE))?;
        let mut bytes = [0; LEN];
        let known = match file.read_exact_at(&mut bytes, 0) {
            Ok(()) => decode(bytes),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => None,
            Err(error) => return Err(error),
        };
        Ok((Self { file }, known))
    }

    /// Records durably that synced writes are lost, whatever the database recovers. The next sync clears the record.
    pub(crate) fn set_beyond_all(path: &Path) -> io::Result<()> {
        let (mark, _) = Self::open(path)?;
        mark.set(BEYOND_ALL)?;
        mark.sync()
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    /// Records that every write up to `number` is on the disk.
    pub(crate) fn set(&self, number: u64) -> io::Result<()> {
        self.file.write_all_at(&encode(number), 0)
    }
}

fn encode(number: u64) -> [u8; LEN] {
    let mut bytes = [0; LEN];
    let (digits, checksum) = bytes.split_at_mut(8);
    digits.copy_from_slice(&number.to_be_bytes());
    checksum.copy_from_slice(&crc32c::crc32c(digits).to_be_bytes());
    bytes
}

fn decode(bytes: [u8; LEN]) -> Option<u64> {
    let digits = bytes[..8].try_into().ok()?;
    let number = u64::from_be_bytes(digits);
    (encode(number) == bytes).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupt_synced_mark_is_ignored() {
        let whole = encode(0x0102_0304_0506_0708);
        assert_eq!(decode(whole), Some(0x0102_0304_0506_0708));
        for at in 0..LEN {
            let mut damaged = whole;
            damaged[at] ^= 0x10;
            assert_eq!(decode(damaged), None, "byte {at}");
        }
        assert_eq!(decode([0; LEN]), None, "what a hole in a file reads as");
    }
}
