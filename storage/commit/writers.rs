//! The commit threads of a store, and which of them writes a batch.
//!
//! Each shard has one writer, which keeps its batches in order. With several writers, the batches of all other
//! submitters go to a further one, which first waits until the others have written what was submitted before.

use std::io;
use std::sync::mpsc::{SendError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use cartwheel::config::StoreThreads;
use cartwheel::store::{CommitStats, CompletionSink, Submission};

use super::journal::Journal;
use super::{COMMIT_QUEUE_MAX, Command, Committing, Queued};
use crate::health::{Health, THREAD_ENDED};

pub(crate) struct Writers {
    shards: u16,
    of_shards: Vec<SyncSender<Command>>,
    of_others: Option<SyncSender<Command>>,
    health: Arc<Health>,
    stats: Arc<Mutex<CommitStats>>,
}

impl Writers {
    /// Starts the threads, which end once the writers are closed or dropped.
    pub(crate) fn start<J: Journal + Clone + Send + 'static>(
        journal: &J,
        health: &Arc<Health>,
        StoreThreads { shards, writers, .. }: StoreThreads,
    ) -> io::Result<(Self, Vec<JoinHandle<()>>)> {
        let (stats, mut queues, mut threads) = (Arc::default(), Vec::new(), Vec::new());
        for _ in 0..writers + u16::from(writers > 1) {
            let (commands, taken) = sync_channel(COMMIT_QUEUE_MAX);
            let mut committing = Committing::new(journal.clone(), Arc::clone(health), taken);
            committing.stats = Arc::clone(&stats);
            threads.push(thread::Builder::new().name("commit".to_owned()).spawn(|| committing.run())?);
            queues.push(commands);
        }
        let of_others = if writers > 1 { queues.pop() } else { None };
        Ok((Self { shards, of_shards: queues, of_others, health: Arc::clone(health), stats }, threads))
    }

    pub(crate) fn submit(&self, submission: Submission, sink: Arc<dyn CompletionSink>) {
        let shard = submission.shard.0;
        let (queue, earlier) = match &self.of_others {
            Some(queue) if shard >= self.shards => {
                let (fence, earlier) = sync_channel(0);
                for queue in &self.of_shards {
                    self.send(queue, Command::Fence(fence.clone()));
                }
                (queue, Some(earlier))
            }
            _ => (&self.of_shards[usize::from(shard) % self.of_shards.len()], None),
        };
        self.send(queue, Command::Commit(Queued { submission, sink, earlier }));
    }

    /// Lets each writer commit its queued batches, sync, and end.
    pub(crate) fn close(&self) {
        // The others come first, or their batch could follow one that a closed writer has dropped.
        for queue in self.of_others.iter().chain(&self.of_shards) {
            // An error means that the thread has already ended.
            let _ = queue.send(Command::Close);
        }
    }

    /// The commits of all writers. A sync that writers share counts once for each.
    pub(crate) fn stats(&self) -> CommitStats {
        *self.stats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn send(&self, queue: &SyncSender<Command>, command: Command) {
        if let Err(SendError(command)) = queue.send(command) {
            let error = self.health.abandon(THREAD_ENDED);
            if let Command::Commit(queued) = command {
                queued.fail(&error);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::Receiver;
    use std::time::Duration;

    use bytes::Bytes;
    use cartwheel::node::ShardId;
    use cartwheel::store::{Batch, Completion, Durability, Family, StoreError, Ticket};

    use super::*;

    /// A log in which the write of shard 0 waits for a signal.
    #[derive(Clone)]
    struct Log {
        events: SyncSender<String>,
        release: Arc<Mutex<Receiver<()>>>,
    }

    impl Journal for Log {
        fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError> {
            for entry in batches.flat_map(Batch::entries) {
                if entry.key == "0" {
                    self.release.lock().unwrap().recv().unwrap();
                }
                self.events.send(format!("write {}", entry.key.escape_ascii())).unwrap();
            }
            Ok(())
        }

        fn sync(&self) -> Result<(), StoreError> {
            Ok(())
        }
    }

    struct Unheard;

    impl CompletionSink for Unheard {
        fn complete(&self, _: Vec<Completion>) {}
    }

    #[test]
    fn a_shard_overtakes_another_writer_and_the_ring_actor_does_not() {
        let ((events, happened), (release, released)) = (sync_channel(9), sync_channel(1));
        let log = Log { events, release: Arc::new(Mutex::new(released)) };
        let threads = StoreThreads { shards: 4, writers: 2, ..StoreThreads::FEWEST };
        let (writers, _threads) = Writers::start(&log, &Arc::default(), threads).unwrap();
        for shard in [0, u16::MAX, 1] {
            let mut batch = Batch::new();
            batch.put(Family::Meta, shard.to_string().into(), Bytes::new());
            let submission =
                Submission { shard: ShardId(shard), ticket: Ticket(1), batch, durability: Durability::Synced };
            writers.submit(submission, Arc::new(Unheard));
        }
        assert_eq!(happened.recv().unwrap(), "write 1");
        assert!(happened.recv_timeout(Duration::from_millis(50)).is_err());
        release.send(()).unwrap();
        assert_eq!([(); 2].map(|()| happened.recv().unwrap()), ["write 0", "write 65535"]);
    }
}
