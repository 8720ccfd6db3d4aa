//! The actor around a shard's replica.
//!
//! The actor sends batches to the committer and receives completions. A restart loses all unacknowledged writes. Once
//! the committer has written the queued batches, the restarted replica begins with a new origin, and notifies the
//! shard's coordinator.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use actix::{Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Supervised, WrapFuture};
use cartwheel::anti_entropy::gc::{ClockKey, Clocks, SliceClocks};
use cartwheel::anti_entropy::merkle::{Forest, LeafLoad};
use cartwheel::consensus::messages::register::AcceptorRequest;
use cartwheel::consensus::register::{PortRules, Promises};
use cartwheel::entropy::Entropy;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::feed::LogWriter;
use cartwheel::gossip::failure::BacklogAge;
use cartwheel::hints::HintQuota;
use cartwheel::key::shard_of;
use cartwheel::node::{NodeId, ShardId};
use cartwheel::replica::{Action, BulkStep, Command, Effect, LocalIndexes, Replica};
use cartwheel::ring::Ring;
use cartwheel::store::ReplicaError;
use cartwheel::store::{
    Batch, Completion, DiskPressure, DiskUsage, Durability, Family, Range, ReadPriority, Submission, Ticket,
};
use cartwheel::time::WallTime;
use cartwheel::version::ContextSecret;
use tokio::sync::mpsc;

use super::large_records::LargeRecordMap;
use super::replies::ReplicaReplies;
use crate::coordination::actor::{CoordinatorActor, RecordsLost, ReplicaRestarted};
use crate::failpoints::{Step, step};
use crate::frames::Outbox;
use crate::gossip::ClusterClock;
use crate::runtime::{Completions, NodeLog, Runtime, ShardDelays, SharedStats, Sink, Snapshot, StoreRebuild, post};
use crate::shard::ReplicaState;
use crate::shard::stats::ShardStats;

/// The advice to operators if the stored slice clocks are damaged, which would make every start of the node fail.
const WITHOUT_CLOCKS: &str = "If the other nodes are intact, start with an empty directory";

/// The sender of a command, which gets the reply.
#[derive(Clone, Debug)]
pub enum Requester {
    /// The coordinator of the replica's own shard.
    Coordinator,
    /// A coordinator of another node, over this connection.
    Peer(Arc<Outbox>),
    /// Anti-entropy, with the number of the command. The channel has a slot for each command in flight.
    AntiEntropy(mpsc::Sender<(usize, Result<(), ReplicaError>)>, usize),
}

#[derive(Clone)]
pub struct ReplicaParts {
    pub node: NodeId,
    pub shard: ShardId,
    pub shards: u16,
    pub secret: ContextSecret,
    /// The capacity of the record cache in bytes.
    pub cache_bytes: usize,
    /// The records from which a slice has a key log.
    pub key_log_records_min: u32,
    /// The rules that derive the entries of local indexes.
    pub table_rules: Option<Arc<dyn PortRules>>,
    /// The ring, for the epoch and phase that replies carry.
    pub ring: Snapshot<Ring>,
    /// The quota for further hints.
    pub hint_quota: Snapshot<HintQuota>,
    /// GC watermark per slice: tombstones at or below it can be purged.
    pub gc_watermark: Snapshot<SliceClocks>,
    /// Whether the store is rebuilding, and may lack acknowledged writes.
    pub rebuild: Arc<StoreRebuild>,
    pub stats: Arc<SharedStats<ShardStats>>,
    pub state: Arc<ReplicaState>,
    pub delays: Arc<ShardDelays>,
    pub large_records: Arc<LargeRecordMap>,
    pub runtime: Runtime,
    pub cluster_clock: ClusterClock,
    pub log: Arc<NodeLog>,
    pub coordinator: Addr<CoordinatorActor>,
    /// Called when the store has failed permanently.
    pub store_failed: Arc<dyn Fn(&str) + Send + Sync>,
}

/// Holds the records of one shard.
pub struct ReplicaActor {
    pub(super) parts: ReplicaParts,
    pub(super) machine: Replica<Requester>,
    entropy: Box<dyn Entropy + Send>,
    pub(super) effects: Vec<Effect<Requester>>,
    flushing: bool,
    /// Whether postponed reads of large records are scheduled to continue.
    resuming: bool,
    /// The startup state, until the Merkle trees are loaded. Commands wait during the startup.
    pub(super) startup: Option<ReplicaStartup>,
    /// The open peer connections that have sent commands. A restart loses replies, and so closes these connections.
    peers: Vec<Weak<Outbox>>,
    sync_age: BacklogAge,
    read_age: BacklogAge,
}

