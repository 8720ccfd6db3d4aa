//! The active cluster version, in the name of an empty file of the data directory.
//!
//! The store has the version too, but opening RocksDB changes files. By the mark, a program that is too old leaves the
//! directory untouched.

use std::convert::Infallible;
use std::fs;
use std::path::Path;

use cartwheel::config::{Config, StorageKind};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel_actors::node::{Node, StartError};

const PREFIX: &str = "cartwheel.version-";

pub fn check(directory: &Path) -> Result<(), StartError> {
    // An unreadable directory is reported when the store is opened.
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    match files.filter_map(|file| file.file_name().to_str()?.strip_prefix(PREFIX)?.parse().ok()).max() {
        Some(active) if active > PROTOCOL_VERSIONS.max => {
            Err(StartError::Version { active, spoken: PROTOCOL_VERSIONS })
        }
        _ => Ok(()),
    }
}

/// Marks each version after the first, which every program speaks.
pub async fn keep(node: &Node, config: &Config) -> Infallible {
    let mut version = if config.storage.kind == StorageKind::Memory { u16::MAX } else { 1 };
    loop {
        version = node.version_after(version).await;
        if let Err(error) = fs::write(Path::new(&config.node.data_dir).join(format!("{PREFIX}{version}")), "") {
            tracing::warn!(%error, version, "could not mark the data directory with the active version");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_mark_of_a_newer_version_refuses_the_start() {
        let directory = tempfile::tempdir().unwrap();
        for version in [PROTOCOL_VERSIONS.max, PROTOCOL_VERSIONS.max + 1] {
            assert!(check(directory.path()).is_ok());
            fs::write(directory.path().join(format!("{PREFIX}{version}")), "").unwrap();
        }
        assert!(matches!(check(directory.path()), Err(StartError::Version { .. })));
    }
}
