//! Keeps batch completions in submission order. All store implementations use this module.
//!
//! ```text
//!   add ──► [ buffered, buffered, synced, buffered, … ]      one queue per shard and sink
//!            └─ after_write ────┘└─ after_sync ───────┘
//! ```
//!
//! A batch that waits for a sync delays later batches: a shard's batches complete in submission order, whatever their
//! durability. Shards don't delay each other.

use std::collections::VecDeque;
use std::ptr;
use std::sync::Arc;

use super::{Completion, CompletionSink, Durability, RangeRead, StoreError, Ticket};
use crate::node::ShardId;

/// The batches that are queued or written, but not yet completed.
#[derive(Default)]
pub struct Unfinished {
    queues: Vec<Queue>,
}

struct Queue {
    shard: ShardId,
    sink: Arc<dyn CompletionSink>,
    waiting: VecDeque<(Ticket, Durability)>,
}

/// Completions for one sink; call [`Delivery::deliver`] when no lock is held.
#[must_use = "a shard waits for its completions"]
pub struct Delivery {
    sink: Arc<dyn CompletionSink>,
    completions: Vec<Completion>,
}

pub type Loaded = (Ticket, Result<Option<bytes::Bytes>, StoreError>);

impl Unfinished {
    /// Adds a batch. Batches must be added in submission order.
    pub fn add(&mut self, shard: ShardId, sink: Arc<dyn CompletionSink>, ticket: Ticket, durability: Durability) {
        let entry = (ticket, durability);
        let queue = self.queues.iter_mut().find(|queue| queue.is(shard, &sink));
        match queue {
            Some(queue) => queue.waiting.push_back(entry),
            None => self.queues.push(Queue::new(shard, sink, entry)),
        }
    }

    /// Call once all added batches are written. Returns the completions that need no sync.
    pub fn after_write(&mut self) -> Vec<Delivery> {
        self.take(Queue::up_to_the_first_synced, committed)
    }

    /// Call once all added batches are written and synced. Returns all completions.
    pub fn after_sync(&mut self) -> Vec<Delivery> {
        self.take(Queue::all, committed)
    }

    /// Call when the store has failed. Returns a failure for every unfinished batch.
    pub fn after_failure(&mut self, error: &StoreError) -> Vec<Delivery> {
        let failed = |ticket| Completion::Failed { ticket, error: error.clone() };
        self.take(Queue::all, failed)
    }

    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Completes the first `how_many` batches of each queue, and drops the queues that become empty.
    fn take(&mut self, how_many: impl Fn(&Queue) -> usize, completion: impl Fn(Ticket) -> Completion) -> Vec<Delivery> {
        let taken = self.queues.iter_mut().filter_map(|queue| {
            let count = how_many(queue);
            let tickets = queue.waiting.drain(..count).map(|(ticket, _)| ticket);
            let completions = tickets.map(&completion).collect::<Vec<_>>();
            let sink = Arc::clone(&queue.sink);
            (count > 0).then_some(Delivery { sink, completions })
        });
        let deliveries = taken.collect();
        self.queues.retain(|queue| !queue.waiting.is_empty());
        deliveries
    }
}

impl Queue {
    fn new(shard: ShardId, sink: Arc<dyn CompletionSink>, first: (Ticket, Durability)) -> Self {
        let waiting = VecDeque::from([first]);
        Self { shard, sink, waiting }
    }

    /// A shard that was attached again has a queue for each sink.
    fn is(&self, shard: ShardId, sink: &Arc<dyn CompletionSink>) -> bool {
        self.shard == shard && ptr::addr_eq(Arc::as_ptr(&self.sink), Arc::as_ptr(sink))
    }

    /// The number of batches before the first one that needs a sync.
    fn up_to_the_first_synced(&self) -> usize {
        let needs_sync = |(_, durability): &(Ticket, Durability)| *durability == Durability::Synced;
        let first = self.waiting.iter().position(needs_sync);
        first.unwrap_or(self.waiting.len())
    }

    fn all(&self) -> usize {
        self.waiting.len()
    }
}

impl Delivery {
    pub fn of_load(
        sink: Arc<dyn CompletionSink>,
        ticket: Ticket,
        value: Result<Option<bytes::Bytes>, StoreError>,
    ) -> Self {
        Self::of_loads(sink, vec![(ticket, value)])
    }

