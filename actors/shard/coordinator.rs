//! The actor around a shard's coordinator.
//!
//! The actor translates messages into inputs, collects the effects of a burst, and sends the effects once per burst:
//! one batch per peer, and one list of commands for the replica. A restart loses the operations in flight: their
//! clients get `Restarted`, and a retry with the same request id is safe.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, SpawnHandle, Supervised};
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, Effect, Missed};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::membership::Gossip;
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::message::encode;
use cartwheel::message::replica::{Forwarded, ReplicaStored};
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::{Command, ReplicaError, ReplicaReply};
use cartwheel::ring::{Ring, Target};
use cartwheel::store::StoredKey;
use cartwheel::time::Moment;
use cartwheel::version::ContextSecret;

use super::bucket_meter::BucketMeter;
use super::peer_batches::PeerBatches;
use super::replica::{Commands, ReplicaActor, Requester};
use super::stats::{PeerStates, ShardStats};
use crate::bridge::{PeerEvent, ShardLinks};
use crate::cluster::ClusterClock;
use crate::failpoints::{Step, step};
use crate::frames::{ForwardedReplies, ReplyTo};
use crate::runtime::{Clock, SharedStats, Snapshot, StoreRebuild, post};

/// After this many idle sweeps the sweep interval grows, because sweeps take half of an idle node's CPU time.
const IDLE_SWEEPS: u32 = 100;

