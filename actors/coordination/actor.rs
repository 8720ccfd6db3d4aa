//! The actor around a shard's coordinator.
//!
//! The actor translates messages into inputs, collects the effects of a burst, and sends the effects once per burst:
//! one batch per peer, and one list of commands for the replica. A restart loses the operations in flight: their
//! clients get `Restarted`, and a retry with the same request id is safe.
//!
//! A burst starts one quantum of requests. The others wait in a fair queue, so that a greedy client delays itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient, SpawnHandle, Supervised};
use cartwheel::admission::usage::{FairQueue, Flow, Quantum, is_too_late_to_start};
use cartwheel::consensus::register::Ports;
use cartwheel::coordination::transaction::UnresolvedTransaction;
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, Effect, Missed};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::gossip::membership::Gossip;
use cartwheel::message::client::RequestCosts;
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::message::encode;
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::messages::{Forwarded, ReplicaStored};
use cartwheel::replica::{Command, ReplicaReply};
use cartwheel::ring::{Ring, Target};
use cartwheel::store::ReplicaError;
use cartwheel::store::StoredKey;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ContextSecret;

use super::peer_batches::PeerBatches;
use crate::bridge::{PeerEvent, ShardLinks};
use crate::failpoints::{Step, step};
use crate::frames::{ForwardedReplies, RelayStore, ReplyTo, values_len};
use crate::gossip::{ClusterClock, MonitorHandle, RanksChanged};
use crate::replica::actor::{Commands, ReplicaActor, Requester};
use crate::runtime::{Clock, SharedStats, Snapshot, StoreRebuild, Traced, micros, post};
use crate::shard::bucket_meter::BucketMeter;
use crate::shard::stats::{PeerStates, ReplicaState, ShardStats};

/// After this many idle sweeps the sweep interval grows, because sweeps take half of an idle node's CPU time.
const IDLE_SWEEPS: u32 = 100;

/// The sweep interval while idle: the longest configurable interval, which the failure detector still tolerates.
const IDLE_SWEEP: Duration = Duration::from_millis(50);

/// How often the proposer looks for slices without a round.
const PREPARE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct CoordinatorParts {
    pub node: NodeId,
    pub shard: ShardId,
    /// Gives each start of the coordinator a unique number.
    pub starts: Arc<StartNumbers>,
    pub ring: Snapshot<Ring>,
    /// The time of the cluster, and the offsets of the peers' clocks.
    pub cluster_clock: ClusterClock,
    /// The heartbeats of the peers.
    pub gossip: Snapshot<Gossip>,
    /// Whether the node waits for a seed.
    pub rebuild: Arc<StoreRebuild>,
    pub peer_states: Arc<PeerStates>,
    pub monitor: MonitorHandle,
    pub stats: Arc<SharedStats<ShardStats>>,
    pub meter: Arc<BucketMeter>,
    pub secret: ContextSecret,
    pub options: CoordinatorOptions,
    pub ports: Ports,
    pub sweep: Duration,
    pub clock: Arc<dyn Clock>,
    pub replica: Addr<ReplicaActor>,
    pub replica_state: Arc<ReplicaState>,
    /// The coordinators of all shards, by shard.
    pub coordinators: Vec<Addr<CoordinatorActor>>,
    pub links: Snapshot<ShardLinks>,
    pub relayed: Arc<RelayStore>,
    pub resolver: Recipient<Resolve>,
}

/// Runs the requests of one shard.
pub struct CoordinatorActor {
    parts: CoordinatorParts,
    machine: Coordinator<ReplyTo>,
    effects: Vec<Effect<ReplyTo>>,
    peer_batches: PeerBatches,
    local: Vec<Command<Requester>>,
    forwarded: ForwardedReplies,
    flushing: bool,
    queue: FairQueue<QueuedRequest>,
    quantum: Quantum,
    /// Whether a `NextQuantum` is on its way.
    is_yielding: bool,
    /// The timer for a request deadline that falls before the next sweep.
    deadline_timer: Option<SpawnHandle>,
    sweeps: Option<SpawnHandle>,
    /// The sweeps since the last operation.
    idle_sweeps: u32,
    next_prepares: Moment,
}