impl ReplicaActor {
    pub fn new(parts: ReplicaParts) -> Self {
        let mut entropy = parts.runtime.entropy.fork();
        let partition_bits = parts.ring.read().layout().partition_bits();
        let startup = ReplicaStartup {
            drained: None,
            loading: None,
            leaves: LeafLoad::new(partition_bits, parts.shard, parts.shards),
            waiting: Vec::new(),
        };
        Self {
            machine: machine(&parts, &mut *entropy),
            startup: Some(startup),
            parts,
            entropy,
            effects: Vec::new(),
            flushing: false,
            resuming: false,
            peers: Vec::new(),
            sync_age: BacklogAge::default(),
            read_age: BacklogAge::default(),
        }
    }

    fn attach(&self, context: &mut Context<Self>) {
        let sink = Sink(context.address());
        self.parts.runtime.store.attach(self.parts.shard, Arc::new(sink));
    }

    fn execute(&mut self, commands: Vec<Command<Requester>>) {
        commands.iter().for_each(|command| self.remember(&command.requester));
        if let Some(startup) = &mut self.startup {
            return startup.waiting.extend(commands);
        }
        self.update();
        self.machine.prefetch(&commands);
        for mut command in commands {
            step(Step::ReplicaCommands);
            debug_assert_eq!(shard_of(command.key.slice().partition, self.parts.shards), self.parts.shard);
            if let Action::Delivered(delivery) = &mut command.action
                && delivery.on_fallback
            {
                // This node may have become an owner of the key since the hint's delivery began.
                let placement = self.parts.ring.read().placement(command.key.slice());
                delivery.on_fallback = !placement.owners().contains(&self.parts.node);
            }
            if !self.admits_bulk(&command) {
                self.effects.push(command.refuse(ReplicaError::NotOwner));
                continue;
            }
            if let Action::Acceptor(..) | Action::Propose(..) = command.action {
                if let Some(refusal) =
                    command.refusal_by(&self.parts.ring.read(), self.parts.node, self.machine.promises())
                {
                    self.effects.push(refusal);
                    continue;
                }
                if let Action::Acceptor(_, AcceptorRequest::PromiseKey(_)) = command.action {
                    self.machine.key_promises().set_time(self.parts.runtime.clock.now());
                }
                if let Action::Acceptor(_, AcceptorRequest::Pull(..)) = command.action {
                    self.machine.update_time(self.parts.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN));
                }
            } else if command.is_read() && self.parts.rebuild.lacks(command.key.slice()) {
                self.effects.push(command.refuse(ReplicaError::Rebuilding));
                continue;
            }
            let store = &*self.parts.runtime.store;
            self.machine.execute(command, store, &mut *self.entropy, &mut self.effects);
        }
    }

    /// Only an owner ingests a table, and no owner drops a slice. The layout may have changed since the job's check.
    fn admits_bulk(&self, command: &Command<Requester>) -> bool {
        let Action::Bulk(_, step) = &command.action else {
            return true;
        };
        let is_owner = self.parts.ring.read().placement(command.key.slice()).owners().contains(&self.parts.node);
        match **step {
            BulkStep::Ingest(_) => {
                self.parts.rebuild.note_queued();
                is_owner
            }
            BulkStep::Drop(_) => !is_owner,
            BulkStep::Hold(..) | BulkStep::Release => true,
        }
    }

    /// Refreshes the time, the disk usage, the hint quota, the generation, the GC watermark and the feeds for a burst.
    fn update(&mut self) {
        let now = self.parts.runtime.clock.wall();
        let disk = self.parts.runtime.store.disk_usage();
        self.machine.update_disk(disk);
        self.machine.update_rebuild(self.parts.rebuild.is_rebuilding());
        self.machine.update_generation(self.parts.rebuild.generation());
        match DiskUsage::reaches(disk, DiskPressure::Low) {
            Some(_) => self.machine.update_hints(now, &Arc::default()),
            None => self.machine.update_hints(now, &self.parts.hint_quota.read()),
        }
        self.parts.gc_watermark.update(self.machine.gc_watermark_mut());
        let ring = self.parts.ring.read();
        self.machine.update_erasure(ring.erase_before());
        let indexes = self.machine.local_indexes();
        if !Arc::ptr_eq(&indexes.tables, ring.locally_indexed()) {
            *indexes =
                LocalIndexes { tables: Arc::clone(ring.locally_indexed()), rules: self.parts.table_rules.clone() };
        }
        let writer = self.machine.log_writer();
        if !Arc::ptr_eq(&writer.buckets, ring.feeds()) {
            writer.buckets = Arc::clone(ring.feeds());
        }
        if !writer.buckets.is_empty() {
            writer.time = self.parts.cluster_clock.feed_time();
        }
    }

    /// Handles a completion during the replica's startup.
    fn open(&mut self, completion: Completion) {
        let trees = self.startup.as_mut().and_then(|startup| startup.complete(completion));
        let Some(mut trees) = trees else {
            return self.load_leaves();
        };
        match self.clocks() {
            Ok((clocks, promises)) => {
                trees.log_keys_from(Some(self.parts.key_log_records_min));
                self.machine.open(trees, clocks);
                self.machine.open_promises(promises);
                self.machine.open_log(LogWriter::new(self.parts.log.clone(), self.parts.shard), &mut self.effects);
            }
            Err(error) => return (self.parts.store_failed)(&error),
        }
        if let Some(startup) = self.startup.take() {
            self.execute(startup.waiting);
        }
    }

    /// Reads the stored slice clocks and promises, a few hundred entries, once at the replica's start.
    fn clocks(&self) -> Result<(Clocks, Promises), String> {
        let (from, until) = ClockKey::RANGE;
        let store = &self.parts.runtime.store;
        let stored = store.scan(Family::Meta, from, until, usize::MAX);
        let stored = stored.map_err(|error| match error.is_damage() {
            true => format!("{error}. {WITHOUT_CLOCKS}"),
            false => error.to_string(),
        })?;
        let clocks = Clocks::new(self.parts.shard, self.parts.shards).load(&stored);
        let loaded = clocks.and_then(|clocks| Ok((clocks, Promises::load(&stored)?)));
        loaded.map_err(|error| format!("a stored clock is malformed: {error}"))
    }

    fn load_leaves(&mut self) {
        let Some(startup) = &mut self.startup else {
            return;
        };
        let ticket = self.machine.ticket();
        if let Some(range) = startup.next(ticket) {
            let store = &self.parts.runtime.store;
            store.load_range(self.parts.shard, ticket, range, ReadPriority::Foreground);
        }
    }

    fn remember(&mut self, requester: &Requester) {
        let Requester::Peer(outbox) = requester else {
            return;
        };
        let known = |known: &Weak<Outbox>| known.as_ptr() == Arc::as_ptr(outbox);
        if !self.peers.iter().any(known) {
            self.peers.retain(|peer| peer.strong_count() > 0);
            self.peers.push(Arc::downgrade(outbox));
        }
    }

    pub(super) fn flush_soon(&mut self, context: &mut Context<Self>) {
        if !self.flushing {
            self.flushing = true;
            // `Flush` is handled once the mailbox is empty, or after 256 messages, so a burst becomes one batch.
            context.notify(Flush);
        }
    }

    pub(super) fn flush(&mut self) {
        self.flushing = false;
        self.machine.flush(&mut self.effects);
        // Publish the origin before the batches: a peer that reads a lost record's replacement must see the new origin.
        self.report();
        while let Some((partition, buckets)) = self.machine.take_large_records() {
            self.parts.large_records.publish(partition, buckets);
        }
        let mut replies = ReplicaReplies::default();
        let (mut lost, mut loads) = (Vec::new(), Vec::new());
        for effect in self.effects.drain(..) {
            step(Step::ReplicaEffects);
            match effect {
                Effect::Submit(submission) => self.parts.runtime.store.submit(submission),
                Effect::Load { ticket, key } => loads.push((ticket, key.as_bytes().clone())),
                Effect::Lost(key) => lost.push(key),
                Effect::Reply { requester, operation, reply } => replies.push(requester, operation, reply),
            }
        }
        if !loads.is_empty() {
            let store = &self.parts.runtime.store;
            store.load_each(self.parts.shard, Family::Objects, loads);
        }
        step(Step::ReplicaEffects);
        // Report lost records before a reply can start a repair, so that writes in flight no longer count them.
        if !lost.is_empty() {
            post(&self.parts.coordinator, RecordsLost(lost));
        }
        let view = self.parts.ring.read().layout().view();
        replies.send(view, &self.parts.coordinator);
    }

    fn report(&mut self) {
        let now = self.parts.runtime.clock.now();
        self.parts.delays.sync.set_due(self.sync_age.waiting_since(self.machine.pending_batches(), now), now);
        self.parts.delays.read.set_due(self.read_age.waiting_since(self.machine.pending_loads(), now), now);
        let has_unwritten = self.machine.unwritten() > 0;
        self.parts.state.publish(self.machine.origin(), has_unwritten);
        self.parts.state.is_saturated.store(self.machine.is_saturated(), Relaxed);
        self.parts.state.completed_loads.store(self.machine.completed_loads(), Relaxed);
        if has_unwritten {
            self.parts.rebuild.note_queued();
        }
        self.parts.stats.lock().report_replica(&self.machine);
    }

    /// Schedules the postponed large reads after newly arrived commands. An actix notification would not do: it would
    /// be handled before the coordinator and the sessions, which share this thread, can run.
    fn resume_soon(&mut self, context: &mut Context<Self>) {
        if self.machine.has_postponed() && !self.resuming {
            self.resuming = true;
            let others = tokio::task::yield_now().into_actor(self);
            context.spawn(others.map(|(), actor, context| actor.resume(context)));
        }
    }

    fn resume(&mut self, context: &mut Context<Self>) {
        self.resuming = false;
        self.update();
        let store = &*self.parts.runtime.store;
        self.machine.resume(store, &mut *self.entropy, &mut self.effects);
        self.flush_soon(context);
    }
}