/// The sweep interval while idle: the longest configurable interval, which the failure detector still tolerates.
const IDLE_SWEEP: Duration = Duration::from_millis(50);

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
    /// Publishes the state of the peers.
    pub peer_states: Arc<PeerStates>,
    /// Publishes the stats of the shard.
    pub stats: Arc<SharedStats<ShardStats>>,
    pub meter: Arc<BucketMeter>,
    pub secret: ContextSecret,
    pub options: CoordinatorOptions,
    /// The time between two sweeps.
    pub sweep: Duration,
    pub clock: Arc<dyn Clock>,
    pub replica: Addr<ReplicaActor>,
    /// The coordinators of all shards, by shard.
    pub coordinators: Vec<Addr<CoordinatorActor>>,
    pub links: Snapshot<ShardLinks>,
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
    /// The timer for a request deadline that falls before the next sweep.
    deadline_timer: Option<SpawnHandle>,
    sweeps: Option<SpawnHandle>,
    /// The sweeps since the last operation.
    idle_sweeps: u32,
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
            deadline_timer: None,
            sweeps: None,
            idle_sweeps: 0,
        }
    }

    /// Runs the failure detector, times out operations past their deadline, and hedges slow reads.
    fn sweep(&mut self, context: &mut Context<Self>) {
        let now = self.parts.clock.now();
        *self.machine.gossip_mut() = Some(self.parts.gossip.current());
        self.parts.meter.sizes.update(self.machine.bucket_sizes_mut());
        self.parts.ring.update(self.machine.ring_mut());
        self.machine.set_awaits_seed(self.parts.rebuild.awaits_seed());
        self.machine.sweep(now, &mut self.effects);
        for (peer, health) in self.machine.peer_changes() {
            let shard = self.parts.shard;
            self.parts.peer_states.report(shard, peer, health);
        }
        self.report(now);
        self.carry_out(context);
        self.set_deadline_timer(context);
        self.idle_sweeps = self.idle_sweeps.saturating_add(1);
        if self.idle_sweeps == IDLE_SWEEPS {
            self.sweep_every(IDLE_SWEEP, context);
        }
    }

    fn sweep_every(&mut self, period: Duration, context: &mut Context<Self>) {
        if let Some(earlier) = self.sweeps.replace(context.run_interval(period, Self::sweep)) {
            context.cancel_future(earlier);
        }
    }

    /// Returns to the configured sweep interval when an idle coordinator gets an operation.
    fn end_idleness(&mut self, context: &mut Context<Self>) {
        if self.machine.operations() > 0 && std::mem::take(&mut self.idle_sweeps) >= IDLE_SWEEPS {
            self.sweep_every(self.parts.sweep, context);
        }
    }

    /// Returns the requests that belong to this shard by its own ring, and sends the others to their shards. A truncated
    /// bucket has a new id, which moves its keys, and two shards must never write to one slice.
    fn pass_on_moved(&mut self, requests: Vec<ClientRequest<ReplyTo>>) -> Vec<ClientRequest<ReplyTo>> {
        if failpoints::is_planted(PlantedBug::KeepTheShardAfterTruncation) {
            return requests;
        }
        let ring = self.machine.ring_mut();
        let shards = self.parts.coordinators.len() as u16;
        let mut kept = Vec::new();
        for request in requests {
            match ring.shard_of(request.key_request.bucket(), request.key_request.key(), shards) {
                Some(shard) if shard != self.parts.shard => {
                    post(&self.parts.coordinators[shard.index()], Requests(vec![request], Arc::clone(ring)));
                }
                _ => kept.push(request),
            }
        }
        kept
    }

    fn meter(&mut self, request: &mut ClientRequest<ReplyTo>, now: Moment) -> Result<(), RequestError> {
        if request.client.is_metered
            && let Ok(bucket) = self.machine.ring_mut().bucket(request.key_request.bucket())
        {
            request.client.bucket = Some(bucket.id);
            self.parts.meter.count(self.parts.shard, bucket, &request.key_request);
            if !request.client.has_token {
                self.parts.meter.take_token(bucket, now)?;
            }
        }
        Ok(())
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
        let mut effects = std::mem::take(&mut self.effects);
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
                    reply_to.reply_in(&mut self.forwarded, outcome);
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
        let waiting = !self.local.is_empty() || !self.peer_batches.is_empty();
        if waiting && !self.flushing {
            self.flushing = true;
            // `Flush` is handled once the mailbox is empty: once per burst, or at once on an idle shard.
            context.notify(Flush);
        }
    }

    fn flush(&mut self, context: &mut Context<Self>) {
        self.flushing = false;
        if !self.local.is_empty() {
            post(&self.parts.replica, Commands(std::mem::take(&mut self.local)));
        }
        let view = self.parts.ring.read().layout().view();
        let sent = self.parts.cluster_clock.now();
        let batches = &mut self.peer_batches;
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
    let mut machine = Coordinator::new(
        parts.node,
        parts.shard,
        parts.starts.next(),
        parts.ring.current(),
        parts.secret.clone(),
        parts.options,
    );
    machine.set_awaits_seed(parts.rebuild.awaits_seed());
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

    fn handle(&mut self, Requests(mut requests, ring): Requests, context: &mut Self::Context) {
        let (now, wall) = (self.parts.clock.now(), self.parts.clock.wall());
        self.parts.ring.update(self.machine.ring_mut());
        if !Arc::ptr_eq(&ring, self.machine.ring_mut()) {
            requests = self.pass_on_moved(requests);
        }
        let offsets = &self.parts.cluster_clock.offsets;
        offsets.update(self.machine.clocks_mut());
        let next_sweep = now.after(self.parts.sweep);
        let mut urgent = false;
        for mut request in requests {
            step(Step::CoordinatorRequests);
            urgent |= request.deadline < next_sweep;
            match self.meter(&mut request, now) {
                Ok(()) => self.machine.start(request, now, wall, &mut self.effects),
                Err(error) => self.effects.push(Effect::Reply(request.client, Err(error))),
            }
        }
        self.carry_out(context);
        if urgent {
            self.set_deadline_timer(context);
        }
    }
}

/// Delivers the record of a key to an owner that has missed a write.
#[derive(Message)]
#[rtype(result = "()")]
pub struct HandOff {
    /// The handle that gets an empty reply once the owner has synced the record.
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
        if failpoints::is_planted(PlantedBug::ReuseOperationIds) { 0 } else { self.0.fetch_add(1, Ordering::Relaxed) }
    }
}
