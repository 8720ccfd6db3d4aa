//! The files with the changes of histories. Each names its predecessor, so the files of a backup form a chain: the backup
//! begins it, and `backup follow` extends it. Two followers fork the chain, and each branch is complete.

use std::collections::BTreeMap;
use std::io::Read;

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel::message::client::Sibling;
use cartwheel::message::{decode_value, encode};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use crate::manifest::{Manifest, checksum};
use crate::repository::ZSTD_LEVEL;
use crate::{BackupError, Repository};

/// The bytes of changes from which a file is full. One more page of a history may follow.
pub const FILE_LEN: usize = 4 * 1024 * 1024;

/// Bounds the memory of a decompression.
const UNPACKED_LEN_MAX: u64 = 64 * 1024 * 1024;

/// The bytes of changes that a restore collects, to write each of their keys only once.
pub const BATCH_LEN: usize = 64 * 1024 * 1024;

/// The memory of a change besides its key and its value.
const CHANGE_OVERHEAD: usize = 160;

const FILES_AT_ONCE: usize = 8;

/// The predecessor of a chain's first file.
const NO_FILE: &str = "0";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangeFile {
    /// The checksum of the predecessor.
    previous: String,
    /// This file and its predecessors have all changes up to this time, and may have later ones.
    pub closed_ms: u64,
    /// For each bucket, the cursor of its history after these changes.
    pub cursors: Vec<(BucketId, Bytes)>,
    /// In order for each key.
    pub changes: Vec<Redo>,
}

/// What a restore needs of a change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Redo {
    pub bucket: BucketId,
    pub key: Bytes,
    pub time_ms: u64,
    pub value: Option<Sibling>,
    /// The version of the new value, or for a delete that of the old value.
    pub version: u64,
}

/// The memory of a key with a value.
pub fn len_of(key: &[u8], value: Option<&Sibling>) -> usize {
    let len = |value: &Sibling| value.value.len() + value.attributes.as_ref().map_or(0, |own| own.len());
    CHANGE_OVERHEAD + key.len() + value.map_or(0, len)
}

/// A change file in a listing.
#[derive(Clone, Debug)]
pub struct Link {
    file: String,
    pub closed_ms: u64,
    previous: String,
    pub checksum: String,
}

impl Link {
    fn of(file: String) -> Option<Self> {
        let name = file.rsplit_once('/')?.1.strip_suffix(".changes")?;
        let [closed_ms, previous, checksum] = Vec::from_iter(name.split('-')).try_into().ok()?;
        let (closed_ms, previous, checksum) = (closed_ms.parse().ok()?, previous.to_owned(), checksum.to_owned());
        Some(Self { file, closed_ms, previous, checksum })
    }
}

/// The backup to which a change file belongs; `None` for any other file.
pub fn backup_of(file: &str) -> Option<&str> {
    Some(file.strip_prefix("changes/")?.strip_suffix(".changes")?.split_once('/')?.0)
}

impl ChangeFile {
    pub fn first(cursors: Vec<(BucketId, Bytes)>) -> Self {
        Self { previous: NO_FILE.to_owned(), closed_ms: 0, cursors, changes: Vec::new() }
    }

    /// The file after this one, which has no changes yet.
    pub async fn after(repository: &Repository, link: &Link) -> Result<Self, BackupError> {
        let file = Self::read(repository, link).await?;
        Ok(Self { previous: link.checksum.clone(), changes: Vec::new(), ..file })
    }

    /// Whether the chain has the history of this bucket.
    pub fn has(&self, bucket: BucketId) -> bool {
        self.cursors.iter().any(|(id, _)| *id == bucket)
    }

    pub fn previous(&self) -> &str {
        &self.previous
    }

    /// Writes the file for the backup `id`, and becomes its successor.
    pub async fn write(&mut self, repository: &Repository, id: &str) -> Result<(), BackupError> {
        let bytes = zstd::bulk::compress(&encode(self), ZSTD_LEVEL);
        let bytes = bytes.map_err(|cause| repository.failed("compress", "changes", cause))?;
        let checksum = checksum(&bytes);
        let file = format!("changes/{id}/{:013}-{}-{checksum}.changes", self.closed_ms, self.previous);
        repository.write(&file, bytes.into()).await?;
        (self.previous, self.changes) = (checksum, Vec::new());
        Ok(())
    }

