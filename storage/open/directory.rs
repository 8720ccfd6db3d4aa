//! The directory of a store: durable creation, format, and a lock against a second process.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::store::{Batch, Family, Identity, OLDEST_STORE_FORMAT, STORE_FORMAT, StoreError};

use rocksdb::{DB, Options};

use crate::OpenError;
use crate::commit::journal::{self, Journal};
use crate::engine::Engine;

/// The mode of a new data directory, whose files have values and password hashes.
const OWNER_ONLY: u32 = 0o700;

/// The file that is locked while the store is open. RocksDB's own lock reports a conflict only as error text, and does
/// not cover the time before the database exists.
const LOCK_FILE: &str = "cartwheel.lock";

/// RocksDB's pointer to its newest manifest: without this file there is no database.
const CURRENT_FILE: &str = "CURRENT";

/// The start of the name of an empty file, which ends with a cluster version that was active in this directory.
pub const VERSION_MARK: &str = "cartwheel.version-";

/// Files that may exist before the database: our lock, the directory of a new ext4 volume, and the files
/// that RocksDB writes before `CURRENT`.
const BEFORE_CREATION: [&str; 9] =
    [LOCK_FILE, PREFIX, VERSION_MARK, "lost+found", "LOCK", "LOG", "IDENTITY", "MANIFEST-", "OPTIONS-"];

/// The newest cluster version that the directory is marked with. Opening RocksDB would tell too, but changes files.
pub fn marked_version(path: &Path) -> Option<u16> {
    highest_number(path, VERSION_MARK)
}

/// Marks the directory durably with a cluster version that is active.
pub fn mark_version(path: &Path, version: u16) -> io::Result<()> {
    File::create(path.join(format!("{VERSION_MARK}{version}")))?;
    File::open(path)?.sync_all()
}

/// Whether the directory has a store from before the spoken cluster versions. A store without a mark has version 1.
pub fn needs_migration(path: &Path) -> bool {
    holds_store(path) && marked_version(path).unwrap_or(1) < CLUSTER_VERSIONS.min
}

/// The highest number that follows `prefix` in the name of a file.
fn highest_number<T: FromStr + Ord>(path: &Path, prefix: &str) -> Option<T> {
    // An unreadable directory is reported when the store is opened.
    let files = fs::read_dir(path).into_iter().flatten().flatten();
    files.filter_map(|file| file.file_name().to_str()?.strip_prefix(prefix)?.parse().ok()).max()
}

/// Whether a directory holds a store, even a damaged one.
pub fn holds_store(path: &Path) -> bool {
    path.join(CURRENT_FILE).exists() || journal::is_set(path)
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
    create(path, OWNER_ONLY).map_err(failed)?;
    let lock = lock(path)?;
    if let Some(file) = foreign_file(path).map_err(failed)? {
        return Err(OpenError::NotAStore { path: path.to_owned(), file });
    }
    restrict_to_owner(path).map_err(failed)?;
    if !holds_store(path) {
        // The mark is durable before the store exists, since a store without a mark counts as one of cluster version 1.
        mark_version(path, CLUSTER_VERSIONS.min).map_err(failed)?;
    }
    Ok(lock)
}

/// Takes all access from other users, to the directory and to the files that it has.
fn restrict_to_owner(directory: &Path) -> io::Result<()> {
    let entries = fs::read_dir(directory)?.flatten().map(|entry| entry.path());
    for path in entries.chain([directory.to_owned()]) {
        if let Ok(found) = fs::symlink_metadata(&path)
            && !found.is_symlink()
            && found.permissions().mode() & 0o077 != 0
        {
            // The root of a volume may belong to another user. The files in it are ours, and their modes protect them.
            let _ = fs::set_permissions(&path, fs::Permissions::from_mode(found.permissions().mode() & !0o077));
        }
    }
    Ok(())
}

/// Creates a directory and syncs every changed parent directory. Otherwise a power cut could lose the new directory,
/// including the synced files inside.
fn create(path: &Path, mode: u32) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
    // The parents may be shared with other users, so only the umask restricts them.
    create(parent, 0o777)?;
    match fs::DirBuilder::new().mode(mode).create(path) {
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
        if !early && (name != journal::FILE || journal::is_set(path)) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}
