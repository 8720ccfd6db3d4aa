//! The commit thread on a journal that records its operations, and fails on demand.

use std::sync::Mutex;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use Durability::{Buffered, SyncLater, Synced};
use bytes::Bytes;
use cartwheel::node::ShardId;
use cartwheel::store::{Completion, Family, StoreOperation, Ticket};

use super::*;

/// The events in order: `write 1 2`, `sync`, `shard 0: 1 2`, `shard 0: failed 3`.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<String>>>);

impl Events {
    fn note(&self, event: String) {
        self.0.lock().unwrap().push(event);
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

/// Fails at the given operation, counted from one over all writes and syncs. The next one would succeed:
/// a store that retried would miss its loss.
#[derive(Clone, Default)]
struct Noted {
    events: Events,
    fails_at: usize,
    done: Arc<Mutex<usize>>,
}

impl Noted {
    fn happen(&self, operation: StoreOperation, event: String) -> Result<(), StoreError> {
        self.events.note(event);
        let mut done = self.done.lock().unwrap();
        *done += 1;
        let cause = format!("failure {done}");
        if *done == self.fails_at { Err(StoreError { operation, cause }) } else { Ok(()) }
    }
}

impl Journal for Noted {
    fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError> {
        let keys = batches.flat_map(Batch::entries).map(|entry| {
            let key = String::from_utf8(entry.key.to_vec()).unwrap();
            format!(" {key}")
        });
        let event = format!("write{}", keys.collect::<String>());
        self.happen(StoreOperation::Write, event)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.happen(StoreOperation::Sync, "sync".to_owned())
    }
}

struct RecordingSink {
    shard: u16,
    events: Events,
}

impl CompletionSink for RecordingSink {
    fn complete(&self, completions: Vec<Completion>) {
        let words = completions.iter().map(|completion| match completion {
            Completion::Committed { ticket } => format!(" {}", ticket.0),
            Completion::Failed { ticket, error } => format!(" {} {error};", ticket.0),
            Completion::Loaded { .. } | Completion::RangeLoaded { .. } => " loaded".to_owned(),
        });
        let words = words.collect::<String>();
        self.events.note(format!("shard {}:{words}", self.shard));
    }
}

struct Bench {
    journal: Noted,
    commands: SyncSender<Command>,
    committing: Committing<Noted>,
}

impl Bench {
    fn new(fails_at: usize) -> Self {
        let journal = Noted { fails_at, ..Noted::default() };
        let (commands, taken) = sync_channel(2 * ROUND_BATCHES_MAX);
        let health = Arc::default();
        Self { committing: Committing::new(journal.clone(), health, taken), journal, commands }
    }

    /// Queues batches numbered from one, each of which writes its number.
    fn queue(&self, batches: &[(u16, Durability)]) {
        let sink = |shard| RecordingSink { shard, events: self.journal.events.clone() };
        let sinks = [0, 1].map(|shard| Arc::new(sink(shard)) as Arc<dyn CompletionSink>);
        for (number, (shard, durability)) in (1..).zip(batches) {
            let sink = Arc::clone(&sinks[usize::from(*shard)]);
            let submission = submission(number, *shard, *durability);
            let command = Command::Commit(Queued { submission, sink, earlier: None });
            self.commands.send(command).unwrap();
        }
    }

    /// Commits a round of one batch, which writes its number or nothing.
    fn commit(&mut self, number: u64, durability: Durability, writes: bool) {
        let mut submission = submission(number, 0, durability);
        if !writes {
            submission.batch = Batch::new();
        }
        let events = self.journal.events.clone();
        let sink = Arc::new(RecordingSink { shard: 0, events });
        self.committing.commit(vec![Queued { submission, sink, earlier: None }]);
    }

    /// The events of all queued batches when the store is closed behind them.
    fn closed(self) -> Vec<String> {
        self.commands.send(Command::Close).unwrap();
        self.committing.run();
        self.journal.events.all()
    }
}

fn submission(number: u64, shard: u16, durability: Durability) -> Submission {
    let mut batch = Batch::new();
    let key = Bytes::from(number.to_string());
    batch.put(Family::Objects, key, Bytes::new());
    Submission { shard: ShardId(shard), ticket: Ticket(number), batch, durability }
}

#[test]
fn all_queued_batches_share_one_write_and_one_sync() {
    let bench = Bench::new(0);
    bench.queue(&[(0, Synced), (1, Synced), (0, Synced)]);
    let expected = ["write 1 2 3", "sync", "shard 0: 1 3", "shard 1: 2"];
    assert_eq!(bench.closed(), expected);
}

#[test]
fn a_batch_without_sync_completes_before_the_sync() {
    let bench = Bench::new(0);
    bench.queue(&[(0, Buffered), (0, Synced), (0, Buffered), (1, SyncLater)]);
    let expected = ["write 1 2 3 4", "shard 0: 1", "shard 1: 4", "sync", "shard 0: 2 3"];
    assert_eq!(bench.closed(), expected);
}

#[test]
fn a_buffered_batch_is_synced_only_when_the_store_closes() {
    let bench = Bench::new(0);
    bench.queue(&[(0, Buffered)]);
    assert_eq!(bench.closed(), ["write 1", "shard 0: 1", "sync"]);
}

#[test]
fn a_store_that_wrote_nothing_closes_without_a_sync() {
    assert_eq!(Bench::new(0).closed(), Vec::<String>::new());
}

#[test]
fn an_empty_batch_causes_no_sync_behind_durable_ones() {
    let mut bench = Bench::new(0);
    bench.commit(1, Synced, true);
    bench.commit(2, Synced, false);
    assert_eq!(bench.closed(), ["write 1", "sync", "shard 0: 1", "shard 0: 2"]);
}

#[test]
fn an_empty_batch_waits_for_the_sync_of_earlier_ones() {
    let mut bench = Bench::new(0);
    bench.commit(1, Buffered, true);
    bench.commit(2, Synced, false);
    assert_eq!(bench.closed(), ["write 1", "shard 0: 1", "sync", "shard 0: 2"]);
}

#[test]
fn an_empty_batch_fails_after_a_failed_sync() {
    let mut bench = Bench::new(2);
    bench.commit(1, Synced, true);
    bench.commit(2, Synced, false);
    let last = bench.closed().pop().unwrap();
    assert_eq!(last, "shard 0: 2 the store failed to sync: failure 2;");
}

#[test]
fn a_failed_write_fails_its_round_and_all_later_ones() {
    let bench = Bench::new(1);
    bench.queue(&vec![(0, Buffered); ROUND_BATCHES_MAX + 1]);
    let events = bench.closed();
    let [write, first, second] = &events[..] else {
        panic!("unexpected operations after a failure: {events:?}");
    };
    assert!(write.starts_with("write 1 2 3"));
    assert!(first.ends_with(" 1024 the store failed to write: failure 1;"));
    assert_eq!(second, "shard 0: 1025 the store failed to write: failure 1;");
}

#[test]
fn a_failed_sync_is_never_retried() {
    let bench = Bench::new(2);
    bench.queue(&[(0, Buffered), (0, Synced), (1, SyncLater)]);
    let expected =
        ["write 1 2 3", "shard 0: 1", "shard 1: 3", "sync", "shard 0: 2 the store failed to sync: failure 2;"];
    assert_eq!(bench.closed(), expected);
}

#[test]
fn a_round_is_bounded_in_batches() {
    let bench = Bench::new(0);
    bench.queue(&vec![(0, Synced); ROUND_BATCHES_MAX + 1]);
    let events = bench.closed();
    let numbers = |event: &String| event.split(' ').count() - 1;
    assert_eq!(numbers(&events[0]), ROUND_BATCHES_MAX);
    assert_eq!(events[3], "write 1025");
}

#[test]
fn a_round_is_bounded_in_bytes() {
    let bench = Bench::new(0);
    let sink = Arc::new(RecordingSink { shard: 0, events: bench.journal.events.clone() });
    for number in 1..=3 {
        let mut submission = submission(number, 0, Synced);
        let value = Bytes::from(vec![0; ROUND_BYTES_MAX / 2]);
        submission.batch.put(Family::Hints, Bytes::from("large"), value);
        let sink = Arc::clone(&sink) as Arc<dyn CompletionSink>;
        let command = Command::Commit(Queued { submission, sink, earlier: None });
        bench.commands.send(command).unwrap();
    }
    let events = bench.closed();
    assert_eq!(events[0], "write 1 large 2 large");
    assert_eq!(events[3], "write 3 large");
}

/// The sync happens without any waiting batch, before the store is closed.
#[test]
fn a_sync_later_batch_is_synced_soon_without_a_waiting_batch() {
    let bench = Bench::new(0);
    bench.queue(&[(0, SyncLater)]);
    let (events, commands) = (bench.journal.events.clone(), bench.commands);
    let thread = thread::spawn(|| bench.committing.run());
    let deadline = Instant::now() + 200 * SYNC_LATER_WITHIN;
    while events.all().len() < 3 && Instant::now() < deadline {
        thread::yield_now();
    }
    assert_eq!(events.all(), ["write 1", "shard 0: 1", "sync"]);
    commands.send(Command::Close).unwrap();
    thread.join().unwrap();
    assert_eq!(events.all().len(), 3, "synced batches are not synced again");
}

#[test]
fn a_sync_later_batch_is_synced_with_the_next_synced_batch() {
    let bench = Bench::new(0);
    bench.queue(&[(0, SyncLater), (1, Synced)]);
    let expected = ["write 1 2", "shard 0: 1", "sync", "shard 1: 2"];
    assert_eq!(bench.closed(), expected);
}
