//! The files of a repository in a local directory. The local store of `object_store` is not used: a backup needs
//! synced files that only their owner can read.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use walkdir::WalkDir;

/// Creates or replaces a file atomically and durably.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (parent, partial) = (parent(path), path.with_extension("partial"));
    create(parent)?;
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(&partial)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&partial, path)?;
    File::open(parent)?.sync_all()
}

/// Removes a file durably, and its directory if that becomes empty.
pub fn remove(path: &Path) -> io::Result<()> {
    // Once the file is gone, a concurrent call may remove the directory.
    let directory = File::open(parent(path))?;
    fs::remove_file(path)?;
    directory.sync_all()?;
    // Only an empty directory is removed, so an error is the usual outcome.
    let _ = fs::remove_dir(parent(path));
    Ok(())
}

/// The files below a folder of `root`, by their paths within `root`, with their sizes.
pub fn list(root: &Path, folder: &str) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in WalkDir::new(root.join(folder)) {
        let entry = entry.and_then(|entry| Ok((entry.metadata()?, entry.into_path())));
        match entry.map_err(io::Error::from) {
            Ok((metadata, path)) if metadata.is_file() => {
                let name = path.strip_prefix(root).unwrap_or(&path);
                files.insert(name.to_string_lossy().into_owned(), metadata.len());
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

/// Creates a directory and syncs each changed parent, or a power cut could lose the synced files inside.
fn create(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    create(parent(path))?;
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => File::open(parent(path))?.sync_all(),
    }
}

fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    parent.unwrap_or(Path::new("."))
}
