//! `backup follow`: extends the newest backup by the changes of its histories.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::message::client::{HistoryClosed, RequestError};
use futures::channel::oneshot;
use futures::future::join;
use tokio::time::timeout;

use crate::change_copy::{Histories, PATIENCE};
use crate::change_files::{self, ChangeFile};
use crate::create::{BackupOptions, create};
use crate::manifest::Manifest;
use crate::nodes::Target;
use crate::{BackupError, Repository};

/// The state between two steps. All of it can be read from the repository again.
pub struct Follower {
    /// The options of the backups that the follower creates. The selection is that of the repository's backups.
    options: BackupOptions,
    /// The time between two copies of changes while the follower creates a backup.
    interval: Duration,
    followed: Option<Followed>,
}

struct Followed {
    id: String,
    selection: BTreeSet<String>,
    /// The buckets that the backup has at its instant.
    buckets: BTreeSet<BucketId>,
    /// The next file of the backup's chain; `None` if the backup has no instant, or its chain can't go on.
    next: Option<ChangeFile>,
}

/// The histories that the followed chain lacks.
enum Unfollowed {
    /// A backup could have one of them at its instant.
    Ready,
    /// Those of these buckets, if any, which lag or have not begun.
    Waiting(BTreeSet<BucketId>),
}

impl Follower {
    pub fn new(options: BackupOptions, interval: Duration) -> Self {
        Self { options, interval, followed: None }
    }

    /// Stores all changes up to the present, and returns the newest instant that can now be restored, in milliseconds since
    /// 1970. Creates a backup if none has the cluster's histories, and goes on storing changes in the meantime. After an
    /// error, the next step begins at the repository's files.
    pub async fn step(&mut self, target: &Target<'_>, repository: &Repository) -> Result<u64, BackupError> {
        let histories = Histories { client: target.client, patience: PATIENCE };
        follow(&mut self.followed, histories, repository).await?;
        if let Some(followed) = &self.followed {
            self.options.selection.clone_from(&followed.selection);
        }
        if let Unfollowed::Waiting(waiting) = self.survey(histories).await? {
            let Some(Followed { buckets, next: Some(file), .. }) = &self.followed else {
                return Err(if waiting.is_empty() { BackupError::NothingToFollow } else { BackupError::NothingBegun });
            };
            // A history that lags gets a new backup once it has caught up.
            if buckets.iter().all(|bucket| file.has(*bucket) || waiting.contains(bucket)) {
                return Ok(file.closed_ms);
            }
        }
        repository.note("creating a backup, since none has the histories that the cluster has now");
        let manifest = self.create(target, histories, repository).await?;
        manifest.instant.map(|instant| instant.time_ms).ok_or(BackupError::NoInstant { backup: manifest.id })
    }

    /// Looks for histories of selected buckets that the followed chain lacks. In the nodes' metric, the age of such a
    /// history counts from its earliest time, unless a follower has stored a later instant.
    async fn survey(&self, histories: Histories<'_>) -> Result<Unfollowed, BackupError> {
        let (selection, next) = (&self.options.selection, self.followed.as_ref().and_then(|own| own.next.as_ref()));
        let mut lacking = histories.client.buckets().await?;
        lacking.retain(|own| {
            let is_selected = selection.is_empty() || selection.contains(&own.name);
            is_selected && own.has_history() && !own.is_deleted() && next.is_none_or(|file| !file.has(own.id))
        });
        let waiting = Unfollowed::Waiting(lacking.iter().map(|own| own.id).collect());
        if !lacking.is_empty() {
            let lagging = histories.lagging().await;
            lacking.retain(|own| !lagging.contains(&own.name));
        }
        if lacking.is_empty() {
            return Ok(waiting);
        }
        let closed = histories.close(&lacking, 0).await?;
        for (bucket, history) in lacking.iter().zip(&closed.histories) {
            if let Some(earliest_ms) = history.earliest_ms {
                histories.close(std::slice::from_ref(bucket), earliest_ms).await?;
            }
        }
        let has_begun = closed.histories.iter().any(|history| history.earliest_ms.is_some());
        Ok(if has_begun { Unfollowed::Ready } else { waiting })
    }

    /// A backup of large data takes hours, so the chain of the previous backup goes on beside it.
    async fn create(
        &mut self,
        target: &Target<'_>,
        histories: Histories<'_>,
        repository: &Repository,
    ) -> Result<Manifest, BackupError> {
        let Self { options, interval, followed } = self;
        let (running, mut ended) = oneshot::channel::<()>();
        let creation = async {
            let created = create(target, repository, options).await;
            drop(running);
            created
        };
        let following = async {
            while !failpoints::is_planted(PlantedBug::PauseTheFollower) && timeout(*interval, &mut ended).await.is_err()
            {
                if let Err(error) = follow(followed, histories, repository).await {
                    repository.note(&format!("warning: {error}; retrying"));
                }
            }
        };
        let (created, ()) = join(creation, following).await;
        Ok(created?.0)
    }
}