    pub fn of_loads(sink: Arc<dyn CompletionSink>, loads: Vec<Loaded>) -> Self {
        let completions = loads.into_iter().map(|(ticket, value)| Completion::Loaded { ticket, value }).collect();
        Self { sink, completions }
    }

    pub fn of_range(sink: Arc<dyn CompletionSink>, ticket: Ticket, read: Result<RangeRead, StoreError>) -> Self {
        let completions = vec![Completion::RangeLoaded { ticket, read }];
        Self { sink, completions }
    }

    pub fn deliver(self) {
        self.sink.complete(self.completions);
    }
}

fn committed(ticket: Ticket) -> Completion {
    Completion::Committed { ticket }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::store::StoreOperation;

    #[derive(Default)]
    struct Calls(Mutex<Vec<Vec<Completion>>>);

    impl CompletionSink for Calls {
        fn complete(&self, completions: Vec<Completion>) {
            self.0.lock().unwrap().push(completions);
        }
    }

    impl Calls {
        fn tickets(&self) -> Vec<Vec<u64>> {
            let ticket = |completion: &Completion| match completion {
                Completion::Committed { ticket } => ticket.0,
                other => panic!("{other:?}"),
            };
            let calls = self.0.lock().unwrap();
            let numbers = |call: &Vec<Completion>| call.iter().map(ticket).collect();
            calls.iter().map(numbers).collect()
        }
    }

    fn deliver(deliveries: Vec<Delivery>) {
        deliveries.into_iter().for_each(Delivery::deliver);
    }

    fn add(to: &mut Unfinished, shard: u16, sink: &Arc<Calls>, durabilities: &[Durability]) {
        for (number, durability) in (0..).zip(durabilities) {
            let sink = Arc::clone(sink) as Arc<dyn CompletionSink>;
            to.add(ShardId(shard), sink, Ticket(number), *durability);
        }
    }

    use Durability::{Buffered, SyncLater, Synced};

    #[test]
    fn a_buffered_batch_does_not_overtake_a_synced_one_of_its_shard() {
        let (mut unfinished, sink) = (Unfinished::default(), Arc::default());
        add(&mut unfinished, 0, &sink, &[Buffered, SyncLater, Synced, Buffered]);
        deliver(unfinished.after_write());
        assert_eq!(sink.tickets(), [vec![0, 1]]);
        deliver(unfinished.after_sync());
        assert_eq!(sink.tickets(), [vec![0, 1], vec![2, 3]]);
        assert!(unfinished.is_empty());
    }

    #[test]
    fn a_shard_is_not_held_back_by_another() {
        let mut unfinished = Unfinished::default();
        let (first, second) = (Arc::default(), Arc::default());
        add(&mut unfinished, 0, &first, &[Synced]);
        add(&mut unfinished, 1, &second, &[Buffered]);
        deliver(unfinished.after_write());
        assert_eq!(first.tickets(), Vec::<Vec<u64>>::new());
        assert_eq!(second.tickets(), [vec![0]]);
    }

    #[test]
    fn each_incarnation_of_a_shard_gets_its_own_completions() {
        let mut unfinished = Unfinished::default();
        let (earlier, later) = (Arc::default(), Arc::default());
        add(&mut unfinished, 0, &earlier, &[Synced, Synced]);
        add(&mut unfinished, 0, &later, &[Buffered]);
        deliver(unfinished.after_sync());
        assert_eq!(earlier.tickets(), [vec![0, 1]]);
        assert_eq!(later.tickets(), [vec![0]]);
    }

    #[test]
    fn a_failure_completes_every_waiting_batch() {
        let (mut unfinished, sink) = (Unfinished::default(), Arc::<Calls>::default());
        add(&mut unfinished, 0, &sink, &[Synced]);
        let operation = StoreOperation::Sync;
        let cause = "input/output error".to_owned();
        let error = StoreError { operation, cause };
        deliver(unfinished.after_failure(&error));
        let ticket = Ticket(0);
        let failed = vec![Completion::Failed { ticket, error }];
        assert_eq!(*sink.0.lock().unwrap(), [failed]);
    }
}
