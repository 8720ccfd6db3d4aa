//! A commit thread, which does group commit: each round is one write, plus one sync if any batch needs a sync.
//!
//! ```text
//!   take the queued batches ─► write ─► complete those without a sync ─► sync ─► complete the rest
//! ```
//!
//! While the commit thread waits for the disk, batches queue up for the next round. Under load many batches therefore
//! share a sync, while an idle store commits a batch at once. The commit thread calls each shard at most twice per
//! round.

pub mod inserts;
pub mod journal;
pub mod shared_sync;
pub mod writers;

use std::convert::Infallible;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::store::{Batch, CommitStats, CompletionSink, Delivery, Durability, StoreError, Submission, Unfinished};

use crate::health::{Health, THREAD_ENDED};
use journal::Journal;

/// The capacity of the commit queue; shards block when the queue is full. The capacity far exceeds the credits of all
/// shards together, so the queue never fills in practice.
pub(crate) const COMMIT_QUEUE_MAX: usize = 16 * 1024;

/// The limits of one group commit, which bound memory: a round is one log record and one buffer. In measurements,
/// rounds of more than a few hundred batches were no faster.
const ROUND_BATCHES_MAX: usize = 1024;
const ROUND_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A `SyncLater` batch is synced within this time, although no caller waits for the sync. A buffered bucket therefore
/// loses at most this period of writes in a power cut. Twenty syncs a second cost a fast disk nothing, and take a tenth
/// of the time of a disk with 5 ms syncs.
const SYNC_LATER_WITHIN: Duration = Duration::from_millis(50);

pub(crate) enum Command {
    Commit(Queued),
    /// Is dropped once all earlier batches of this thread are written, or the store has failed.
    Fence(SyncSender<Infallible>),
    /// Stops the commit thread. Batches queued after this command are lost.
    Close,
}

pub(crate) struct Queued {
    pub(crate) submission: Submission,
    pub(crate) sink: Arc<dyn CompletionSink>,
    /// The batch is written only once the other threads have dropped their fences, which are the senders.
    pub(crate) earlier: Option<Receiver<Infallible>>,
}

impl Queued {
    /// Completes a batch as failed when the commit thread has ended.
    pub(crate) fn fail(self, error: &StoreError) {
        let mut alone = Unfinished::default();
        let Submission { shard, ticket, durability, .. } = self.submission;
        alone.add(shard, self.sink, ticket, durability);
        deliver(alone.after_failure(error));
    }
}

pub(crate) struct Committing<J> {
    journal: J,
    health: Arc<Health>,
    commands: Receiver<Command>,
    unfinished: Unfinished,
    /// The fences behind the batches of the current round.
    fences: Vec<SyncSender<Infallible>>,
    /// Whether anything was written since the last sync. Data recovered when the store opens is durable.
    unsynced: bool,
    /// The deadline for syncing the `SyncLater` batches.
    sync_due: Option<Instant>,
    closing: bool,
    pub(crate) stats: Arc<Mutex<CommitStats>>,
}

enum Next {
    Round(Vec<Queued>),
    LateSyncIsDue,
    Nothing,
    End,
}

impl<J: Journal> Committing<J> {
    pub(crate) fn new(journal: J, health: Arc<Health>, commands: Receiver<Command>) -> Self {
        Self {
            journal,
            health,
            commands,
            unfinished: Unfinished::default(),
            fences: Vec::new(),
            unsynced: false,
            sync_due: None,
            closing: false,
            stats: Arc::default(),
        }
    }

    /// Commits until it gets `Close` or all senders are gone.
    pub(crate) fn run(mut self) {
        loop {
            match self.next() {
                Next::Round(round) => self.commit(round),
                Next::LateSyncIsDue => self.sync(),
                Next::Nothing => {}
                Next::End => break,
            }
        }
        // Sync before closing, so that a later power cut loses nothing.
        self.sync();
    }

    fn next(&mut self) -> Next {
        if self.closing {
            return Next::End;
        }
        match self.wait() {
            Ok(Command::Commit(first)) => Next::Round(self.gather(first)),
            // A steady stream of fences must not put off the sync.
            Ok(Command::Fence(_)) if !self.late_sync_is_due() => Next::Nothing,
            Ok(Command::Fence(_)) | Err(RecvTimeoutError::Timeout) => Next::LateSyncIsDue,
            Ok(Command::Close) | Err(RecvTimeoutError::Disconnected) => Next::End,
        }
    }

