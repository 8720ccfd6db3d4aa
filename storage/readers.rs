//! The readers: a few threads that wait for the disk, so that no shard blocks.

use std::mem;
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use cartwheel::limits::LOADS_MAX;
use cartwheel::store::{CompletionSink, Delivery, Family, Range, ReadPriority, StoreError, Ticket};

use crate::engine::Engine;
use crate::health::Health;

/// The number of reader threads. With two threads, one slow read does not delay all other reads; more threads would not
/// help on two cores.
pub(crate) const READERS: usize = 2;

/// The read queue holds the loads of 32 shards plus one range read. Shards block when the queue is full.
pub(crate) const READ_QUEUE_MAX: usize = 32 * LOADS_MAX + 1;

/// The number of values that one reader takes at a time. A larger number would leave the other readers idle.
pub(crate) const LOADS_TOGETHER: usize = 32;

/// A reader delivers values to the shard once it has read this many bytes, even if the request has more values.
const DELIVERY_BYTES: usize = 1024 * 1024;

pub(crate) enum Request {
    Load(Load),
    Close,
}

/// A read, and the sink for its result.
pub(crate) struct Load {
    pub(crate) what: Wanted,
    pub(crate) sink: Arc<dyn CompletionSink>,
}

/// The values or the range to read.
pub(crate) enum Wanted {
    Values(Family, Vec<(Ticket, Bytes)>),
    Range(Ticket, Range, ReadPriority),
}

impl Load {
    fn read(self, usable: Result<(), StoreError>, engine: &Engine) {
        if let Err(error) = usable {
            return self.fail(&error);
        }
        match self.what {
            Wanted::Values(family, keys) => read_values(&self.sink, family, keys, engine),
            Wanted::Range(ticket, range, priority) => {
                Delivery::of_range(self.sink, ticket, engine.range(&range, priority)).deliver();
            }
        }
    }

    pub(crate) fn fail(self, error: &StoreError) {
        let delivery = match self.what {
            Wanted::Values(_, keys) => {
                let failed = keys.into_iter().map(|(ticket, _)| (ticket, Err(error.clone())));
                Delivery::of_loads(self.sink, failed.collect())
            }
            Wanted::Range(ticket, ..) => Delivery::of_range(self.sink, ticket, Err(error.clone())),
        };
        delivery.deliver();
    }
}

/// Reads values and delivers them to their shard in one call, or in several calls if the values are large.
fn read_values(sink: &Arc<dyn CompletionSink>, family: Family, keys: Vec<(Ticket, Bytes)>, engine: &Engine) {
    let (mut loaded, mut bytes) = (Vec::with_capacity(keys.len()), 0);
    for (ticket, key) in keys {
        let value = engine.get(family, &key);
        let len = value.as_ref().ok().and_then(Option::as_ref).map(Bytes::len);
        bytes += len.unwrap_or_default();
        loaded.push((ticket, value));
        if bytes >= DELIVERY_BYTES {
            Delivery::of_loads(Arc::clone(sink), mem::take(&mut loaded)).deliver();
            bytes = 0;
        }
    }
    if !loaded.is_empty() {
        Delivery::of_loads(Arc::clone(sink), loaded).deliver();
    }
}

/// One reader thread. All readers share one queue.
pub(crate) struct Reader {
    pub(crate) engine: Arc<Engine>,
    pub(crate) health: Arc<Health>,
    pub(crate) requests: Arc<Mutex<Receiver<Request>>>,
}

impl Reader {
    /// Reads until it gets `Close` or all senders are gone.
    pub(crate) fn run(self) {
        while let Some(load) = self.next() {
            load.read(self.health.check(), &self.engine);
        }
    }

    /// Takes the next read. One idle reader holds the queue's lock while it waits; the others wait for the lock.
    fn next(&self) -> Option<Load> {
        let requests = self.requests.lock();
        let requests = requests.unwrap_or_else(PoisonError::into_inner);
        match requests.recv() {
            Ok(Request::Load(load)) => Some(load),
            Ok(Request::Close) | Err(_) => None,
        }
    }
}
