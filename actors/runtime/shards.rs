//! The threads of shards and extensions.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use actix_rt::{Arbiter, ArbiterHandle};
use cartwheel::node::ShardId;

/// Runs work on the thread of a shard or extension. Tasks that the work spawns stay on that thread.
pub trait Shards: Send + Sync {
    /// Runs work on a shard's thread. The first call for a shard starts the thread.
    fn run(&self, shard: ShardId, work: Box<dyn FnOnce() + Send>);

    /// Runs work on an extension's thread, which the first call starts. Each extension has its own thread, so that a
    /// blocking extension delays no shard and no other extension.
    fn run_extension(&self, extension: &'static str, work: Box<dyn FnOnce() + Send>);

    /// Runs work on one of the HTTP server's threads, which the first call starts. Probes get a reply from these threads
    /// while a shard is blocked.
    fn run_http(&self, thread: u16, work: Box<dyn FnOnce() + Send>);

    /// Runs work on one of the threads of the drainers and the indexer, which the first call starts.
    fn run_job(&self, thread: u16, work: Box<dyn FnOnce() + Send>);

    /// Stops the threads of all shards and extensions, without waiting for the threads to exit.
    fn stop(&self);
}

/// One thread with an event loop per shard and per extension.
#[derive(Debug, Default)]
pub struct ArbiterShards {
    shards: Mutex<Arbiters<ShardId>>,
    extensions: Mutex<Arbiters<&'static str>>,
    http: Mutex<Arbiters<u16>>,
    jobs: Mutex<Arbiters<u16>>,
}

/// The running threads. Stopping does not join the threads, because a blocked thread would never exit.
#[derive(Debug)]
struct Arbiters<K> {
    running: BTreeMap<K, ArbiterHandle>,
    stopped: bool,
}

impl<K> Default for Arbiters<K> {
    fn default() -> Self {
        Self { running: BTreeMap::new(), stopped: false }
    }
}

impl Shards for ArbiterShards {
    fn run(&self, shard: ShardId, work: Box<dyn FnOnce() + Send>) {
        run_on(&self.shards, shard, work);
    }

    fn run_extension(&self, extension: &'static str, work: Box<dyn FnOnce() + Send>) {
        run_on(&self.extensions, extension, work);
    }

    fn run_http(&self, thread: u16, work: Box<dyn FnOnce() + Send>) {
        run_on(&self.http, thread, work);
    }

    fn run_job(&self, thread: u16, work: Box<dyn FnOnce() + Send>) {
        run_on(&self.jobs, thread, work);
    }

    fn stop(&self) {
        stop_all(&self.http);
        stop_all(&self.jobs);
        stop_all(&self.extensions);
        stop_all(&self.shards);
    }
}

fn run_on<K: Ord>(arbiters: &Mutex<Arbiters<K>>, key: K, work: Box<dyn FnOnce() + Send>) {
    let mut arbiters = arbiters.lock().unwrap_or_else(PoisonError::into_inner);
    if arbiters.stopped {
        // The threads have stopped, so the work is dropped, like work that was still queued.
        return;
    }
    let arbiter = arbiters.running.entry(key).or_insert_with(|| Arbiter::new().handle());
    arbiter.spawn_fn(work);
}

fn stop_all<K: Ord>(arbiters: &Mutex<Arbiters<K>>) {
    let mut arbiters = arbiters.lock().unwrap_or_else(PoisonError::into_inner);
    arbiters.stopped = true;
    for arbiter in std::mem::take(&mut arbiters.running).into_values() {
        arbiter.stop();
    }
}

/// Runs every shard and extension on the caller's event loop: for simulations and tests.
#[derive(Debug, Default)]
pub struct LocalShards;

impl Shards for LocalShards {
    fn run(&self, _shard: ShardId, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn run_extension(&self, _extension: &'static str, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn run_http(&self, _thread: u16, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn run_job(&self, _thread: u16, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn stop(&self) {}
}