/// Checks the store's identity and fixed settings against the wanted ones, and returns the identity. A new store saves
/// both, and an existing store saves an allowed change of the settings.
pub(crate) fn identity(
    engine: &Arc<Engine>,
    path: &Path,
    wanted: Identity,
    settings: &FixedSettings,
) -> Result<Identity, OpenError> {
    let failed = |source| OpenError::Failed { path: path.to_owned(), source };
    match engine.get(Family::Meta, Identity::KEY).map_err(failed)? {
        Some(stored) => {
            let found = known(&stored, wanted).map_err(|error| OpenError::of_identity(path.to_owned(), error))?;
            let stored = engine.get(Family::Meta, FixedSettings::KEY);
            let is_unchanged = check_settings(stored.map_err(failed)?, path, settings)? == *settings;
            if is_unchanged { Ok(found) } else { save(engine, found, settings).map_err(failed) }
        }
        None if engine.is_new() => save(engine, wanted, settings).map_err(failed),
        None => Err(OpenError::NoIdentity { path: path.to_owned() }),
    }
}

fn known(stored: &[u8], wanted: Identity) -> Result<Identity, cartwheel::store::IdentityError> {
    let found = Identity::decode(stored)?;
    found.check(&wanted)?;
    Ok(found)
}

fn check_settings(stored: Option<Bytes>, path: &Path, wanted: &FixedSettings) -> Result<FixedSettings, OpenError> {
    let path = path.to_owned();
    let damaged = |cause| OpenError::DamagedSettings { path: path.clone(), cause };
    let stored = stored.ok_or_else(|| {
        damaged("there are none, as in stores of earlier versions; start with a new directory".to_owned())
    })?;
    let found = FixedSettings::decode(&stored).map_err(|error| damaged(error.cause))?;
    let checked = found.check_stored(wanted).map(|()| found);
    checked.map_err(|conflict| OpenError::SettingDiffers { path, conflict })
}

/// Writes the identity and the fixed settings in one batch, so that a store has either both or neither.
fn save(engine: &Arc<Engine>, wanted: Identity, settings: &FixedSettings) -> Result<Identity, StoreError> {
    let mut batch = Batch::new();
    let key = Bytes::from_static(Identity::KEY);
    batch.put(Family::Meta, key, wanted.encode());
    let key = Bytes::from_static(FixedSettings::KEY);
    batch.put(Family::Meta, key, settings.encode());
    engine.write([&batch].into_iter())?;
    engine.sync()?;
    Ok(wanted)
}

// The store's format version, kept in the name of an empty file. The version must be readable without RocksDB: opening
// RocksDB replays logs and writes tables, which could damage a store of another format.

pub(crate) const PREFIX: &str = "cartwheel.format-";

/// Refuses a store with a format that is too old or too new, without changing any file.
pub(crate) fn check(path: &Path) -> Result<(), OpenError> {
    if !holds_store(path) && highest_number::<u32>(path, PREFIX).is_none() {
        return Ok(());
    }
    match highest_number(path, PREFIX).or_else(|| format_in_identity(path)) {
        Some(found) if found < OLDEST_STORE_FORMAT => Err(OpenError::OfRelease01 { path: path.to_owned(), found }),
        Some(found) if found > STORE_FORMAT => {
            Err(OpenError::UnknownFormat { path: path.to_owned(), found, supported: STORE_FORMAT })
        }
        _ => Ok(()),
    }
}

/// The format of a store without a format file, as the formats before 6 are. A read-only opening changes no file.
fn format_in_identity(path: &Path) -> Option<u32> {
    let meta = Family::Meta.name();
    // Any other fault is reported when the store is opened.
    let db = DB::open_cf_for_read_only(&Options::default(), path, [&meta], false).ok()?;
    let identity = db.get_cf(db.cf_handle(&meta)?, Identity::KEY).ok()??;
    identity.first_chunk().copied().map(u32::from_be_bytes)
}

/// Creates the store's format file. If a power cut loses the file, the store's identity still has the format.
pub(crate) fn record(path: &Path) -> Result<(), OpenError> {
    let path = path.join(format!("{PREFIX}{STORE_FORMAT}"));
    File::create(&path).map(drop).map_err(|source| OpenError::Io { path, source })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_owner_can_enter_a_new_data_directory() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("data/node-1");
        take(&path).unwrap();
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o077, 0);
    }

    #[test]
    fn a_directory_that_existed_before_is_closed_to_other_users_with_its_files() {
        let place = tempfile::tempdir().unwrap();
        let paths = [place.path().join("LOG"), place.path().to_owned()];
        File::create(&paths[0]).unwrap();
        for path in &paths {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let _lock = take(place.path()).unwrap();
        assert_eq!(paths.map(|path| fs::metadata(path).unwrap().permissions().mode() & 0o777), [0o700; 2]);
    }
}
