//! The removal of backups, and of the segments that no other backup uses.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::key::BucketId;
use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;

use crate::change_files;
use crate::error::BackupError;
use crate::host::Files;
use crate::manifest::Manifest;
use crate::repository::{Listed, Repository};
use crate::restore_point::latest_instant;
use crate::slice_index::writer_of;
use crate::verify::verify;

/// An unfinished backup that has saved a checkpoint within this many seconds may still be running.
const RUNNING_SECONDS: u64 = 3600;

const REMOVALS_AT_ONCE: usize = 16;

#[derive(Clone, Copy, Debug)]
pub struct PruneOptions {
    /// The number of complete backups to keep, at least one.
    pub keep: u32,
    /// The time before the newest backup that must stay restorable.
    pub keep_for: Duration,
    /// True to read the newest complete backup before any other is removed.
    pub verifies: bool,
    pub is_dry_run: bool,
}

#[derive(Debug, Default, Serialize)]
pub struct Pruned {
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    pub freed_bytes: u64,
    /// The times of the oldest backup before and after a prune, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub earliest_ms: Option<Earliest>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub struct Earliest {
    pub before: u64,
    pub after: u64,
}

/// The complete backups that a prune has kept so far, from the newest on.
struct Kept {
    options: PruneOptions,
    /// Those that count for `keep`.
    counted: u32,
    newest: Option<Manifest>,
    span: Span,
    /// The buckets that the oldest has at its instant, until that backup is compared with its predecessor.
    histories: Option<BTreeSet<BucketId>>,
}

impl Kept {
    fn has_enough(&self) -> bool {
        let PruneOptions { keep, keep_for, .. } = self.options;
        self.counted >= keep && self.span.length >= keep_for
    }

    fn add(&mut self, manifest: Manifest) {
        self.counted += 1;
        self.span.extend(manifest.saved, self.options.keep_for);
        self.histories = Some(histories_of(&manifest));
        self.newest.get_or_insert(manifest);
    }

    /// Takes the finished backup before the oldest kept one. A follower creates a backup whenever the histories change, so
    /// a few truncations would otherwise push out a week of scheduled backups.
    async fn compare(&mut self, repository: &Repository, earlier: &Manifest) -> Result<(), BackupError> {
        if self.histories.take().is_some_and(|later| later != histories_of(earlier))
            && latest_instant(repository, earlier).await? > earlier.instant.as_ref().map(|instant| instant.time_ms)
        {
            self.counted -= 1;
        }
        Ok(())
    }
}

/// The time from the newest backup back to an older one.
#[derive(Default)]
struct Span {
    length: Duration,
    /// When the older backup was saved, in seconds since 1970.
    start: Option<i64>,
}

impl Span {
    /// Takes the next older backup. A gap counts for at most a quarter of the wanted time, or one wrong date would rule out
    /// all earlier backups.
    fn extend(&mut self, saved: i64, wanted: Duration) {
        if let Some(later) = self.start.replace(saved) {
            let gap = Duration::from_secs(later.saturating_sub(saved).try_into().unwrap_or(0));
            self.length += gap.min(wanted / 4);
        }
    }
}

fn histories_of(manifest: &Manifest) -> BTreeSet<BucketId> {
    manifest.instant.as_ref().map(|instant| instant.buckets.clone()).unwrap_or_default()
}

/// The earliest time that a backup restores, in milliseconds since 1970.
fn time_of(manifest: &Manifest) -> u64 {
    manifest.instant.as_ref().map_or(manifest.saved.unsigned_abs().saturating_mul(1_000), |instant| instant.time_ms)
}

/// The plan of a removal: the backups to keep, and the files to delete.
struct Sweep {
    pruned: Pruned,
    /// The files of manifests, the oldest of each backup first.
    manifests: Vec<String>,
    garbage: Files,
}

/// Keeps the complete backups that `options` ask for, all newer backups, and backups that may be running. A backup that has
/// failed a verification does not count. Removes nothing if another kept backup lacks a file.
pub async fn prune(repository: &Repository, options: PruneOptions) -> Result<Pruned, BackupError> {
    let mut sweep = Sweep::begin(repository).await?;
    let (now, backups, marked) =
        (repository.host.now().unix_timestamp(), repository.backups().await?, repository.marked().await?);
    if backups.is_empty() {
        return Err(BackupError::NoBackup { location: repository.name.clone() });
    }
    let mut kept = Kept { options, counted: 0, newest: None, span: Span::default(), histories: None };
    let mut cluster = None;
    for backup in backups {
        let manifest = match repository.manifest(&backup).await {
            Err(BackupError::Damaged { .. }) if kept.has_enough() => None,
            manifest => Some(manifest?),
        };
        if let Some(manifest) = &manifest {
            repository.check_same_cluster(manifest, cluster.get_or_insert_with(|| manifest.cluster.clone()))?;
            if manifest.is_finished {
                kept.compare(repository, manifest).await?;
                let earliest = sweep.pruned.earliest_ms.get_or_insert(Earliest { before: 0, after: 0 });
                earliest.before = time_of(manifest);
                if !kept.has_enough() {
                    earliest.after = earliest.before;
                }
            }
        }
        let is_kept = |own: &Manifest| {
            if own.is_finished {
                !kept.has_enough()
            } else {
                kept.newest.is_none() || now.abs_diff(own.saved) < RUNNING_SECONDS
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
                kept.add(manifest);
            }
        }
    }
    if options.is_dry_run {
        return Ok(sweep.totals());
    }
    if options.verifies
        && !sweep.pruned.removed.is_empty()
        && let Some(newest) = kept.newest
    {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of the backups of these days are kept for eight days.
    fn kept(days: &[i64]) -> usize {
        let (mut span, wanted) = (Span::default(), Duration::from_hours(8 * 24));
        let is_enough = |day: &i64| {
            span.extend(day * 86_400, wanted);
            span.length >= wanted
        };
        days.iter().position(is_enough).map_or(days.len(), |last| last + 1)
    }

    #[test]
    fn a_wrong_date_costs_at_most_a_quarter_of_the_kept_time() {
        assert_eq!(kept(&[30, 29, 28, 27, 26, 25, 24, 23, 22, 21, 20]), 9);
        assert_eq!(kept(&[999, 29, 28, 27, 26, 25, 24, 23, 22, 21, 20]), 8);
        assert_eq!(kept(&[30, 29, -999, 27, 26, 25, 24, 23, 22, 21, 20]), 9);
        assert_eq!(kept(&[30, 29]), 2);
    }
}