struct QueuedRequest {
    request: ClientRequest<ReplyTo>,
    /// The ring by which the sender has chosen the shard.
    ring: Arc<Ring>,
    arrived: Moment,
}

impl QueuedRequest {
    fn is_late(&self, now: Moment) -> bool {
        is_too_late_to_start(self.arrived, self.request.deadline, now)
    }

    fn note_queue_time(&mut self, now: Moment) {
        self.request.client.queued_us = u32::try_from(now.since(self.arrived).as_micros()).unwrap_or(u32::MAX);
    }
}

impl CoordinatorActor {
    pub fn new(parts: CoordinatorParts) -> Self {
        Self {
            machine: machine(&parts),
            parts,
            effects: Vec::new(),
            peer_batches: PeerBatches::default(),
            local: Vec::new(),
            forwarded: ForwardedReplies::default(),
            flushing: false,
            queue: FairQueue::default(),
            quantum: Quantum::default(),
            is_yielding: false,
            deadline_timer: None,
            sweeps: None,
            idle_sweeps: 0,
            next_prepares: Moment::default(),
        }
    }

    /// Runs the failure detector, times out operations past their deadline, and hedges slow reads.
    fn sweep(&mut self, context: &mut Context<Self>) {
        let now = self.parts.clock.now();
        *self.machine.gossip_mut() = Some(self.parts.gossip.current());
        self.parts.meter.sizes.update(self.machine.bucket_sizes_mut());
        self.parts.ring.update(self.machine.ring_mut());
        self.machine.set_awaits_seed(self.parts.rebuild.awaits_seed());
        self.parts.monitor.ranking.update(self.machine.ranking_mut());
        self.machine.sweep(now, &mut self.effects);
        if now >= self.next_prepares {
            self.next_prepares = now.after(PREPARE_INTERVAL);
            self.parts.cluster_clock.offsets.update(self.machine.clocks_mut());
            let shards = (self.parts.shard, self.parts.coordinators.len() as u16);
            self.machine.prepare_ahead(shards, now, self.parts.clock.wall(), &mut self.effects);
        }
        self.parts.monitor.watch(self.machine.take_concerns());
        for (peer, health) in self.machine.peer_changes() {
            let shard = self.parts.shard;
            self.parts.peer_states.report(shard, peer, health);
        }
        for mut queued in self.queue.expire(|queued| queued.is_late(now) || queued.request.client.is_abandoned()) {
            queued.note_queue_time(now);
            self.machine.refuse(queued.request, RequestError::overloaded(), &mut self.effects);
        }
        self.report(now);
        self.note_saturation(now);
        self.carry_out(context);
        self.set_deadline_timer(context);
        self.idle_sweeps = self.idle_sweeps.saturating_add(1);
        if self.idle_sweeps == IDLE_SWEEPS {
            self.sweep_every(IDLE_SWEEP, context);
        }
        self.expect_sweep(if self.idle_sweeps >= IDLE_SWEEPS { IDLE_SWEEP } else { self.parts.sweep }, now);
    }

    /// Tells the monitor when the next sweep is due, which measures the lag of the event loop.
    fn expect_sweep(&self, wait: Duration, now: Moment) {
        self.parts.monitor.delays[self.parts.shard.index()].lag.set_due(Some(now.after(wait)), now);
    }

    fn sweep_every(&mut self, period: Duration, context: &mut Context<Self>) {
        self.expect_sweep(period, self.parts.clock.now());
        if let Some(earlier) = self.sweeps.replace(context.run_interval(period, Self::sweep)) {
            context.cancel_future(earlier);
        }
    }

    /// Returns to the configured sweep interval when an idle coordinator gets an operation.
    fn end_idleness(&mut self, context: &mut Context<Self>) {
        let has_work = self.machine.operations() > 0 || !self.queue.is_empty();
        if has_work && std::mem::take(&mut self.idle_sweeps) >= IDLE_SWEEPS {
            self.sweep_every(self.parts.sweep, context);
        }
    }

