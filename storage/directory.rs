//! The directory of a store: durable creation, and a lock against a second process.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use crate::{OpenError, synced_mark};

/// The file that is locked while the store is open. RocksDB's own lock reports a conflict only as error text, and does
/// not cover the time before the database exists.
const LOCK_FILE: &str = "cartwheel.lock";

/// RocksDB's pointer to its newest manifest: without this file there is no database.
const CURRENT_FILE: &str = "CURRENT";

/// Files that may exist before the database: our lock, the directory of a new ext4 volume, and the files
/// that RocksDB writes before `CURRENT`.
const BEFORE_CREATION: [&str; 8] =
    [LOCK_FILE, crate::format::PREFIX, "lost+found", "LOCK", "LOG", "IDENTITY", "MANIFEST-", "OPTIONS-"];

/// Whether a directory holds a store, even a damaged one.
pub fn holds_store(path: &Path) -> bool {
    path.join(CURRENT_FILE).exists() || synced_mark::is_set(path)
}

/// Whether another process has the store open, as far as this process can tell.
pub fn is_open(path: &Path) -> bool {
    let file = File::options().write(true).open(path.join(LOCK_FILE));
    file.is_ok_and(|file| match file.try_lock() {
        Ok(()) => {
            drop(Lock { file });
            false
        }
        Err(error) => matches!(error, TryLockError::WouldBlock),
    })
}

/// The lock of an open store; the kernel releases it when the process dies.
pub(crate) struct Lock {
    file: File,
}

impl Drop for Lock {
    /// Unlocks explicitly: a forked child briefly holds a copy of the file descriptor, which would keep the lock if the
    /// file were only closed.
    fn drop(&mut self) {
        // Unlocking fails only if no lock is held.
        let _ = self.file.unlock();
    }
}

/// Creates the directory if necessary, and locks it.
pub(crate) fn take(path: &Path) -> Result<Lock, OpenError> {
    let failed = |source| OpenError::Io { path: path.to_owned(), source };
    create(path).map_err(failed)?;
    let lock = lock(path)?;
    match foreign_file(path).map_err(failed)? {
        None => Ok(lock),
        Some(file) => Err(OpenError::NotAStore { path: path.to_owned(), file }),
    }
}

/// Creates a directory and syncs every changed parent directory. Otherwise a power cut could lose the new directory,
/// including the synced files inside.
fn create(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    let parent = parent.unwrap_or(Path::new("."));
    create(parent)?;
    match fs::create_dir(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => File::open(parent)?.sync_all(),
    }
}

fn lock(path: &Path) -> Result<Lock, OpenError> {
    let file = path.join(LOCK_FILE);
    let failed = |source| OpenError::Io { path: file.clone(), source };
    let mut options = File::options();
    let options = options.create(true).truncate(false).write(true);
    let opened = options.open(&file).map_err(failed)?;
    match opened.try_lock() {
        Ok(()) => Ok(Lock { file: opened }),
        Err(TryLockError::Error(error)) => Err(failed(error)),
        Err(TryLockError::WouldBlock) => Err(OpenError::AlreadyOpen { path: path.to_owned() }),
    }
}

/// Finds an unexpected file in a directory without a database. Such a file may belong to a damaged store, which RocksDB
/// would destroy by creating an empty database and removing files that look like its own.
fn foreign_file(path: &Path) -> io::Result<Option<String>> {
    if path.join(CURRENT_FILE).exists() {
        return Ok(None);
    }
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let early = BEFORE_CREATION.iter().any(|early| name.starts_with(early));
        let early = early || name.ends_with(".dbtmp");
        // The synced mark is created before the database, and set at the first sync.
        if !early && (name != synced_mark::FILE || synced_mark::is_set(path)) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}
