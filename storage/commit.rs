//! The commit thread: group commit with one write per round, and one sync if a batch needs it.
//!
//! ```text
//!   take the queued batches ─► write ─► complete those without a sync ─► sync ─► complete the rest
//! ```
//!
//! While it waits for the disk, the next round accumulates: under load many batches share a sync, and an
//! idle store replies at once, since no batch waits for others. A shard gets at most two calls per
//! round.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::store::{
    Batch, CompletionSink, Delivery, Durability, StoreError, Submission, Unfinished,
};

use crate::health::Health;
use crate::journal::Journal;

/// The capacity of the commit queue, beyond which shards block: far more than the credits of all shards
/// together, so that it is never reached in practice.
pub(crate) const COMMIT_QUEUE_MAX: usize = 16 * 1024;

/// One round is one record of the log and one buffer in memory, so both limits bound memory; measured,
/// batches beyond a few hundred gain nothing.
const ROUND_BATCHES_MAX: usize = 1024;
const ROUND_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A `SyncLater` batch is synced within this time, although no caller waits for it: the most that a buffered bucket
/// loses in a power cut. Twenty syncs a second cost a fast disk nothing, and a disk with 5 ms syncs a tenth of its
/// time.
const SYNC_LATER_WITHIN: Duration = Duration::from_millis(50);

pub(crate) enum Command {
    Commit(Queued),
    /// The last command: batches queued after it are lost.
    Close,
}

/// A batch, and the sink of its shard at submission.
pub(crate) struct Queued {
    pub(crate) submission: Submission,
    pub(crate) sink: Arc<dyn CompletionSink>,
}

impl Queued {
    /// Completes a batch as failed when the commit thread has ended.
    pub(crate) fn fail(self, error: &StoreError) {
        let mut alone = Unfinished::default();
        let Submission {
            shard,
            ticket,
            durability,
            ..
        } = self.submission;
        alone.add(shard, self.sink, ticket, durability);
        deliver(alone.after_failure(error));
    }
}

/// The state of the commit thread.
pub(crate) struct Committing<J> {
    journal: J,
    health: Arc<Health>,
    commands: Receiver<Command>,
    unfinished: Unfinished,
    /// Whether anything was written since the last sync. Data recovered when the store opens is durable.
    unsynced: bool,
    /// The deadline for syncing the `SyncLater` batches.
    sync_due: Option<Instant>,
    closing: bool,
}

enum Next {
    Round(Vec<Queued>),
    LateSyncIsDue,
    End,
}

impl<J: Journal> Committing<J> {
    pub(crate) fn new(journal: J, health: Arc<Health>, commands: Receiver<Command>) -> Self {
        Self {
            journal,
            health,
            commands,
            unfinished: Unfinished::default(),
            unsynced: false,
            sync_due: None,
            closing: false,
        }
    }

    /// Commits until it gets `Close` or all senders are gone.
    pub(crate) fn run(mut self) {
        loop {
            match self.next() {
                Next::Round(round) => self.commit(round),
                Next::LateSyncIsDue => self.sync(),
                Next::End => break,
            }
        }
        // After a close, a power cut loses nothing.
        self.sync();
    }

    fn next(&mut self) -> Next {
        if self.closing {
            return Next::End;
        }
        match self.wait() {
            Ok(Command::Commit(first)) => Next::Round(self.gather(first)),
            Err(RecvTimeoutError::Timeout) => Next::LateSyncIsDue,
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

    /// Takes the batches queued after the first, up to the limits of a round.
    fn gather(&mut self, first: Queued) -> Vec<Queued> {
        let mut bytes = first.submission.batch.bytes();
        let mut round = vec![first];
        while round.len() < ROUND_BATCHES_MAX && bytes < ROUND_BYTES_MAX {
            match self.commands.try_recv() {
                Ok(Command::Commit(queued)) => {
                    bytes += queued.submission.batch.bytes();
                    round.push(queued);
                }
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
        if failpoints::is_planted(PlantedBug::AcknowledgeBeforeWrite) {
            self.note(&round);
            deliver(self.unfinished.after_sync());
            let _ = self.write(&round);
            return;
        }
        let written = self.health.check().and_then(|()| self.write(&round));
        let needs_sync = self.note(&round);
        match written {
            Err(error) => self.fail(error),
            Ok(()) => {
                deliver(self.unfinished.after_write());
                if needs_sync || self.late_sync_is_due() {
                    self.sync();
                }
            }
        }
    }

    /// An empty batch only waits until earlier batches are durable, as for a record that a replica already has.
    fn write(&mut self, round: &[Queued]) -> Result<(), StoreError> {
        let batches = round.iter().map(|queued| &queued.submission.batch);
        if batches.clone().all(Batch::is_empty) {
            return Ok(());
        }
        self.unsynced = true;
        self.journal.write(batches)
    }

    /// Records the batches of a round. Returns whether any of them needs a sync.
    fn note(&mut self, round: &[Queued]) -> bool {
        let mut needs_sync = false;
        for Queued { submission, sink } in round {
            let Submission { shard, ticket, .. } = *submission;
            let durability = submission.durability;
            self.unfinished
                .add(shard, Arc::clone(sink), ticket, durability);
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

    fn late_sync_is_due(&self) -> bool {
        self.sync_due.is_some_and(|due| due <= Instant::now())
    }

    fn sync(&mut self) {
        let synced = if !self.unsynced || failpoints::is_planted(PlantedBug::SkipTheSync) {
            Ok(())
        } else {
            self.journal.sync()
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

    /// Never retries: after a failed sync the kernel may have dropped the unwritten pages, and a second
    /// sync that succeeds proves nothing.
    fn fail(&mut self, error: StoreError) {
        if self.health.check().is_ok() {
            tracing::error!(%error, "store failed: restart the node to reopen it");
        }
        let cause = self.health.end(error);
        self.sync_due = None;
        self.unsynced = false;
        deliver(self.unfinished.after_failure(&cause));
    }
}

fn deliver(deliveries: Vec<Delivery>) {
    deliveries.into_iter().for_each(Delivery::deliver);
}

#[cfg(test)]
mod tests;
