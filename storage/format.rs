//! The store's format version, kept in the name of an empty file. The version must be readable without RocksDB: opening
//! RocksDB replays logs and writes tables, which could damage a store of another format.

use std::fs::{self, File};
use std::path::Path;

use cartwheel::store::{OLDEST_STORE_FORMAT, STORE_FORMAT};

use crate::open_error::OpenError;

pub(crate) const PREFIX: &str = "cartwheel.format-";

/// Refuses a store with a format that is too old or too new, without changing any file.
pub(crate) fn check(path: &Path) -> Result<(), OpenError> {
    // An unreadable directory is reported when the store is opened.
    let files = fs::read_dir(path).into_iter().flatten().flatten();
    let formats = files.filter_map(|file| file.file_name().to_str()?.strip_prefix(PREFIX)?.parse().ok());
    match formats.max() {
        Some(found) if !(OLDEST_STORE_FORMAT..=STORE_FORMAT).contains(&found) => {
            Err(OpenError::UnknownFormat { path: path.to_owned(), found, supported: STORE_FORMAT })
        }
        _ => Ok(()),
    }
}

/// Creates the store's format file. If a power cut loses the file, the store's identity still has the format.
pub(crate) fn record(path: &Path) -> Result<(), OpenError> {
    let path = path.join(format!("{PREFIX}{STORE_FORMAT}"));
    File::create(&path).map(drop).map_err(|source| OpenError::Io { path, source })
}
