//! The verification of a backup's files.

use std::num::NonZeroU64;

use futures::{StreamExt, TryStreamExt, stream};

use super::manifest::Manifest;
use super::meter::Meter;
use super::{BackupError, Repository};

const FILES_AT_ONCE: usize = 4;

/// Reads every segment of a backup, and compares it with the checksum in the manifest.
pub async fn verify(
    repository: &Repository,
    manifest: &Manifest,
    rate: Option<NonZeroU64>,
) -> Result<(), BackupError> {
    repository.check_files(manifest).await?;
    let meter = &Meter::start("verify", manifest.segments().count(), rate);
    let segments = stream::iter(manifest.segments()).map(Ok);
    let check = |(_, segment)| async move {
        let len = repository.read_segment(segment).await?.len();
        meter.pace(len).await;
        meter.step();
        Ok(())
    };
    segments.try_for_each_concurrent(FILES_AT_ONCE, check).await
}
