//! The removal of old backups, and of the segments that no other backup uses.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use time::OffsetDateTime;

use super::repository::writer_of;
use super::{BackupError, Repository, verify};

/// An unfinished backup that has saved its manifest within this many seconds may still be running.
const RUNNING_SECONDS: i64 = 3600;

const REMOVALS_AT_ONCE: usize = 16;

#[derive(Debug, Default, Serialize)]
pub struct Pruned {
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    pub freed_bytes: u64,
}

/// Keeps the newest `keep` complete backups, all newer backups, and backups that may be running. Removes nothing if
/// a kept backup lacks a file, or, with `verifies`, if a checksum of the newest complete backup is wrong.
pub async fn prune(
    repository: &Repository,
    keep: u32,
    verifies: bool,
) -> Result<Pruned, BackupError> {
    // A backup saves its manifest before its first segment. So the files are listed first: the manifest of every listed
    // file is then in the list of backups.
    let mut garbage = repository.segment_files().await?;
    let (now, ids) = (
        OffsetDateTime::now_utc().unix_timestamp(),
        repository.backups().await?,
    );
    if ids.is_empty() {
        return Err(BackupError::NoBackup {
            location: repository.name.clone(),
        });
    }
    let (mut pruned, mut complete, mut unfinished) = (Pruned::default(), 0, BTreeSet::new());
    let mut newest = None;
    for id in ids {
        let manifest = match repository.manifest(&id).await {
            Err(BackupError::Damaged { .. }) if complete >= keep => None,
            manifest => Some(manifest?),
        };
        let kept = manifest.filter(|own| match own.is_finished {
            true => complete < keep,
            false => complete == 0 || now - own.saved < RUNNING_SECONDS,
        });
        let Some(manifest) = kept else {
            pruned.removed.push(id);
            continue;
        };
        // An older backup may be the only one that can be restored.
        if manifest.is_finished {
            repository.check_files(&manifest).await?;
        }
        complete += u32::from(manifest.is_finished && !manifest.is_best_effort);
        unfinished.extend((!manifest.is_finished).then(|| id.clone()));
        manifest
            .segments()
            .for_each(|(_, segment)| _ = garbage.remove(&segment.file));
        pruned.kept.push(id);
        if complete == 1 {
            newest.get_or_insert(manifest);
        }
    }
    if let Some(newest) = newest.filter(|_| verifies && !pruned.removed.is_empty()) {
        verify(repository, &newest, None).await?;
    }
    garbage.retain(|file, _| writer_of(file).is_some_and(|id| !unfinished.contains(id)));
    // Manifests go first, so that an interrupted run leaves no backup with missing files.
    for id in &pruned.removed {
        repository.remove_manifest(id).await?;
    }
    let files = stream::iter(garbage.keys()).map(Ok);
    files
        .try_for_each_concurrent(REMOVALS_AT_ONCE, |file| repository.remove(file))
        .await?;
    pruned.freed_bytes = garbage.values().sum();
    Ok(pruned)
}