    fn wait(&self) -> Result<Command, RecvTimeoutError> {
        let Some(due) = self.sync_due else {
            let ended = RecvTimeoutError::Disconnected;
            return self.commands.recv().or(Err(ended));
        };
        let left = due.saturating_duration_since(Instant::now());
        self.commands.recv_timeout(left)
    }

    /// Collects `first` and further queued batches, up to the limits of one group commit.
    fn gather(&mut self, first: Queued) -> Vec<Queued> {
        let mut bytes = first.submission.batch.bytes();
        let mut round = vec![first];
        while round.len() < ROUND_BATCHES_MAX && bytes < ROUND_BYTES_MAX {
            match self.commands.try_recv() {
                Ok(Command::Commit(queued)) => {
                    bytes += queued.submission.batch.bytes();
                    round.push(queued);
                }
                Ok(Command::Fence(fence)) => self.fences.push(fence),
                Ok(Command::Close) => {
                    self.closing = true;
                    break;
                }
                Err(_) => break,
            }
        }
        round
    }

    fn commit(&mut self, round: Vec<Queued>) {
        for earlier in round.iter().filter_map(|queued| queued.earlier.as_ref()) {
            let Err(_all_written) = earlier.recv();
            // Even an empty batch waits until the writes of the other threads are synced.
            self.unsynced = true;
        }
        if failpoints::is_planted(PlantedBug::AcknowledgeBeforeWrite) {
            self.note(&round);
            deliver(self.unfinished.after_sync());
            let _ = self.write(&round);
            self.fences.clear();
            return;
        }
        let written = self.health.check().and_then(|()| self.write(&round));
        let needs_sync = self.note(&round);
        match written {
            Err(error) => self.fail(error),
            Ok(()) => {
                self.fences.clear();
                deliver(self.unfinished.after_write());
                if needs_sync || self.late_sync_is_due() {
                    self.sync();
                }
            }
        }
    }

    /// Writes a round to the log. An empty batch writes nothing: it only waits for earlier batches to be durable.
    fn write(&mut self, round: &[Queued]) -> Result<(), StoreError> {
        let batches = round.iter().map(|queued| &queued.submission.batch);
        if batches.clone().all(Batch::is_empty) {
            return Ok(());
        }
        self.unsynced = true;
        self.stats().count_commit(batches.clone().map(Batch::len).sum::<usize>() as u64);
        self.journal.write(batches)
    }

    /// Adds a round's batches to `unfinished`, and sets the `SyncLater` deadline. Returns whether any needs a sync now.
    fn note(&mut self, round: &[Queued]) -> bool {
        let mut needs_sync = false;
        for Queued { submission, sink, .. } in round {
            let Submission { shard, ticket, .. } = *submission;
            let durability = submission.durability;
            self.unfinished.add(shard, Arc::clone(sink), ticket, durability);
            match durability {
                Durability::Buffered => {}
                Durability::SyncLater => {
                    let latest = || Instant::now() + SYNC_LATER_WITHIN;
                    self.sync_due.get_or_insert_with(latest);
                }
                Durability::Synced => needs_sync = true,
            }
        }
        needs_sync
    }

    fn stats(&self) -> MutexGuard<'_, CommitStats> {
        self.stats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn late_sync_is_due(&self) -> bool {
        self.sync_due.is_some_and(|due| due <= Instant::now())
    }

    fn sync(&mut self) {
        let synced = if !self.unsynced || failpoints::is_planted(PlantedBug::SkipTheSync) {
            Ok(())
        } else {
            let began = Instant::now();
            let synced = self.journal.sync();
            self.stats().count_sync(began.elapsed());
            synced
        };
        match synced {
            Err(error) => self.fail(error),
            Ok(()) => {
                self.sync_due = None;
                self.unsynced = false;
                deliver(self.unfinished.after_sync());
            }
        }
    }

    /// Fails the store without a retry: after a failed sync the kernel may have dropped the unwritten pages, so a
    /// successful second sync would not prove that the data is on disk.
    fn fail(&mut self, error: StoreError) {
        if self.health.check().is_ok() {
            tracing::error!(%error, "store failed: restart the node to reopen it");
        }
        let cause = self.health.end(error);
        self.fences.clear();
        self.sync_due = None;
        self.unsynced = false;
        deliver(self.unfinished.after_failure(&cause));
    }
}

/// After a panic the store fails before the fences are dropped, whose batches may not be written.
impl<J> Drop for Committing<J> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.health.abandon(THREAD_ENDED);
        }
    }
}

fn deliver(deliveries: Vec<Delivery>) {
    deliveries.into_iter().for_each(Delivery::deliver);
}

#[cfg(test)]
mod tests;