    /// Starts the queued requests and then the new ones, as far as the quantum allows, and queues the other new ones.
    fn start_quantum(&mut self, new: Option<Requests>, context: &mut Context<Self>) {
        let now = self.parts.clock.now();
        let wall = self.parts.clock.wall();
        self.parts.ring.update(self.machine.ring_mut());
        self.parts.cluster_clock.offsets.update(self.machine.clocks_mut());
        self.note_saturation(now);
        let next_sweep = now.after(self.parts.sweep);
        let mut is_urgent = false;
        while self.quantum.has_room(now)
            && let Some(mut queued) = self.queue.pop()
        {
            queued.note_queue_time(now);
            if queued.is_late(now) {
                self.quantum.spend(0);
                self.machine.refuse(queued.request, RequestError::overloaded(), &mut self.effects);
                continue;
            }
            is_urgent |= queued.request.deadline < next_sweep;
            self.start_request(queued.request, &queued.ring, now, wall);
        }
        if let Some(Requests(requests, ring)) = new {
            for request in requests {
                if self.quantum.has_room(now) {
                    is_urgent |= request.deadline < next_sweep;
                    self.start_request(request, &ring, now, wall);
                } else {
                    let flow = match request.forwarded_by {
                        Some(peer) => Flow::of_peer(peer),
                        None => request.client.flow(),
                    };
                    self.queue.push(flow, QueuedRequest { request, ring: Arc::clone(&ring), arrived: now });
                }
            }
        }
        self.carry_out(context);
        if is_urgent {
            self.set_deadline_timer(context);
        }
    }

    /// Meters and starts a request, or passes it on if its key has moved to another shard since the sender's `ring`.
    fn start_request(&mut self, mut request: ClientRequest<ReplyTo>, ring: &Arc<Ring>, now: Moment, wall: WallTime) {
        step(Step::CoordinatorRequests);
        self.quantum.spend(request.key_request.len());
        if !Arc::ptr_eq(ring, self.machine.ring_mut())
            && let Some(shard) = self.new_shard_of(&request)
        {
            let ring = Arc::clone(self.machine.ring_mut());
            return post(&self.parts.coordinators[shard.index()], Requests(vec![request], ring));
        }
        match self.meter(&mut request, now) {
            Ok(()) => self.machine.start(request, now, wall, &mut self.effects),
            Err(error) => self.effects.push(Effect::Reply(request.client, Err(error))),
        }
    }

    /// The shard of a request's key, if that is no longer this shard. A truncated bucket has a new id, which moves its
    /// keys, and two shards must never write to one slice.
    fn new_shard_of(&mut self, request: &ClientRequest<ReplyTo>) -> Option<ShardId> {
        if failpoints::is_planted(PlantedBug::KeepTheShardAfterTruncation) {
            return None;
        }
        let shards = self.parts.coordinators.len() as u16;
        let shard =
            self.machine.ring_mut().shard_of(request.key_request.bucket(), request.key_request.key(), shards)?;
        if shard == self.parts.shard { None } else { Some(shard) }
    }

    fn note_saturation(&mut self, now: Moment) {
        let is_disk_saturated = self.parts.replica_state.is_saturated.load(Ordering::Relaxed);
        self.quantum.set_saturated(self.machine.is_saturated(is_disk_saturated), now);
        if is_disk_saturated {
            self.quantum.note_loads(self.parts.replica_state.completed_loads.load(Ordering::Relaxed), now);
        }
    }

    /// Schedules the next quantum of queued requests for after the replica and the sockets have had the thread.
    fn schedule_queue(&mut self, context: &mut Context<Self>) {
        if self.queue.is_empty() || self.is_yielding {
            return;
        }
        let now = self.parts.clock.now();
        self.note_saturation(now);
        if self.quantum.is_blocked(now) {
            // The next reply or sweep looks again.
            return;
        }
        self.is_yielding = true;
        // In a future of the actor, the yield would end at the actor's next message.
        let address = context.address();
        actix_rt::spawn(async move {
            tokio::task::yield_now().await;
            post(&address, NextQuantum);
        });
    }

