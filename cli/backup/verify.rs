//! The verification of a backup's files.

use std::num::NonZeroU64;

use futures::{StreamExt, stream};

use super::manifest::Manifest;
use super::meter::Meter;
use super::{BackupError, Repository};
use crate::output;

const FILES_AT_ONCE: usize = 4;

/// Reads every segment of a backup, and compares it with the checksum in the manifest. The error names the first missing
/// or damaged file, and the others are noted.
pub async fn verify(
    repository: &Repository,
    manifest: &Manifest,
    rate: Option<NonZeroU64>,
) -> Result<(), BackupError> {
    let meter = &Meter::start("verify", manifest.segments().count(), rate);
    let check = |(_, segment)| async move {
        let len = repository.read_segment(segment).await?.len();
        meter.pace(len).await;
        meter.step();
        Ok(())
    };
    let mut checks = stream::iter(manifest.segments())
        .map(check)
        .buffer_unordered(FILES_AT_ONCE);
    let mut first = None;
    while let Some(checked) = checks.next().await {
        match checked {
            Ok(()) => {}
            Err(fault @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => match first
            {
                None => first = Some(fault),
                Some(_) => output::note(&fault.to_string()),
            },
            Err(error) => return Err(error),
        }
    }
    first.map_or(Ok(()), Err)
}
