//! The verification of a backup's files.

use std::num::NonZeroU64;

use cartwheel::anti_entropy::merkle::LEAVES;
use futures::{StreamExt, stream};
use serde::Serialize;

use crate::change_files;
use crate::error::BackupError;
use crate::manifest::Manifest;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::slice_index::Segment;

const FILES_AT_ONCE: usize = 4;

/// A missing or damaged segment: the part of one slice that a partial restore lacks.
#[derive(Clone, Debug, Serialize)]
pub struct Gap {
    /// The path within the repository.
    pub file: String,
    pub error: String,
    pub partition: u16,
    /// The buckets that may have had keys in the file.
    pub buckets: Vec<String>,
    /// The size of the file.
    pub bytes: u64,
    /// For a delta: the Merkle leaves, of the slice's 1024, whose records in earlier files are left out with it.
    pub lost_leaves: u32,
}

/// Reads every segment of a backup, and compares it with the checksum in the manifest. Notes and marks each missing or
/// damaged file, and fails if there is one.
pub async fn verify(repository: &Repository, manifest: &Manifest, rate: Option<NonZeroU64>) -> Result<(), BackupError> {
    intact_part(repository, manifest, rate, false).await.map(drop)
}

/// Like [`verify`], but with `is_partial` returns the backup without its missing and damaged files.
pub async fn intact_part(
    repository: &Repository,
    manifest: &Manifest,
    rate: Option<NonZeroU64>,
    is_partial: bool,
) -> Result<(Manifest, Vec<Gap>), BackupError> {
    let gaps = gaps(repository, manifest, rate).await?;
    let mut intact = without_gaps(manifest, &gaps);
    match change_files::verify(repository, manifest).await {
        Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) if is_partial => {
            repository.note(&format!(
                "warning: {error}, so all keys are restored as the backup has copied them, not at one instant"
            ));
            (intact.instant, intact.may_split_transactions) = (None, true);
        }
        Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => {
            return Err(BackupError::BrokenChain { cause: error.to_string() });
        }
        verified => verified?,
    }
    for Gap { error, partition, buckets, lost_leaves, .. } in &gaps {
        let mut note = format!("{error}: it has keys of partition {partition} in the buckets {}", buckets.join(", "));
        if *lost_leaves > 0 {
            note += &format!("; it is a delta, so {lost_leaves} of the partition's {LEAVES} leaves are lost with it");
        }
        repository.note(&note);
    }
    match gaps.first() {
        Some(first) if !is_partial => {
            Err(BackupError::Incomplete { backup: manifest.id.clone(), files: gaps.len(), first: first.error.clone() })
        }
        _ => Ok((intact, gaps)),
    }
}

/// The backup without some segments. Without a delta, the other records of its leaves may be replaced or deleted ones,
/// so they are left out too, in all buckets: an earlier delta may have the deletes of several.
fn without_gaps(manifest: &Manifest, gaps: &[Gap]) -> Manifest {
    let is_gap = |segment: &Segment| gaps.iter().any(|gap| gap.file == segment.file);
    let mut rest = manifest.clone();
    for index in &mut rest.slices {
        for position in 0..index.segments.len() {
            let (earlier, later) = index.segments.split_at_mut(position);
            let delta = &later[0];
            if delta.is_delta() && is_gap(delta) {
                for segment in earlier {
                    segment.current = segment.current.without(delta.current);
                }
            }
        }
        index.segments.retain(|segment| !is_gap(segment));
    }
    rest
}

/// Reads every segment, returns the missing and damaged ones, and updates the repository's damage marks to match.
async fn gaps(repository: &Repository, manifest: &Manifest, rate: Option<NonZeroU64>) -> Result<Vec<Gap>, BackupError> {
    let marked = repository.marked().await?;
    let meter = &Meter::start(&*repository.host, "verify", manifest.segments().count(), rate);
    let check = |(index, segment)| async move {
        let read = repository.read_segment(segment).await.map(|records| records.len());
        meter.pace(*read.as_ref().unwrap_or(&0)).await;
        meter.step();
        (index, segment, read)
    };
    let (mut checks, mut gaps, mut changes) =
        (stream::iter(manifest.segments()).map(check).buffered(FILES_AT_ONCE), Vec::new(), Vec::new());
    while let Some((index, segment, read)) = checks.next().await {
        changes.extend((read.is_err() != marked.contains(&segment.file)).then_some((&segment.file, read.is_err())));
        match read {
            Ok(_) => {}
            Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => gaps.push(Gap {
                file: segment.file.clone(),
                error: error.to_string(),
                partition: index.partition,
                buckets: manifest
                    .buckets
                    .iter()
                    .filter(|bucket| {
                        bucket.keyspace() == index.keyspace && (segment.is_delta() || segment.may_have(bucket.id))
                    })
                    .map(|bucket| bucket.name.clone())
                    .collect(),
                bytes: segment.bytes,
                lost_leaves: if segment.is_delta() { segment.current.count() } else { 0 },
            }),
            Err(error) => return Err(error),
        }
    }
    for (file, is_damaged) in changes {
        if let Err(error) = repository.mark(file, is_damaged).await {
            repository.note(&format!("{error}: make the next backup with --full"));
            break;
        }
    }
    Ok(gaps)
}