    fn meter(&mut self, request: &mut ClientRequest<ReplyTo>, now: Moment) -> Result<(), RequestError> {
        if request.client.is_metered
            && let Ok(bucket) = self.machine.ring_mut().bucket(request.key_request.bucket())
        {
            request.client.bucket = Some(bucket.id);
            if request.client.is_native() {
                request.client.begun = Some((now, request.key_request.key().clone()));
            }
            self.parts.meter.count(self.parts.shard, bucket, &request.key_request);
            if !request.client.has_token {
                self.parts.meter.take_token(bucket, now)?;
            }
        }
        Ok(())
    }

    fn log_if_slow(&mut self, reply_to: &ReplyTo, now: Moment) {
        let log = &self.parts.meter.log;
        if let Some((began, key)) = &reply_to.begun
            && log.is_slow(now.since(*began) + Duration::from_micros(reply_to.queued_us.into()))
            && let Some((kind, keys)) = reply_to.ending_request()
            && let Some(account) = reply_to.account()
            && let Some(bucket) = reply_to.bucket.and_then(|id| self.machine.ring_mut().bucket_of(id))
        {
            let (queue_us, keys_us) = (reply_to.queued_us.into(), micros(now.since(*began)));
            let costs = RequestCosts { queue_us, keys_us, records: keys as u64, ..RequestCosts::default() };
            let subject = Some((bucket.name.clone(), Some(key.clone())));
            let name = || kind.entry().map_or("", |entry| entry.name).to_owned();
            log.add("native", name, account, Traced { began: *began, subject, costs });
        }
    }

    fn report(&self, now: Moment) {
        let mut stats = self.parts.stats.lock();
        stats.report_coordinator(&self.machine, now);
    }

    /// Sets a timer for a request deadline that falls before the next sweep, so that the client gets a timely reply.
    /// Only one timer exists at a time, because actix polls every timer at every wake-up.
    fn set_deadline_timer(&mut self, context: &mut Context<Self>) {
        if let Some(timer) = self.deadline_timer.take() {
            context.cancel_future(timer);
        }
        let now = self.parts.clock.now();
        let due = self.machine.next_deadline(now.after(self.parts.sweep));
        self.deadline_timer = due.map(|due| context.run_later(due.since(now), Self::sweep));
    }

    /// Executes the coordinator's effects. Batches are sent at the end of the burst.
    fn carry_out(&mut self, context: &mut Context<Self>) {
        let (mut effects, mut now) = (std::mem::take(&mut self.effects), None);
        for effect in effects.drain(..) {
            step(Step::CoordinatorEffects);
            match effect {
                Effect::Execute(command) => {
                    self.local.push(command.from(Requester::Coordinator));
                }
                Effect::Put(peer, item) => self.peer_batches.put(peer, item),
                Effect::Get(peer, item) => self.peer_batches.get(peer, item),
                Effect::Acceptor(peer, item) => self.peer_batches.ask_acceptor(peer, item),
                Effect::Forward(peer, item) => self.peer_batches.forward(peer, item),
                Effect::Reply(reply_to, outcome) => {
                    if let (Err(error), Some(bucket)) = (&outcome, reply_to.bucket) {
                        self.parts.meter.count_error(self.parts.shard, bucket, error);
                    }
                    if reply_to.begun.is_some() {
                        self.log_if_slow(&reply_to, *now.get_or_insert_with(|| self.parts.clock.now()));
                    }
                    self.quantum.note_reply(outcome.as_ref().map_or(0, values_len));
                    reply_to.reply_in(&mut self.forwarded, outcome);
                }
                Effect::Resolve(unresolved) => {
                    // If the mailbox is full, the blocked requests report the transaction again.
                    let _ = self.parts.resolver.try_send(Resolve(unresolved));
                }
                Effect::HandedOff(reply_to, outcome) => {
                    let node = self.parts.node;
                    reply_to.reply(match outcome {
                        Ok(bytes) => Ok(ClientReply::Encoded(encode(&bytes))),
                        Err(error) => {
                            tracing::debug!(%error, "hinted handoff of a record failed");
                            Err(RequestError::NotStored { node })
                        }
                    });
                }
            }
        }
        self.effects = effects;
        self.forwarded.send();
        self.end_idleness(context);
        self.schedule_queue(context);
        let waiting = !self.local.is_empty() || !self.peer_batches.is_empty();
        if waiting && !self.flushing {
            self.flushing = true;
            // `Flush` is handled once the mailbox is empty, or after 256 messages: once per burst, or at once if idle.
            context.notify(Flush);
        }
    }

