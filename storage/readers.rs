//! The readers: threads that wait for the disk, so that no shard blocks.
//!
//! By Little's law, a disk with a higher latency needs more concurrent reads for the same rate. So a slow read adds
//! readers if loads are waiting, and an added reader ends once it has no more slow reads.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{io, mem};

use bytes::Bytes;
use cartwheel::config::StoreThreads;
use cartwheel::limits::LOADS_MAX;
use cartwheel::store::{CompletionSink, Delivery, Family, Range, RangeRead, ReadPriority, StoreError, Ticket};

use crate::engine::Engine;
use crate::health::{Health, THREAD_ENDED};
use crate::io_wait::{IoWait, runnable_time};

/// The readers that a slow disk adds. Each holds at most `DELIVERY_BYTES` and one more value.
const ADDED_READERS_MAX: usize = 62;

/// The most readers that one slow read adds, so the readers can triple in the time of a read.
const READERS_PER_SLOW_READ: usize = 2;

/// How long an added reader outlives its last slow read.
pub(crate) const READER_LINGER: Duration = Duration::from_secs(10);

/// The read queue holds the loads of all shards, or of this many, plus one range read. Shards block when it is full.
const QUEUED_SHARDS_MIN: usize = 32;

/// The number of values that one reader takes at a time. A larger number would leave the other readers idle.
pub(crate) const LOADS_TOGETHER: usize = 32;

/// A reader delivers values to the shard once it has read this many bytes, even if the request has more values.
const DELIVERY_BYTES: usize = 1024 * 1024;

/// The blocking reads of a store.
pub(crate) trait Disk: Send + Sync {
    fn read_value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    fn read_range(&self, range: &Range, priority: ReadPriority) -> Result<RangeRead, StoreError>;
}

impl Disk for Engine {
    fn read_value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get(family, key)
    }

    fn read_range(&self, range: &Range, priority: ReadPriority) -> Result<RangeRead, StoreError> {
        self.range(range, priority)
    }
}

pub(crate) struct Load {
    pub(crate) what: Wanted,
    pub(crate) sink: Arc<dyn CompletionSink>,
}

pub(crate) enum Wanted {
    Values(Family, Vec<(Ticket, Bytes)>),
    Range(Ticket, Range, ReadPriority),
}

