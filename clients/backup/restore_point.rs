//! The choice of a backup and of an instant in its range.

use crate::change_files::{self, Link, links};
use crate::error::{BackupError, ranges_as_text};
use crate::manifest::Manifest;
use crate::repository::Repository;

/// The manifest of a finished backup, with the instant to restore in place of its own.
///
/// Without `id`, it is the newest backup that can restore `time_ms`. Without `time_ms`, the instant is the newest that the
/// backup has. `id` may also be a [`Manifest::restore_id`], which names the instant. Fails with `OutsideBackups`.
pub async fn restore_point(
    repository: &Repository,
    id: Option<&str>,
    time_ms: Option<u64>,
) -> Result<Manifest, BackupError> {
    let mut manifest = choose(repository, id, time_ms).await?;
    match (change_files::ended(repository, &manifest).await, &mut manifest.instant) {
        (Ok(ended), Some(instant)) => instant.ended = ended,
        // The restore verifies the chain, and a partial restore does without it.
        (Ok(_) | Err(BackupError::Missing { .. } | BackupError::Damaged { .. }), _) => {}
        (Err(error), _) => return Err(error),
    }
    Ok(manifest)
}

async fn choose(repository: &Repository, id: Option<&str>, time_ms: Option<u64>) -> Result<Manifest, BackupError> {
    let (id, time_ms) = match id.and_then(|id| id.split_once('.')) {
        Some((id, instant)) if instant.parse::<u64>().is_ok() => (Some(id), time_ms.or(instant.parse().ok())),
        _ => (id, time_ms),
    };
    let newest = repository.finished(id).await?;
    let Some(time_ms) = time_ms else {
        let last = links(repository, &newest.id).await?.pop();
        return Ok(match last {
            Some(last) => moved(newest, last.closed_ms, &last),
            None => newest,
        });
    };
    let mut older = if id.is_some() { Vec::new() } else { repository.backups().await? };
    older.reverse();
    older.retain(|backup| backup.id != newest.id);
    let (cluster, mut ranges, mut next) = (newest.cluster.clone(), Vec::new(), Some(newest));
    while let Some(manifest) = next.take() {
        repository.check_same_cluster(&manifest, &cluster)?;
        if manifest.is_finished
            && let Some(instant) = &manifest.instant
        {
            let links = links(repository, &manifest.id).await?;
            if instant.time_ms == time_ms {
                return Ok(manifest);
            }
            if instant.time_ms < time_ms
                && let Some(link) = links.iter().find(|link| link.closed_ms >= time_ms)
            {
                return Ok(moved(manifest, time_ms, link));
            }
            ranges.push((instant.time_ms, links.last().map_or(0, |last| last.closed_ms).max(instant.time_ms)));
        }
        if let Some(backup) = older.pop() {
            next = Some(repository.manifest(&backup).await?);
        }
    }
    Err(BackupError::OutsideBackups { location: repository.name.clone(), time_ms, ranges: ranges_as_text(ranges) })
}

/// The manifest with a later instant, all of whose changes are in this file and its predecessors.
fn moved(mut manifest: Manifest, time_ms: u64, link: &Link) -> Manifest {
    if let Some(instant) = manifest.instant.as_mut().filter(|instant| instant.time_ms < time_ms) {
        (instant.time_ms, instant.last_file) = (time_ms, link.checksum.clone());
    }
    manifest
}

/// The newest instant that a backup can restore, in milliseconds since 1970; `None` if it has none.
pub async fn latest_instant(repository: &Repository, manifest: &Manifest) -> Result<Option<u64>, BackupError> {
    let Some(instant) = &manifest.instant else {
        return Ok(None);
    };
    let last = links(repository, &manifest.id).await?.pop();
    Ok(Some(last.map_or(0, |last| last.closed_ms).max(instant.time_ms)))
}