    fn flush(&mut self, context: &mut Context<Self>) {
        self.flushing = false;
        if self.queue.is_empty() {
            self.quantum.renew();
        }
        if !self.local.is_empty() {
            post(&self.parts.replica, Commands(std::mem::take(&mut self.local)));
        }
        let ring = self.parts.ring.read();
        let view = ring.layout().view();
        let sent = self.parts.cluster_clock.now();
        let batches = &mut self.peer_batches;
        if ring.layout().has_zones() {
            let (by_compression, by_relays) =
                batches.shorten(self.machine.node(), &ring, self.machine.ranking_mut(), &self.parts.relayed);
            self.machine.count_saved_bytes(by_compression, by_relays);
        }
        drop(ring);
        let unsent = batches.send(view, sent, &self.parts.links.read());
        if !unsent.is_empty() {
            let now = self.parts.clock.now();
            for peer in unsent {
                self.machine.on_peer_down(peer, now, &mut self.effects);
            }
            self.carry_out(context);
        }
    }
}

fn machine(parts: &CoordinatorParts) -> Coordinator<ReplyTo> {
    let mut machine = Coordinator::<ReplyTo>::new(
        parts.node,
        parts.shard,
        parts.starts.next(),
        parts.ring.current(),
        parts.secret.clone(),
        parts.options,
    );
    machine.set_awaits_seed(parts.rebuild.awaits_seed());
    machine.ports.clone_from(&parts.ports);
    machine.queue_time = |client| Duration::from_micros(client.queued_us.into());
    // Read the links' states directly: after a restart, no event reports the links that are already up.
    let links = parts.links.current();
    links.values().filter(|link| link.is_up()).for_each(|link| machine.on_peer_up(link.peer()));
    machine
}

impl Actor for CoordinatorActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.report(self.parts.clock.now());
        self.sweep_every(self.parts.sweep, context);
    }
}

impl Supervised for CoordinatorActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        let counters = self.machine.counters();
        // Dropped reply handles send `Restarted` to the clients.
        *self = Self::new(self.parts.clone());
        self.machine.count_on(counters);
    }
}

/// Client requests for keys of this shard, and the ring by which the sender has chosen the shard.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Requests(pub Vec<ClientRequest<ReplyTo>>, pub Arc<Ring>);

impl Handler<Requests> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, requests: Requests, context: &mut Self::Context) {
        self.start_quantum(Some(requests), context);
    }
}

/// Asks the resolver to settle a transaction, unless its coordinator is making progress.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Resolve(pub Box<UnresolvedTransaction>);

/// The other tasks of the thread have run since the last quantum.
#[derive(Message)]
#[rtype(result = "()")]
struct NextQuantum;

impl Handler<NextQuantum> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, _: NextQuantum, context: &mut Self::Context) {
        self.is_yielding = false;
        self.quantum.renew();
        self.start_quantum(None, context);
    }
}

/// Delivers the record of a key to an owner that has missed a write.
#[derive(Message)]
#[rtype(result = "()")]
pub struct HandOff {
    /// Gets the size of the record once the owner has synced it.
    pub reply_to: ReplyTo,
    pub missed: Box<Missed>,
    /// The time by which the owner has to store the record.
    pub deadline: Moment,
}

impl Handler<HandOff> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, handoff: HandOff, context: &mut Self::Context) {
        let HandOff { reply_to, missed, deadline } = handoff;
        let now = self.parts.clock.now();
        self.parts.ring.update(self.machine.ring_mut());
        self.machine.hand_off(reply_to, *missed, now, deadline, &mut self.effects);
        self.carry_out(context);
    }
}

/// Repairs a corrupt record of this node.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RepairLocal(pub ReplyTo, pub Box<Target>);