    async fn read(repository: &Repository, link: &Link) -> Result<Self, BackupError> {
        let bytes = repository.read(&link.file).await?;
        if checksum(&bytes) != link.checksum {
            return Err(repository.damaged(&link.file, "wrong checksum"));
        }
        let mut unpacked = Vec::new();
        let frame = zstd::Decoder::with_buffer(&bytes[..]);
        let read = frame.and_then(|frame| frame.take(UNPACKED_LEN_MAX).read_to_end(&mut unpacked));
        read.map_err(|cause| repository.damaged(&link.file, cause))?;
        let file: Self = decode_value(&unpacked).map_err(|cause| repository.damaged(&link.file, cause))?;
        if (file.closed_ms, &file.previous) != (link.closed_ms, &link.previous) {
            return Err(repository.damaged(&link.file, "it was renamed"));
        }
        Ok(file)
    }
}

/// The change files of a backup, by their times.
pub async fn links(repository: &Repository, id: &str) -> Result<Vec<Link>, BackupError> {
    let folder = format!("changes/{id}");
    let files = repository.list(&folder).await?.into_keys().filter(|file| backup_of(file) == Some(id));
    Ok(files.filter_map(Link::of).collect())
}

/// The files with the changes up to a backup's instant, the oldest first. Fails if one is missing.
pub async fn chain(repository: &Repository, manifest: &Manifest) -> Result<Vec<Link>, BackupError> {
    let Some(instant) = &manifest.instant else {
        return Ok(Vec::new());
    };
    let links = links(repository, &manifest.id).await?.into_iter();
    let mut links = BTreeMap::from_iter(links.map(|link| (link.checksum.clone(), link)));
    let (mut chain, mut wanted) = (Vec::new(), instant.last_file.clone());
    while wanted != NO_FILE {
        let Some(link) = links.remove(&wanted) else {
            let file = format!("changes/{}/*-{wanted:.32}.changes", manifest.id);
            return Err(BackupError::Missing { file: repository.path(&file) });
        };
        wanted.clone_from(&link.previous);
        chain.push(link);
    }
    chain.reverse();
    Ok(chain)
}

/// The buckets that the chain has dropped before a manifest's instant, each with the time of the last file that has it.
pub async fn ended(repository: &Repository, manifest: &Manifest) -> Result<BTreeMap<BucketId, u64>, BackupError> {
    let (chain, mut ended) = (chain(repository, manifest).await?, BTreeMap::new());
    let (Some(instant), Some(last)) = (&manifest.instant, chain.last()) else {
        return Ok(ended);
    };
    let last = ChangeFile::read(repository, last).await?;
    for bucket in instant.buckets.iter().filter(|bucket| !last.has(**bucket)) {
        // A binary search: the first file has every bucket, and a dropped bucket never returns.
        let (mut with, mut without) = (0, chain.len() - 1);
        while with + 1 < without {
            let middle = with.midpoint(without);
            if ChangeFile::read(repository, &chain[middle]).await?.has(*bucket) {
                with = middle;
            } else {
                without = middle;
            }
        }
        // Several files may have one time, so the last file of the instant may be later than necessary.
        if chain[with].closed_ms < instant.time_ms {
            ended.insert(*bucket, chain[with].closed_ms);
        }
    }
    Ok(ended)
}

/// Reads and verifies files in the given order. Yields the changes of each that belong to the manifest's instant.
pub fn read<'a>(
    repository: &'a Repository,
    manifest: &'a Manifest,
    links: impl IntoIterator<Item = &'a Link> + 'a,
) -> impl Stream<Item = Result<Vec<Redo>, BackupError>> + Unpin + 'a {
    let time_ms = move |bucket: BucketId| match &manifest.instant {
        Some(instant) => instant.ended.get(&bucket).copied().unwrap_or(instant.time_ms),
        None => 0,
    };
    let buckets = manifest.bucket_ids();
    let files = stream::iter(links).map(|link| ChangeFile::read(repository, link)).buffered(FILES_AT_ONCE);
    files.map_ok(move |mut file| {
        file.changes.retain(|change| change.time_ms <= time_ms(change.bucket) && buckets.contains(&change.bucket));
        file.changes
    })
}

/// Reads every change file up to a backup's instant.
pub async fn verify(repository: &Repository, manifest: &Manifest) -> Result<(), BackupError> {
    let chain = chain(repository, manifest).await?;
    read(repository, manifest, &chain).try_for_each(async |_| Ok(())).await
}
