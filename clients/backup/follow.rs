//! `backup follow`: extends the newest backup by the changes of its histories.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::cdc::HistoryCursor;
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
    /// The buckets that the backup has at its instant.
    buckets: BTreeSet<BucketId>,
    /// The next file of the backup's chain; `None` if the backup has no instant, or its chain can't go on.
    next: Option<ChangeFile>,
}

impl Follower {
    pub fn new(options: BackupOptions, interval: Duration) -> Self {
        Self { options, interval, followed: None }
    }

    /// Stores all changes up to the present, and returns the newest instant that can now be restored, in milliseconds since
    /// 1970. Creates a backup if none has the cluster's histories, and goes on storing changes in the meantime. After an
    /// error, the next step begins at the repository's files.
    pub async fn step(&mut self, target: &Target<'_>, repository: &Repository) -> Result<u64, BackupError> {
        let newest = repository.newest_finished().await?;
        let mut chains = Vec::from_iter(self.followed.take());
        let backed_up_ms = chains.iter().filter_map(|own| own.next.as_ref()).map(|file| file.closed_ms).max();
        if let Some(id) = newest.as_ref().filter(|id| chains.iter().all(|own| own.id != **id)) {
            let manifest = repository.finished(Some(id)).await?;
            self.options.selection.clone_from(&manifest.selection);
            // The chain of the previous backup gets this step too, so that the ranges of the two overlap.
            chains.push(Followed::load(repository, manifest).await?);
        } else if newest.is_none() {
            chains.clear();
        }
        let mut buckets = target.client.buckets().await?;
        let selection = &self.options.selection;
        buckets.retain(|own| match own.is_deleted() {
            true => chains.iter().any(|chain| chain.has(own)),
            false => own.has_history() && (selection.is_empty() || selection.contains(&own.name)),
        });
        let histories = Histories { client: target.client, patience: PATIENCE };
        let closed = histories.close(&buckets, backed_up_ms.unwrap_or(0)).await?;
        for chain in &mut chains {
            chain.extend(histories, repository, &buckets, &closed).await?;
        }
        let live = begun(&buckets, &closed, |bucket| !bucket.is_deleted());
        self.followed = chains.pop();
        if live.is_empty() {
            return Err(BackupError::NothingToFollow);
        }
        if self.followed.as_ref().is_some_and(|own| own.has_exactly(&live)) {
            return Ok(closed.time_ms);
        }
        repository.note("creating a backup, since none has the histories that the cluster has now");
        let manifest = self.create(target, repository).await?;
        manifest.instant.map(|instant| instant.time_ms).ok_or(BackupError::NoInstant { backup: manifest.id })
    }

    /// A backup of large data takes hours, so the chain of the previous backup goes on beside it.
    async fn create(&mut self, target: &Target<'_>, repository: &Repository) -> Result<Manifest, BackupError> {
        let Self { options, interval, followed } = self;
        let (running, mut ended) = oneshot::channel::<()>();
        let creation = async {
            let created = create(target, repository, options).await;
            drop(running);
            created
        };
        let following = async {
            let Some(id) = followed.as_ref().map(|own| own.id.clone()) else {
                return;
            };
            while !failpoints::is_planted(PlantedBug::PauseTheFollower) && timeout(*interval, &mut ended).await.is_err()
            {
                match Followed::catch_up(followed.take(), &id, target, repository).await {
                    Ok(chain) => *followed = Some(chain),
                    Err(error) => repository.note(&format!("warning: {error}; retrying")),
                }
            }
        };
        let (created, ()) = join(creation, following).await;
        Ok(created?.0)
    }
}