impl Handler<RepairLocal> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, RepairLocal(reply_to, target): RepairLocal, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        self.parts.ring.update(self.machine.ring_mut());
        self.machine.repair_local(reply_to, *target, now, &mut self.effects);
        self.carry_out(context);
    }
}

/// Replies of this shard's replica.
#[derive(Message)]
#[rtype(result = "()")]
pub struct LocalReplies(pub Vec<(OperationId, ReplicaReply)>);

impl Handler<LocalReplies> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, LocalReplies(replies): LocalReplies, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        // Refresh the ring, so that it is at least as new as the ring that the replica used for the commands.
        self.parts.ring.update(self.machine.ring_mut());
        for (operation, reply) in replies {
            step(Step::CoordinatorReplies);
            self.machine.on_local(operation, reply, now, &mut self.effects);
        }
        self.carry_out(context);
    }
}

/// This shard's replica has found these records corrupt.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RecordsLost(pub Vec<StoredKey>);

impl Handler<RecordsLost> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, RecordsLost(keys): RecordsLost, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        for key in keys {
            self.machine.on_record_lost(&key, now, &mut self.effects);
        }
        self.carry_out(context);
    }
}

/// This shard's replica has restarted and lost the commands in flight.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ReplicaRestarted;

impl Handler<ReplicaRestarted> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, _: ReplicaRestarted, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        self.machine.on_replica_restarted(now, &mut self.effects);
        self.carry_out(context);
    }
}

impl Handler<RanksChanged> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, _: RanksChanged, context: &mut Self::Context) {
        self.sweep(context);
    }
}

impl Handler<PeerEvent> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, event: PeerEvent, context: &mut Self::Context) {
        let now = self.parts.clock.now();
        match event {
            PeerEvent::Up(peer) => self.machine.on_peer_up(peer),
            PeerEvent::Down(peer) => self.machine.on_peer_down(peer, now, &mut self.effects),
            PeerEvent::Drained(peer) => self.machine.on_peer_drained(peer, now, &mut self.effects),
            PeerEvent::Stored(peer, stored) => self.stored(peer, stored),
            PeerEvent::Got(peer, got) => {
                for (operation, reply) in got.items {
                    step(Step::CoordinatorReplies);
                    let effects = &mut self.effects;
                    self.machine.on_got(peer, got.view, operation, reply, now, effects);
                }
            }
            PeerEvent::Acceptor(peer, replies) => {
                for (operation, reply) in replies.items {
                    step(Step::CoordinatorReplies);
                    self.machine.on_acceptor(peer, operation, reply, now, &mut self.effects);
                }
            }
            PeerEvent::Forwarded(peer, Forwarded { items }) => {
                for item in items {
                    step(Step::CoordinatorReplies);
                    let outcome = item.outcome.map(ClientReply::Encoded);
                    let effects = &mut self.effects;
                    self.machine.on_forwarded(peer, item.operation, outcome, now, effects);
                }
            }
        }
        self.carry_out(context);
    }
}

impl CoordinatorActor {
    fn stored(&mut self, peer: NodeId, reply: ReplicaStored) {
        let (now, view) = (self.parts.clock.now(), reply.view);
        for (operation, stamp) in reply.outranked {
            self.machine.on_outranked(peer, operation, stamp, now, &mut self.effects);
        }
        let stored = reply.stored.into_iter().map(|operation| (operation, Ok(())));
        let failed = reply.failed.into_iter().map(|(operation, error): (_, ReplicaError)| (operation, Err(error)));
        for (operation, outcome) in stored.chain(failed) {
            step(Step::CoordinatorReplies);
            let effects = &mut self.effects;
            self.machine.on_stored(peer, view, operation, outcome, now, effects);
        }
    }
}

/// The end of a burst.
#[derive(Message)]
#[rtype(result = "()")]
struct Flush;

impl Handler<Flush> for CoordinatorActor {
    type Result = ();

    fn handle(&mut self, _: Flush, context: &mut Self::Context) {
        self.flush(context);
    }
}
/// The numbers of coordinator starts, unique within a process.
#[derive(Debug, Default)]
pub struct StartNumbers(AtomicU32);

impl StartNumbers {
    pub fn next(&self) -> u32 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}
