//! Errors of opening a store.

use std::io;
use std::path::PathBuf;

use cartwheel::fixed_settings::SettingConflict;
use cartwheel::node::{ClusterId, NodeId};
use cartwheel::store::{IdentityError, StoreError};
use rocksdb::ErrorKind;

/// An error while opening a store. The store is unchanged, except after lost writes: in that case RocksDB has flushed
/// the readable part of its log into tables.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The process has loaded another version of RocksDB than the program was built for.
    #[error("this program has loaded {found}, but needs RocksDB {needed}")]
    WrongLibrary { found: String, needed: &'static str },
    /// The loaded RocksDB was built without a compression that stores use.
    #[error("this program has loaded {library}, which was built without {name}")]
    MissingCompression { library: String, name: String },
    /// The store is already open, in this process or another.
    #[error("{} is already open: only one process can use it", path.display())]
    AlreadyOpen { path: PathBuf },
    #[error("{} belongs to {found}, not to {wanted}", path.display())]
    BelongsToAnotherNode { path: PathBuf, found: NodeId, wanted: NodeId },
    #[error("{} belongs to cluster {found}, not to {wanted}", path.display())]
    BelongsToAnotherCluster { path: PathBuf, found: ClusterId, wanted: ClusterId },
    /// A setting that is fixed at creation differs between the store and the configuration.
    #[error("{} was created with {conflict}", path.display())]
    SettingDiffers {
        path: PathBuf,
        /// The setting, the store's value and the configured value.
        conflict: SettingConflict,
    },
    #[error("{} has format {found}, but this version reads only format {supported}: start the version that wrote it", path.display())]
    UnknownFormat { path: PathBuf, found: u32, supported: u32 },
    #[error(
        "{} has format {found}, of release 0.1: start that release on it, save each bucket with its `cartwheel export BUCKET BUCKET.jsonl`, and load the files into a new cluster with this `cartwheel import`",
        path.display()
    )]
    OfRelease01 { path: PathBuf, found: u32 },
    /// The store's identity has a wrong length or checksum.
    #[error("the identity of {} ({len} bytes) is damaged", path.display())]
    DamagedIdentity { path: PathBuf, len: usize },
    #[error("{} holds data but no store identity", path.display())]
    NoIdentity { path: PathBuf },
    #[error("the fixed settings recorded in {} can't be read: {cause}", path.display())]
    DamagedSettings { path: PathBuf, cause: String },
    /// The directory is not empty, but its database is missing or damaged.
    #[error("{} is not a store: it contains other files, such as {file}", path.display())]
    NotAStore { path: PathBuf, file: String },
    #[error("RocksDB can't open {}: {source}", path.display())]
    RocksDb { path: PathBuf, source: rocksdb::Error },
    /// The manifest, RocksDB's list of files, is damaged.
    #[error("{} is damaged at byte {at}", path.display())]
    DamagedManifest { path: PathBuf, at: u64 },
    /// A table is missing, in which case `found` is zero, or has another length than the manifest records.
    #[error("{} is missing or damaged: {found} of its {expected} bytes are there", path.display())]
    DamagedTable { path: PathBuf, expected: u64, found: u64 },
    /// The log is damaged before its end: writes that were synced, and may have been acknowledged, are
    /// lost.
    #[error(
        "the log of {} is damaged: writes up to number {synced} were synced, but only those up to {found} are readable",
        path.display()
    )]
    LostSynced { path: PathBuf, synced: u64, found: u64 },
    /// The write-ahead logs are missing, and with them the unflushed writes.
    #[error("{} has lost its *.log files, which hold the last writes", path.display())]
    LogsMissing { path: PathBuf },
    /// The logs lack writes that some tables have, so records, Merkle leaves and slice clocks are inconsistent.
    #[error("the *.log files of {} lack writes that some of its tables have", path.display())]
    FamiliesDiffer { path: PathBuf },
    /// The operating system failed to provide a directory, a file or a thread.
    #[error("can't open {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The store's identity can't be read or written.
    #[error("can't open {}: {source}", path.display())]
    Failed { path: PathBuf, source: StoreError },
}

impl OpenError {
    /// Whether the files are damaged beyond use: the node has to begin with an empty directory.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::RocksDb { source, .. } => source.kind() == ErrorKind::Corruption,
            Self::Failed { source, .. } => source.is_damage(),
            Self::DamagedIdentity { .. }
            | Self::DamagedSettings { .. }
            | Self::DamagedManifest { .. }
            | Self::DamagedTable { .. } => true,
            _ => false,
        }
    }

    /// Whether the disk is too full to open the store. A later attempt may succeed.
    pub fn is_disk_full(&self) -> bool {
        is_disk_full(&self.to_string())
    }

    pub(crate) fn of_identity(path: PathBuf, error: IdentityError) -> Self {
        match error {
            IdentityError::AnotherNode { found, wanted } => Self::BelongsToAnotherNode { path, found, wanted },
            IdentityError::AnotherCluster { found, wanted } => Self::BelongsToAnotherCluster { path, found, wanted },
            IdentityError::UnknownFormat { found, supported } => Self::UnknownFormat { path, found, supported },
            IdentityError::Damaged { len } => Self::DamagedIdentity { path, len },
        }
    }
}

/// Whether a store's error message reports a full disk or quota. The bindings expose RocksDB's errors only as text.
pub fn is_disk_full(error: &str) -> bool {
    // The texts of ENOSPC and EDQUOT depend on the C library.
    [nix::libc::ENOSPC, nix::libc::EDQUOT].into_iter().any(|number| {
        let text = std::io::Error::from_raw_os_error(number).to_string();
        error.contains(text.split(" (os error").next().unwrap_or(&text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_quota_counts_as_a_full_disk() {
        assert!(is_disk_full("IO error: While appending to file: 000012.log: Disk quota exceeded"));
        assert!(is_disk_full("IO error: No space left on device: While appending to file"));
        assert!(!is_disk_full("IO error: Input/output error"));
    }
}
