//! The times that no restore can reach, since the cluster's clocks were set back (HISTORY.md, rule 23).

use bytes::Bytes;

use crate::{BackupError, Repository};

/// Each range is an empty file, which is named `FROM-UNTIL`.
const FOLDER: &str = "clock-steps";

/// What a command does about a time at which the cluster's clocks were wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WrongClocks {
    #[default]
    Refuse,
    /// Goes by the timestamps of the changes, whenever these were made.
    Ignore,
}

impl WrongClocks {
    pub(crate) fn check(self, ranges_ms: &[(u64, u64)], time_ms: u64) -> Result<(), BackupError> {
        let has_time = |(from_ms, until_ms): &&(u64, u64)| *from_ms < time_ms && time_ms < *until_ms;
        match ranges_ms.iter().find(has_time) {
            Some(&(from_ms, until_ms)) if self == Self::Refuse => Err(BackupError::ClockStep { from_ms, until_ms }),
            _ => Ok(()),
        }
    }

    /// Checks a time that is to be restored from a backup.
    pub async fn check_backups(self, repository: &Repository, time_ms: u64) -> Result<(), BackupError> {
        self.check(&stored(repository).await?, time_ms)
    }
}

async fn stored(repository: &Repository) -> Result<Vec<(u64, u64)>, BackupError> {
    let range_of = |file: &String| {
        let (from_ms, until_ms) = file.rsplit('/').next()?.split_once('-')?;
        Some((from_ms.parse().ok()?, until_ms.parse().ok()?))
    };
    Ok(repository.list(FOLDER).await?.keys().filter_map(range_of).collect())
}

/// Keeps ranges beyond the life of their cluster.
pub(crate) async fn store(repository: &Repository, ranges_ms: &[(u64, u64)]) -> Result<(), BackupError> {
    if ranges_ms.is_empty() {
        return Ok(());
    }
    let known = stored(repository).await?;
    for &(from_ms, until_ms) in ranges_ms.iter().filter(|range| !known.contains(range)) {
        repository.write(&format!("{FOLDER}/{from_ms}-{until_ms}"), Bytes::new()).await?;
        repository.note(&format!("warning: {}", BackupError::ClockStep { from_ms, until_ms }));
    }
    Ok(())
}