impl Followed {
    async fn load(repository: &Repository, mut manifest: Manifest) -> Result<Self, BackupError> {
        let (id, links) = (manifest.id.clone(), change_files::links(repository, &manifest.id).await?);
        let (Some(instant), Some(last)) = (&mut manifest.instant, links.last()) else {
            return Ok(Self { id, buckets: BTreeSet::new(), next: None });
        };
        let buckets = instant.buckets.clone();
        instant.last_file.clone_from(&last.checksum);
        let next = match change_files::chain(repository, &manifest).await {
            Ok(_) => ChangeFile::after(repository, last).await,
            Err(error) => Err(error),
        };
        match next {
            Ok(next) => Ok(Self { id, buckets, next: Some(next) }),
            Err(error @ (BackupError::Missing { .. } | BackupError::Damaged { .. })) => {
                repository.note(&format!("warning: {error}"));
                Ok(Self { id, buckets, next: None })
            }
            Err(error) => Err(error),
        }
    }

    fn has(&self, bucket: &Bucket) -> bool {
        self.next.as_ref().is_some_and(|file| file.has(bucket.id))
    }

    /// Whether the chain has these histories and no others, and has dropped none.
    fn has_exactly(&self, histories: &BTreeSet<(BucketId, Option<BucketId>)>) -> bool {
        let is_whole = |file: &ChangeFile| self.buckets.iter().all(|bucket| file.has(*bucket));
        self.next.as_ref().is_some_and(|file| is_whole(file) && histories_of(file) == *histories)
    }

    /// Extends the chain of the backup `id` to the present. Without `known`, reads its state from the repository.
    async fn catch_up(
        known: Option<Self>,
        id: &str,
        target: &Target<'_>,
        repository: &Repository,
    ) -> Result<Self, BackupError> {
        let mut chain = match known {
            Some(chain) => chain,
            None => Self::load(repository, repository.finished(Some(id)).await?).await?,
        };
        let Some(backed_up_ms) = chain.next.as_ref().map(|file| file.closed_ms) else {
            return Ok(chain);
        };
        let mut buckets = target.client.buckets().await?;
        buckets.retain(|own| chain.has(own) && (own.is_deleted() || own.has_history()));
        let histories = Histories { client: target.client, patience: PATIENCE };
        let closed = histories.close(&buckets, backed_up_ms).await?;
        chain.extend(histories, repository, &buckets, &closed).await?;
        Ok(chain)
    }

    /// Copies the changes up to the closed time. `closed` is the reply for `buckets`.
    ///
    /// The chain drops a history that has ended, and goes on with the others. A file ends at each deletion of a bucket, so
    /// the cursors of a file tell a restore which buckets it gets in an earlier state.
    async fn extend(
        &mut self,
        histories: Histories<'_>,
        repository: &Repository,
        buckets: &[Bucket],
        closed: &HistoryClosed,
    ) -> Result<(), BackupError> {
        let readable = begun(buckets, closed, |_| true);
        let deleted_ms = |id: BucketId| Some(buckets.iter().find(|own| own.id == id)?.deletion.as_ref()?.time_ms);
        while let Some(mut file) = self.next.take() {
            let copied_ms = file.closed_ms;
            file.cursors.retain(|(id, cursor)| {
                readable.contains(&(*id, history_of(cursor))) && deleted_ms(*id).is_none_or(|at| at > copied_ms)
            });
            if file.cursors.is_empty() {
                break;
            }
            let time_ms = file.cursors.iter().filter_map(|(id, _)| deleted_ms(*id)).fold(closed.time_ms, u64::min);
            let until = HistoryClosed { time_ms, ..closed.clone() };
            match histories.copy(repository, &self.id, &mut file, buckets, &until).await {
                Ok(()) => self.next = Some(file),
                Err(BackupError::Request(error))
                    if matches!(error.refusal(), Some(RequestError::NotInHistory { .. })) =>
                {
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
    file.cursors.iter().map(|(bucket, cursor)| (*bucket, history_of(cursor))).collect()
}

fn history_of(cursor: &[u8]) -> Option<BucketId> {
    HistoryCursor::decode(cursor).ok().map(|cursor| cursor.history)
}
