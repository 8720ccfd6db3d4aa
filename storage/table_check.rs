//! Finds missing and truncated tables. Under a limit of open files, RocksDB checks only sixteen tables at its opening.

use std::path::Path;
use std::{fs, io};

use rocksdb::{DB, LiveFile};

use crate::OpenError;

/// Compares the length of each table with the length in the manifest.
pub(crate) fn check(db: &DB, directory: &Path) -> Result<(), OpenError> {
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
