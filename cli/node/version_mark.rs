//! The active cluster version, in the name of an empty file of the data directory.
//!
//! The store has the version too, but opening RocksDB changes files. By the mark, a program that is too old or too new
//! leaves the directory untouched. A store without a mark has version 1.

use std::convert::Infallible;
use std::path::Path;
use std::{fs, io};

use cartwheel::cluster::UnsupportedCluster;
use cartwheel::config::{Config, StorageKind};
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel_actors::node::{Node, StartError};
use cartwheel_storage::{VERSION_MARK, holds_store};

/// Fails if the directory's highest version mark, or a store without a mark, is not supported by this program.
pub fn check(directory: &Path) -> Result<(), StartError> {
    // An unreadable directory is reported when the store is opened.
    let Ok(files) = fs::read_dir(directory) else {
        return Ok(());
    };
    let marks = files.flatten().filter_map(|file| file.file_name().to_str()?.strip_prefix(VERSION_MARK)?.parse().ok());
    match marks.max() {
        Some(active) => Ok(UnsupportedCluster::check(active, CLUSTER_VERSIONS)?),
        None if holds_store(directory) => Err(UnsupportedCluster::Version1.into()),
        None => Ok(()),
    }
}

/// Writes a mark whenever a newer cluster version becomes active. For a store in memory, `u16::MAX` waits forever.
pub async fn keep(node: &Node, config: &Config) -> Infallible {
    let mut version = if config.storage.kind == StorageKind::Memory { u16::MAX } else { CLUSTER_VERSIONS.min };
    loop {
        version = node.version_after(version).await;
        if let Err(error) = mark(config.node.data_dir.as_ref(), version) {
            tracing::warn!(%error, version, "could not mark the data directory with the active version");
        }
    }
}

/// Removes the mark of a new store whose peers turn out to run version 1, and returns the error for that. Release 1.1
/// may take over this store, and would leave the wrong mark in place.
pub fn take_back(directory: &Path) -> StartError {
    let removed = fs::remove_file(directory.join(format!("{VERSION_MARK}{}", CLUSTER_VERSIONS.min)));
    if let Err(error) = removed
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "could not remove the version mark of the data directory");
    }
    UnsupportedCluster::Version1.into()
}

fn mark(directory: &Path, version: u16) -> io::Result<()> {
    fs::write(directory.join(format!("{VERSION_MARK}{version}")), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_without_a_mark_or_with_that_of_a_newer_version_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert!(check(path).is_ok());
        fs::write(path.join("CURRENT"), "").unwrap();
        std::assert_matches!(check(path), Err(StartError::Version(UnsupportedCluster::Version1)));
        for version in CLUSTER_VERSIONS.min..=CLUSTER_VERSIONS.max {
            mark(path, version).unwrap();
            assert!(check(path).is_ok());
        }
        mark(path, CLUSTER_VERSIONS.max + 1).unwrap();
        std::assert_matches!(check(path), Err(StartError::Version(UnsupportedCluster::TooNew { .. })));
    }
}