/// Extends the chain of the newest backup to the present. Leaves `None` after an error, or without a backup.
async fn follow(
    followed: &mut Option<Followed>,
    histories: Histories<'_>,
    repository: &Repository,
) -> Result<(), BackupError> {
    let known = followed.take();
    let Some(id) = repository.newest_finished().await? else {
        return Ok(());
    };
    let (mut newest, previous) = match known {
        Some(known) if known.id == id => (known, None),
        previous => (Followed::load(repository, &id).await?, previous),
    };
    newest.extend(histories, repository).await?;
    // The chain of the previous backup gets this step too, so that the ranges of the two overlap.
    if let Some(mut previous) = previous {
        previous.extend(histories, repository).await?;
    }
    *followed = Some(newest);
    Ok(())
}

impl Followed {
    async fn load(repository: &Repository, id: &str) -> Result<Self, BackupError> {
        let mut manifest = repository.finished(Some(id)).await?;
        let (id, selection) = (manifest.id.clone(), manifest.selection.clone());
        let links = change_files::links(repository, &id).await?;
        let (Some(instant), Some(last)) = (&mut manifest.instant, links.last()) else {
            return Ok(Self { id, selection, buckets: BTreeSet::new(), next: None });
        };
        let mut buckets = instant.buckets.clone();
        // A temporary history has ended with its backup.
        buckets.retain(|id| manifest.buckets.iter().any(|bucket| bucket.id == *id && bucket.has_history()));
        if buckets.is_empty() {
            return Ok(Self { id, selection, buckets, next: None });
        }
        instant.last_file.clone_from(&last.checksum);
        let next = match change_files::chain(repository, &manifest).await {
            Ok(_) => ChangeFile::after(repository, last).await,
            Err(error) => Err(error),
        };
        match next {
            Ok(next) => Ok(Self { id, selection, buckets, next: Some(next) }),
            Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => {
                repository.note(&format!("warning: {error}"));
                Ok(Self { id, selection, buckets, next: None })
            }
            Err(error) => Err(error),
        }
    }

    /// Closes the chain's histories, and copies their changes.
    ///
    /// The chain drops a history that has ended or lags, and goes on with the others. A restore has such a bucket at the time of
    /// the last file with its cursor, so a file ends after the last write of each deleted bucket.
    async fn extend(&mut self, histories: Histories<'_>, repository: &Repository) -> Result<(), BackupError> {
        let Some(file) = &self.next else {
            return Ok(());
        };
        let listed = histories.client.buckets().await?;
        let mut buckets = Vec::from_iter(listed.iter().filter(|own| file.has(own.id) && own.has_history()).cloned());
        let closed = histories.close_unless_lagging(repository, &mut buckets, file.closed_ms).await?;
        let (mut readable, mut ends_ms) = (BTreeSet::new(), BTreeMap::new());
        for (bucket, history) in buckets.iter().zip(&closed.histories) {
            // A truncation has given the name to another bucket. The next list has the deleted bucket, with its last writes.
            if listed.iter().any(|own| own.name == bucket.history_name() && own.id != history.id) {
                return Ok(());
            }
            if history.earliest_ms.is_some() {
                readable.insert((bucket.id, history.id));
            }
            if let Some(deletion) = &bucket.deletion {
                ends_ms.insert(bucket.id, histories.end_of_writes(bucket, deletion.time_ms, history.end).await?);
            }
        }
        while let Some(mut file) = self.next.take() {
            let copied_ms = file.closed_ms;
            file.cursors.retain(|(id, cursor)| {
                HistoryCursor::decode(cursor).is_ok_and(|cursor| readable.contains(&(*id, cursor.history)))
                    && ends_ms.get(id).is_none_or(|end_ms| *end_ms > copied_ms)
            });
            if file.cursors.is_empty() {
                break;
            }
            let time_ms =
                file.cursors.iter().filter_map(|(id, _)| ends_ms.get(id).copied()).fold(closed.time_ms, u64::min);
            let until = HistoryClosed { time_ms, ..closed.clone() };
            match histories.copy(repository, &self.id, &mut file, &buckets, &until).await {
                Ok(_) => self.next = Some(file),
                Err(BackupError::Request(error))
                    if matches!(error.refusal(), Some(RequestError::NotInHistory { .. })) =>
                {
                    // A history that has ended since the list was made is no gap: the retry drops it.
                    let current = histories.client.buckets().await?;
                    if !buckets.iter().all(|own| current.contains(own)) {
                        return Err(BackupError::Request(error));
                    }
                    repository.note(&format!("warning: the changes after the backup {} have a gap: {error}", self.id));
                }
                Err(error) => return Err(error),
            }
            if time_ms == closed.time_ms {
                break;
            }
        }
        Ok(())
    }
}