impl Load {
    fn fail(self, error: &StoreError) {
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

/// The reader threads, and the queue that they share.
pub(crate) struct Readers {
    disk: Arc<dyn Disk>,
    health: Arc<Health>,
    linger: Duration,
    threads_max: usize,
    queue_max: usize,
    state: Mutex<State>,
    has_loads: Condvar,
    has_room: Condvar,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Load>,
    threads: Vec<JoinHandle<()>>,
    /// The number of readers that wait for a load.
    idle: usize,
    is_closed: bool,
}

impl Readers {
    /// Starts the permanent readers. An added reader ends after `linger` without a slow read.
    pub(crate) fn start(
        disk: Arc<dyn Disk>,
        health: Arc<Health>,
        threads: StoreThreads,
        linger: Duration,
    ) -> io::Result<Arc<Self>> {
        let (has_loads, has_room) = (Condvar::new(), Condvar::new());
        let threads_max = usize::from(threads.readers) + ADDED_READERS_MAX;
        let queue_max = usize::from(threads.shards).max(QUEUED_SHARDS_MIN) * LOADS_MAX + 1;
        let state = Mutex::default();
        let readers = Arc::new(Self { disk, health, linger, threads_max, queue_max, state, has_loads, has_room });
        for _ in 0..threads.readers {
            let thread = readers.spawn(None).inspect_err(|_| readers.refuse_loads())?;
            readers.state().threads.push(thread);
        }
        Ok(readers)
    }

    /// Queues a load, or fails it if the readers are closed. Blocks while the queue is full.
    pub(crate) fn push(&self, load: Load) {
        let mut state = self.state();
        while state.queue.len() >= self.queue_max && !state.is_closed {
            state = self.has_room.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        if state.is_closed {
            drop(state);
            return load.fail(&self.health.abandon(THREAD_ENDED));
        }
        state.queue.push_back(load);
        let has_idle_reader = state.idle > 0;
        drop(state);
        // A notification is a system call even if no thread waits.
        if has_idle_reader {
            self.has_loads.notify_one();
        }
    }

    /// Refuses further loads. Returns the threads, which end once the queue is empty.
    pub(crate) fn close(&self) -> Vec<JoinHandle<()>> {
        self.refuse_loads();
        mem::take(&mut self.state().threads)
    }

    fn refuse_loads(&self) {
        self.state().is_closed = true;
        self.has_loads.notify_all();
        self.has_room.notify_all();
    }

    /// Waits for the next load; `None` once `ends` has passed, or the readers are closed and the queue is empty.
    fn next(&self, ends: Option<Instant>) -> Option<Load> {
        let mut state = self.state();
        loop {
            let left = ends.map(|ends| ends.saturating_duration_since(Instant::now()));
            if left == Some(Duration::ZERO) && !state.is_closed {
                // This reader's time is up. It may have been woken for a load, so pass the wakeup on.
                self.has_loads.notify_one();
                return None;
            }
            if state.queue.len() == self.queue_max {
                self.has_room.notify_all();
            }
            if !state.queue.is_empty() || state.is_closed {
                return state.queue.pop_front();
            }
            state.idle += 1;
            state = match left {
                Some(left) => self.has_loads.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0,
                None => self.has_loads.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
            state.idle -= 1;
        }
    }

    /// Requeues the loads that a reader has left `unread` after a slow read, and adds readers if too few are idle.
    fn grow(self: &Arc<Self>, unread: Vec<Load>) {
        let mut state = self.state();
        for load in unread.into_iter().rev() {
            state.queue.push_front(load);
            self.has_loads.notify_one();
        }
        if state.is_closed {
            return;
        }
        state.threads.retain(|thread| !thread.is_finished());
        let waiting = state.queue.len().saturating_sub(state.idle);
        let room = self.threads_max.saturating_sub(state.threads.len());
        for _ in 0..waiting.min(room).min(READERS_PER_SLOW_READ) {
            match self.spawn(Some(Instant::now() + self.linger)) {
                Ok(thread) => state.threads.push(thread),
                // The present readers still serve the queue.
                Err(error) => tracing::debug!(%error, "the store can't add a reader thread"),
            }
        }
    }

    fn spawn(self: &Arc<Self>, ends: Option<Instant>) -> io::Result<JoinHandle<()>> {
        let readers = Arc::clone(self);
        let read = move || Reader { readers, io_wait: IoWait::default(), ends }.run();
        thread::Builder::new().name("reader".to_owned()).spawn(read)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Reader {
    readers: Arc<Readers>,
    io_wait: IoWait,
    /// When an added reader ends; `None` for a permanent reader.
    ends: Option<Instant>,
}

impl Reader {
    fn run(mut self) {
        while let Some(load) = self.readers.next(self.ends) {
            if let Err(error) = self.readers.health.check() {
                load.fail(&error);
                continue;
            }
            match load.what {
                Wanted::Values(family, keys) => self.read_values(&load.sink, family, keys),
                Wanted::Range(ticket, range, priority) => {
                    Delivery::of_range(load.sink, ticket, self.readers.disk.read_range(&range, priority)).deliver();
                }
            }
        }
    }

    /// Reads values and delivers them to their shard in one call, or in several calls if the values are large. After a
    /// slow read, the remaining values are read concurrently.
    fn read_values(&mut self, sink: &Arc<dyn CompletionSink>, family: Family, keys: Vec<(Ticket, Bytes)>) {
        let (mut loaded, mut bytes) = (Vec::with_capacity(keys.len()), 0);
        let mut keys = keys.into_iter();
        while let Some((ticket, key)) = keys.next() {
            let began = Instant::now();
            let value = self.readers.disk.read_value(family, &key);
            let len = value.as_ref().ok().and_then(Option::as_ref).map_or(0, Bytes::len);
            bytes += len;
            loaded.push((ticket, value));
            // A large value waits for the disk's bandwidth, so more readers would only take more memory.
            if len < DELIVERY_BYTES && self.io_wait.is_slow(began.elapsed(), runnable_time) {
                if self.ends.is_some() {
                    self.ends = Some(Instant::now() + self.readers.linger);
                }
                let alone = |key| Load { what: Wanted::Values(family, vec![key]), sink: Arc::clone(sink) };
                self.readers.grow(keys.map(alone).collect());
                break;
            }
            if bytes >= DELIVERY_BYTES {
                Delivery::of_loads(Arc::clone(sink), mem::take(&mut loaded)).deliver();
                bytes = 0;
            }
        }
        if !loaded.is_empty() {
            Delivery::of_loads(Arc::clone(sink), loaded).deliver();
        }
    }
}

/// After a reader's panic, loads fail instead of waiting for a thread that has ended.
impl Drop for Reader {
    fn drop(&mut self) {
        if thread::panicking() {
            self.readers.refuse_loads();
        }
    }
}

#[cfg(test)]
mod tests;
