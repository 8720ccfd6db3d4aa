//! The removal of backups, and of the segments that no other backup uses.

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use crate::change_files;
use crate::error::BackupError;
use crate::host::Files;
use crate::manifest::Manifest;
use crate::repository::{Listed, Repository};
use crate::slice_index::writer_of;
use crate::verify::verify;

/// An unfinished backup that has saved a checkpoint within this many seconds may still be running.
const RUNNING_SECONDS: u64 = 3600;

const REMOVALS_AT_ONCE: usize = 16;

#[derive(Clone, Copy, Debug)]
pub struct PruneOptions {
    /// The number of complete backups to keep, at least one.
    pub keep: u32,
    /// True to read the newest complete backup before any other is removed.
    pub verifies: bool,
    pub is_dry_run: bool,
}

#[derive(Debug, Default, Serialize)]
pub struct Pruned {
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    pub freed_bytes: u64,
}

/// The plan of a removal: the backups to keep, and the files to delete.
struct Sweep {
    pruned: Pruned,
    /// The files of manifests, the oldest of each backup first.
    manifests: Vec<String>,
    garbage: Files,
}

/// Keeps the newest `keep` complete backups, all newer backups, and backups that may be running. A backup that has
/// failed a verification does not count. Removes nothing if another kept backup lacks a file.
pub async fn prune(repository: &Repository, options: PruneOptions) -> Result<Pruned, BackupError> {
    let mut sweep = Sweep::begin(repository).await?;
    let (now, backups, marked) =
        (repository.host.now().unix_timestamp(), repository.backups().await?, repository.marked().await?);
    if backups.is_empty() {
        return Err(BackupError::NoBackup { location: repository.name.clone() });
    }
    let (mut complete, mut newest, mut cluster) = (0, None, None);
    for backup in backups {
        let manifest = match repository.manifest(&backup).await {
            Err(BackupError::Damaged { .. }) if complete >= options.keep => None,
            manifest => Some(manifest?),
        };
        if let Some(manifest) = &manifest {
            repository.check_same_cluster(manifest, cluster.get_or_insert_with(|| manifest.cluster.clone()))?;
        }
        let is_kept = |own: &Manifest| {
            if own.is_finished {
                complete < options.keep
            } else {
                complete == 0 || now.abs_diff(own.saved) < RUNNING_SECONDS
            }
        };
        let Some(manifest) = manifest.filter(is_kept) else {
            sweep.remove(backup);
            continue;
        };
        sweep.keep(backup, &manifest);
        if manifest.uses_any(&marked) {
            repository.note(&format!("the backup {} is damaged, and does not count", manifest.id));
        } else if manifest.is_finished {
            // An older backup may be the only one that can be restored.
            repository.check_files(&manifest).await.map_err(|error| match error {
                BackupError::Missing { .. } | BackupError::Damaged { .. } => {
                    BackupError::NotPruned { backup: manifest.id.clone(), cause: error.to_string() }
                }
                error => error,
            })?;
            if !manifest.is_best_effort {
                complete += 1;
                newest.get_or_insert(manifest);
            }
        }
    }
    if options.is_dry_run {
        return Ok(sweep.totals());
    }
    if let Some(newest) = newest.filter(|_| options.verifies && !sweep.pruned.removed.is_empty()) {
        verify(repository, &newest, None).await?;
    }
    sweep.finish(repository).await
}

/// Removes one backup, even a damaged one, and the files that no other backup uses.
pub async fn delete(repository: &Repository, id: &str) -> Result<Pruned, BackupError> {
    let mut sweep = Sweep::begin(repository).await?;
    let deleted = repository.find(id).await?;
    // Without the right key, the operator may have mistaken the target.
    match repository.manifest(&deleted).await {
        Ok(_) | Err(BackupError::Damaged { .. }) => {}
        Err(error) => return Err(error),
    }
    for backup in repository.backups().await?.into_iter().filter(|backup| backup.id != deleted.id) {
        match repository.manifest(&backup).await {
            Ok(manifest) => sweep.keep(backup, &manifest),
            Err(error @ BackupError::Damaged { .. }) => {
                repository.note(&format!("{error}, so all segments are kept"));
                sweep.garbage.clear();
                sweep.pruned.kept.push(backup.id);
            }
            Err(error) => return Err(error),
        }
    }
    sweep.remove(deleted);
    sweep.finish(repository).await
}

impl Sweep {
    /// Starts with all segments and change files as garbage. Call it before listing the backups: a backup saves a checkpoint before its
    /// first segment, so the writer of every segment found here is then in that list.
    async fn begin(repository: &Repository) -> Result<Self, BackupError> {
        let mut garbage = repository.segment_files().await?;
        garbage.retain(|file, _| writer_of(file).is_some());
        let changes = repository.list("changes").await?;
        garbage.extend(changes.into_iter().filter(|(file, _)| change_files::backup_of(file).is_some()));
        Ok(Self { pruned: Pruned::default(), manifests: Vec::new(), garbage })
    }

    /// Spares a backup's segments. A finished backup loses its checkpoints; an unfinished one keeps all that it wrote.
    fn keep(&mut self, Listed { id, mut files }: Listed, manifest: &Manifest) {
        manifest.segments().for_each(|(_, segment)| _ = self.garbage.remove(&segment.file));
        self.garbage.retain(|file, _| change_files::backup_of(file) != Some(&id));
        if manifest.is_finished {
            files.retain(|file| file.ends_with(".checkpoint"));
            self.manifests.extend(files);
        } else {
            self.garbage.retain(|file, _| writer_of(file) != Some(&id));
        }
        self.pruned.kept.push(id);
    }

    fn remove(&mut self, Listed { id, files }: Listed) {
        self.manifests.extend(files);
        self.pruned.removed.push(id);
    }

    fn totals(self) -> Pruned {
        Pruned { freed_bytes: self.garbage.values().sum(), ..self.pruned }
    }

    async fn finish(self, repository: &Repository) -> Result<Pruned, BackupError> {
        // Manifests go first, so that an interrupted run leaves no backup with missing files.
        for file in &self.manifests {
            repository.remove(file).await?;
        }
        let files = stream::iter(self.garbage.keys()).map(Ok);
        files.try_for_each_concurrent(REMOVALS_AT_ONCE, |file| repository.remove(file)).await?;
        for file in repository.marked().await?.iter().filter(|file| self.garbage.contains_key(*file)) {
            repository.mark(file, false).await?;
        }
        Ok(self.totals())
    }
}