fn machine(parts: &ReplicaParts, entropy: &mut dyn Entropy) -> Replica<Requester> {
    let mut machine = Replica::new(parts.shard, parts.secret.clone(), parts.cache_bytes, entropy);
    *machine.key_promises() = cartwheel::replica::KeyPromises::starting_at(parts.runtime.clock.now());
    machine
}

impl Actor for ReplicaActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.attach(context);
        self.report();
        let drained = self.startup.as_ref().and_then(|startup| startup.drained);
        if let Some(ticket) = drained {
            // This barrier completes after all batches that the replica queued before its restart.
            self.parts.runtime.store.submit(Submission {
                shard: self.parts.shard,
                ticket,
                batch: Batch::new(),
                durability: Durability::Synced,
            });
        }
        self.load_leaves();
    }
}

impl Supervised for ReplicaActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        // The replies to peers are lost, so close the peers' links to fail their requests.
        let peers = std::mem::take(&mut self.peers);
        peers.iter().filter_map(Weak::upgrade).for_each(|outbox| outbox.close());
        let earlier = std::mem::replace(self, Self::new(self.parts.clone()));
        if failpoints::is_planted(PlantedBug::KeepQueueAfterRestart) {
            self.machine = earlier.machine;
        } else {
            self.machine.count_on(earlier.machine.counters());
        }
        let ticket = self.machine.ticket();
        if let Some(startup) = &mut self.startup {
            startup.drained = Some(ticket);
        }
        post(&self.parts.coordinator, ReplicaRestarted);
    }
}

