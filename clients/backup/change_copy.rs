//! The copy of histories into change files (HISTORY.md, rules 21 and 22).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::limits::HISTORY_REQUEST_TIME;
use cartwheel::message::Message;
use cartwheel::message::client::{
    ChangeCause, ClosedHistory, HistoryClose, HistoryClosed, HistoryPage, HistoryRead, KeyChange, RequestError, Survey,
};
use cartwheel_client::{Client, Error};
use tokio::time::{Instant, sleep};

use crate::change_files::{ChangeFile, FILE_LEN, Redo, len_of};
use crate::manifest::{BackupInstant, Manifest};
use crate::{BackupError, Repository, clock_steps};

/// How long a request is retried, which outlasts the failover of a proposer and the resolution of its transactions.
pub const PATIENCE: Duration = Duration::from_secs(60);
const EXTRA_TIME_MAX: Duration = Duration::from_secs(30);

/// A node closes a few histories at a time.
const TIME_PER_HISTORY: Duration = Duration::from_millis(20);

/// The closings by which a backup looks for an instant that no merged change hides.
const CLOSINGS_MAX: usize = 5;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The requests for histories.
#[derive(Clone, Copy)]
pub struct Histories<'a> {
    pub client: &'a Client,
    /// How long each request is retried.
    pub patience: Duration,
}

/// Whether copied changes give each key's value at the closed time. Only a temporary history can hide it (rule 28).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    Exact,
    Hidden,
}

/// Whether the reader of a page has reached the end that the bucket's history had when it was closed. Fails if the history
/// now ends earlier.
pub fn has_reached(page: &HistoryPage, bucket: &Bucket, end: u64) -> Result<bool, Error> {
    let refused = |refusal| Error::Refused { refusal, attempts: Vec::new() };
    let segment = HistoryCursor::decode(&page.cursor).map_err(refused)?.segment;
    if page.is_caught_up && segment < end {
        let cause = format!("all owners of its segment {segment} have lost their data");
        return Err(refused(RequestError::NotInHistory { name: bucket.name.clone(), cause }));
    }
    Ok(segment >= end)
}

/// Closes the present in the history of one bucket, without retries beyond those of the client.
pub async fn close_history(client: &Client, bucket: &str) -> Result<HistoryClosed, Error> {
    client
        .ask_with_extra_time(&HistoryClose { buckets: vec![bucket.to_owned()], backed_up_ms: 0 }, HISTORY_REQUEST_TIME)
        .await
}

