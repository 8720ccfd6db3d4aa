//! `backup follow`: extends the newest backup by the changes of its histories.

use std::collections::BTreeSet;

use cartwheel::bucket::Bucket;
use cartwheel::cdc::HistoryCursor;
use cartwheel::key::BucketId;
use cartwheel::message::client::{HistoryClosed, RequestError};

use crate::change_copy::{Histories, PATIENCE};
use crate::change_files::{self, ChangeFile};
use crate::create::{BackupOptions, create};
use crate::nodes::Target;
use crate::{BackupError, Repository};

/// The state between two steps. All of it can be read from the repository again.
pub struct Follower {
    /// The options of the backups that the follower creates. The selection is that of the repository's backups.
    options: BackupOptions,
    followed: Option<Followed>,
}

struct Followed {
    id: String,
    /// The next file of the backup's chain; `None` if the backup has no instant, or its chain can't go on.
    next: Option<ChangeFile>,
}

impl Follower {
    pub fn new(options: BackupOptions) -> Self {
        Self { options, followed: None }
    }

    /// Stores all changes up to the present, and returns the newest instant that can now be restored, in milliseconds since
    /// 1970. Creates a backup if no chain can go on. After an error, the next step begins at the repository's files.
    pub async fn step(&mut self, target: &Target<'_>, repository: &Repository) -> Result<u64, BackupError> {
        let newest = repository.newest_finished().await?;
        let mut chains = Vec::from_iter(self.followed.take());
        let backed_up_ms = chains.iter().filter_map(|own| own.next.as_ref()).map(|file| file.closed_ms).max();
        if let Some(id) = newest.as_ref().filter(|id| chains.iter().all(|own| own.id != **id)) {
            // The chain of the previous backup gets this step too, so that the ranges of the two overlap.
            chains.push(self.load(repository, id).await?);
        } else if newest.is_none() {
            chains.clear();
        }
        let mut buckets = target.client.buckets().await?;
        let selection = &self.options.selection;
        buckets.retain(|own| match own.is_deleted() {
            true => chains.iter().filter_map(|chain| chain.next.as_ref()).any(|file| file.has(own.id)),
            false => own.has_history() && (selection.is_empty() || selection.contains(&own.name)),
        });
        let histories = Histories { client: target.client, patience: PATIENCE };
        let closed = histories.close(&buckets, backed_up_ms.unwrap_or(0)).await?;
        for chain in &mut chains {
            chain.extend(histories, repository, &buckets, &closed).await?;
        }
        let live = begun(&buckets, &closed, |bucket| !bucket.is_deleted());
        // A chain that lacks a new history goes on until a new backup has all.
        self.followed = chains.pop();
        if live.is_empty() {
            return Err(BackupError::NothingToFollow);
        }
        if self.followed.as_ref().and_then(|own| own.next.as_ref()).is_some_and(|file| histories_of(file) == live) {
            return Ok(closed.time_ms);
        }
        repository.note("creating a backup, since none has the histories that the cluster has now");
        let (manifest, _) = create(target, repository, &self.options).await?;
        manifest.instant.map(|instant| instant.time_ms).ok_or(BackupError::NoInstant { backup: manifest.id })
    }

    async fn load(&mut self, repository: &Repository, id: &str) -> Result<Followed, BackupError> {
        let mut manifest = repository.finished(Some(id)).await?;
        self.options.selection.clone_from(&manifest.selection);
        let (id, links) = (manifest.id.clone(), change_files::links(repository, id).await?);
        let (Some(instant), Some(last)) = (&mut manifest.instant, links.last()) else {
            return Ok(Followed { id, next: None });
        };
        instant.last_file.clone_from(&last.checksum);
        let next = match change_files::chain(repository, &manifest).await {
            Ok(_) => ChangeFile::after(repository, last).await,
            Err(error) => Err(error),
        };
        match next {
            Ok(next) => Ok(Followed { id, next: Some(next) }),
            Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => {
                repository.note(&format!("warning: {error}"));
                Ok(Followed { id, next: None })
            }
            Err(error) => Err(error),
        }
    }
}

impl Followed {
    /// Copies the changes up to the closed time, or up to the deletion of one of the chain's buckets: a restore to a later
    /// time would bring that bucket back. `closed` is the reply for `buckets`.
    async fn extend(
        &mut self,
        histories: Histories<'_>,
        repository: &Repository,
        buckets: &[Bucket],
        closed: &HistoryClosed,
    ) -> Result<(), BackupError> {
        let readable = begun(buckets, closed, |_| true);
        let Some(mut file) = self.next.take().filter(|file| histories_of(file).is_subset(&readable)) else {
            return Ok(());
        };
        let deletions =
            buckets.iter().filter(|bucket| file.has(bucket.id)).filter_map(|bucket| bucket.deletion.as_ref());
        let deleted_ms = deletions.map(|deletion| deletion.time_ms).min();
        let closed = HistoryClosed { time_ms: closed.time_ms.min(deleted_ms.unwrap_or(u64::MAX)), ..closed.clone() };
        if deleted_ms.is_some() && closed.time_ms <= file.closed_ms {
            return Ok(());
        }
        match histories.copy(repository, &self.id, &mut file, buckets, &closed).await {
            Ok(()) => self.next = Some(file),
            Err(BackupError::Request(error)) if matches!(error.refusal(), Some(RequestError::NotInHistory { .. })) => {
                repository.note(&format!("warning: the changes after the backup {} have a gap: {error}", self.id));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// The ids of each wanted bucket whose history has begun, and of its history.
fn begun(
    buckets: &[Bucket],
    closed: &HistoryClosed,
    is_wanted: impl Fn(&Bucket) -> bool,
) -> BTreeSet<(BucketId, Option<BucketId>)> {
    let all = buckets.iter().zip(&closed.histories);
    let begun = all.filter(|(bucket, history)| is_wanted(bucket) && history.earliest_ms.is_some());
    begun.map(|(bucket, history)| (bucket.id, Some(history.id))).collect()
}

fn histories_of(file: &ChangeFile) -> BTreeSet<(BucketId, Option<BucketId>)> {
    let history = |cursor| HistoryCursor::decode(cursor).ok().map(|cursor| cursor.history);
    file.cursors.iter().map(|(bucket, cursor)| (*bucket, history(cursor))).collect()
}