impl Handler<Completions> for ReplicaActor {
    type Result = ();

    fn handle(&mut self, Completions(completions): Completions, context: &mut Self::Context) {
        self.update();
        for completion in completions {
            step(Step::ReplicaCompletions);
            let has_failed = matches!(completion, Completion::Failed { .. });
            if self.startup.is_some() && !has_failed {
                self.open(completion);
            } else {
                // The replica ignores tickets from before its restart.
                let effects = &mut self.effects;
                self.machine.complete(completion, &mut *self.entropy, effects);
            }
        }
        self.flush_soon(context);
        if let Some(error) = self.machine.failure() {
            (self.parts.store_failed)(&error.to_string());
        }
    }
}

/// Commands for keys of this shard.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Commands(pub Vec<Command<Requester>>);

impl Handler<Commands> for ReplicaActor {
    type Result = ();

    fn handle(&mut self, Commands(commands): Commands, context: &mut Self::Context) {
        self.execute(commands);
        self.flush_soon(context);
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct Flush;

impl Handler<Flush> for ReplicaActor {
    type Result = ();

    fn handle(&mut self, _: Flush, context: &mut Self::Context) {
        self.flush();
        self.resume_soon(context);
    }
}
/// The start of a replica: commands wait until earlier batches are written and the Merkle trees are loaded.
pub struct ReplicaStartup {
    /// The barrier batch, queued after all batches from before the restart; `None` once the barrier is written.
    pub drained: Option<Ticket>,
    pub leaves: LeafLoad,
    /// The read of Merkle leaves that is in flight.
    pub loading: Option<Ticket>,
    /// The commands that arrived during the startup.
    pub waiting: Vec<Command<Requester>>,
}

impl ReplicaStartup {
    /// Handles a completion. Returns the Merkle trees once they are loaded.
    pub fn complete(&mut self, completion: Completion) -> Option<Forest> {
        match completion {
            Completion::Committed { ticket } if Some(ticket) == self.drained => {
                self.drained = None;
                None
            }
            Completion::RangeLoaded { ticket, read } if Some(ticket) == self.loading => {
                self.loading = None;
                self.leaves.loaded(read)
            }
            // Ignore a completion from before the replica's restart.
            _ => None,
        }
    }

    /// The Merkle leaves to load next, once the barrier batch is written.
    pub fn next(&mut self, ticket: Ticket) -> Option<Range> {
        if self.drained.is_some() || self.loading.is_some() {
            return None;
        }
        self.loading = Some(ticket);
        Some(self.leaves.range())
    }
}