impl Histories<'_> {
    pub async fn ask<M: Message>(self, message: &M) -> Result<M::Reply, Error> {
        self.ask_within(message, Duration::ZERO).await
    }

    /// Gives the first attempt `extra` time, and each retry more, since a slow cluster may need it.
    pub async fn ask_within<M: Message>(self, message: &M, extra: Duration) -> Result<M::Reply, Error> {
        let began = Instant::now();
        loop {
            match self.client.ask_with_extra_time(message, EXTRA_TIME_MAX.min(extra + began.elapsed()).max(extra)).await
            {
                Err(error) if error.is_transient() && began.elapsed() < self.patience => sleep(RETRY_PAUSE).await,
                reply => return reply,
            }
        }
    }

    pub async fn close(self, buckets: &[Bucket], backed_up_ms: u64) -> Result<HistoryClosed, Error> {
        let extra = HISTORY_REQUEST_TIME + TIME_PER_HISTORY * buckets.len() as u32;
        let buckets = buckets.iter().map(|bucket| bucket.name.clone()).collect();
        self.ask_within(&HistoryClose { buckets, backed_up_ms }, extra).await
    }

    /// The names of the buckets whose histories lag, as far as the nodes tell.
    pub async fn lagging(self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for member in self.client.ask(&Survey {}).await.unwrap_or_default() {
            for history in member.status.map(|status| status.lagging_histories).unwrap_or_default() {
                names.insert(history.bucket);
            }
        }
        names
    }

    /// Closes the histories of `buckets`. If that fails, and works without those that lag, it removes these.
    pub async fn close_unless_lagging(
        self,
        repository: &Repository,
        buckets: &mut Vec<Bucket>,
        backed_up_ms: u64,
    ) -> Result<HistoryClosed, Error> {
        let error = match self.close(buckets, backed_up_ms).await {
            Err(error) if error.is_transient() => error,
            closed => return closed,
        };
        let names = self.lagging().await;
        let (lagging, others): (Vec<_>, Vec<_>) = buckets.iter().cloned().partition(|own| names.contains(&own.name));
        if lagging.is_empty() || others.is_empty() {
            return Err(error);
        }
        let closed = self.close(&others, backed_up_ms).await?;
        for Bucket { name, .. } in lagging {
            repository.note(&format!(
                "warning: the history of {name} lags, so only the changes of the other buckets are copied: see `cartwheel health`"
            ));
        }
        *buckets = others;
        Ok(closed)
    }

    /// The time of a deleted bucket's last write, or `deleted_ms` if that is later. A deletion gets its time before the
    /// members vote on it, and they take writes until they hear of it. `end` is that of the closed history.
    pub async fn end_of_writes(self, bucket: &Bucket, deleted_ms: u64, end: u64) -> Result<u64, Error> {
        let mut read = HistoryRead { bucket: bucket.name.clone(), from_ms: deleted_ms, ..HistoryRead::default() };
        let mut end_ms = deleted_ms;
        loop {
            let page = match self.ask(&read).await {
                // The copy of the changes reports the gap.
                Err(error) if matches!(error.refusal(), Some(RequestError::NotInHistory { .. })) => return Ok(end_ms),
                page => page?,
            };
            for change in page.changes.iter().filter(|change| change.cause != ChangeCause::Expiry) {
                end_ms = end_ms.max(change.time_ms);
            }
            if has_reached(&page, bucket, end).unwrap_or(true) {
                return Ok(end_ms);
            }
            read.cursor = page.cursor;
        }
    }

    /// The first change file of a backup whose copy of these buckets begins now; `None` without a history that has begun.
    pub async fn begin(self, repository: &Repository, mut buckets: Vec<Bucket>) -> Option<ChangeFile> {
        if buckets.is_empty() {
            return None;
        }
        let closed = self.close_unless_lagging(repository, &mut buckets, 0).await;
        let closed = closed.inspect_err(|error| note_no_instant(repository, error)).ok()?;
        let mut cursors = Vec::new();
        for (bucket, ClosedHistory { id, earliest_ms, end }) in buckets.iter().zip(closed.histories) {
            if earliest_ms.is_none() {
                repository.note(&format!("warning: the history of {} has not begun yet", bucket.name));
                continue;
            }
            // The changes of the last segment may still be in outboxes, which a restore drops.
            cursors.push((bucket.id, HistoryCursor::at(id, end.saturating_sub(1)).encode()));
        }
        (!cursors.is_empty()).then(|| ChangeFile::first(cursors))
    }

    /// Copies the changes that were made during the copy of a backup, whose instant is the end of that copy. Returns `None`
    /// if the histories can't be read: a backup without an instant is better than none.
    pub async fn finish(
        self,
        repository: &Repository,
        manifest: &Manifest,
        mut file: ChangeFile,
    ) -> Result<Option<BackupInstant>, BackupError> {
        let mut buckets = Vec::from_iter(manifest.buckets.iter().filter(|bucket| file.has(bucket.id)).cloned());
        buckets.retain(Bucket::logs_changes);
        if buckets.is_empty() {
            return Ok(None);
        }
        for _ in 0..CLOSINGS_MAX {
            let closed = self.close_unless_lagging(repository, &mut buckets, 0).await;
            let ids = BTreeSet::from_iter(buckets.iter().map(|bucket| bucket.id));
            file.cursors.retain(|(id, _)| ids.contains(id));
            let copied = match closed {
                Ok(closed) => self.copy(repository, &manifest.id, &mut file, &buckets, &closed).await,
                Err(error) => Err(error.into()),
            };
            match copied {
                Ok(Cut::Exact) => {
                    let (time_ms, last_file) = (file.closed_ms, file.previous().to_owned());
                    return Ok(Some(BackupInstant { time_ms, buckets: ids, last_file, ended: BTreeMap::new() }));
                }
                Ok(Cut::Hidden) => {}
                Err(BackupError::Request(error)) => {
                    note_no_instant(repository, &error);
                    return Ok(None);
                }
                Err(error) => return Err(error),
            }
        }
        repository
            .note("warning: the backup is not of one instant, since a key is written faster than it can be logged");
        Ok(None)
    }

    /// Writes `file` and its successors for the backup `id`, up to the closed time. `closed` is the reply for `buckets`,
    /// which include all of the file's. After an error, the file may have changes that were not written.
    pub async fn copy(
        self,
        repository: &Repository,
        id: &str,
        file: &mut ChangeFile,
        buckets: &[Bucket],
        closed: &HistoryClosed,
    ) -> Result<Cut, BackupError> {
        clock_steps::store(repository, &closed.clock_steps_ms).await?;
        let (mut len, mut cut) = (0, Cut::Exact);
        for (bucket, history) in buckets.iter().zip(&closed.histories) {
            let Some(position) = file.cursors.iter().position(|(id, _)| *id == bucket.id) else {
                continue;
            };
            let mut has_all = false;
            while !has_all {
                let cursor: Bytes = file.cursors[position].1.clone();
                let page =
                    self.ask(&HistoryRead { bucket: bucket.name.clone(), cursor, ..HistoryRead::default() }).await?;
                has_all = has_reached(&page, bucket, history.end)?;
                file.cursors[position].1 = page.cursor;
                // A later segment only merges changes that the closed ones have already.
                if page.changes.iter().any(|change| change.position.0 < history.end && change.hides(closed.time_ms)) {
                    cut = Cut::Hidden;
                }
                for KeyChange { key, time_ms, new, new_version, old_version, .. } in page.changes {
                    len += len_of(&key, new.as_ref());
                    let version = new_version.max(old_version);
                    file.changes.push(Redo { bucket: bucket.id, key, time_ms, value: new, version });
                }
                if len >= FILE_LEN {
                    file.write(repository, id).await?;
                    len = 0;
                }
            }
        }
        file.closed_ms = file.closed_ms.max(closed.time_ms);
        file.write(repository, id).await?;
        Ok(cut)
    }
}

fn note_no_instant(repository: &Repository, error: &Error) {
    repository.note(&format!("warning: the backup is not of one instant, since the histories can't be read: {error}"));
}
