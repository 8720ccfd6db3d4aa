//! The coordinator of one shard: a state machine that turns requests, replies and time into effects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::conditional::{Conditional, Promising, Releasing};
use super::explaining;
use super::forward::Forwarding;
use super::latency::ObservedP95;
use super::linearizable::Linearizable;
use super::operation::{Operation, State};
use super::options::CoordinatorOptions;
use super::peers::{PeerCredits, Peers};
use super::plan::{Plan, Work, options};
use super::read::Read;
use super::read_first::{Next, NextStep};
use super::read_reply::Wanted;
use super::request::{ClientRequest, KeyRequest};
use super::slab::Slab;
use super::step::{Common, Effect, Step};
use super::write::Write;
use crate::consensus::messages::register::AcceptorReply;
use crate::consensus::register::Ports;
use crate::counters::{CoordinatorCounters, OutcomeCounters, RequestCounters};
use crate::gossip::clock_offset::ClockOffsets;
use crate::gossip::failure::{Concern, Health, Ranking};
use crate::gossip::membership::Gossip;
use crate::key::BucketId;
use crate::message::client::{self, BucketSize, ClientReply, Delete, Get, Put, RequestError};
use crate::message::hello::VERSION_OF_2_0;
use crate::message::{Kind, Message};
use crate::node::{NodeId, OperationId, ShardId};
use crate::replica::{RecordReply, ReplicaReply};
use crate::ring::Ring;
use crate::ring::layout::View;
use crate::store::ReplicaError;
use crate::store::StoredKey;
use crate::time::{Moment, WallTime};
use crate::version::{ContextSecret, Stamp};

/// One shard's coordinator. `C` is the reply handle of a client.
#[derive(Debug)]
pub struct Coordinator<C> {
    pub(super) node: NodeId,
    pub(super) ring: Arc<Ring>,
    /// The offsets of the peers' clocks; `None` until they are measured.
    pub(super) clocks: Arc<Option<ClockOffsets>>,
    pub(super) secret: ContextSecret,
    pub(super) options: CoordinatorOptions,
    pub(super) operations: Slab<Operation<C>>,
    pub(super) linearizable: Linearizable<C>,
    pub(super) held: usize,
    /// How long a client's request has waited before its start, which counts towards its latency.
    pub queue_time: fn(&C) -> Duration,
    pub(super) peers: Peers,
    p95: ObservedP95,
    /// The heartbeats of the peers; `None` until the caller sets them.
    pub(super) gossip: Option<Arc<Gossip>>,
    /// This node's estimates, by which it applies quotas.
    pub(super) bucket_sizes: Arc<BTreeMap<BucketId, BucketSize>>,
    pub(super) counters: CoordinatorCounters,
    /// Whether requests for registers are refused until the node has heard from a seed.
    pub(super) awaits_seed: bool,
    pub ports: Ports,
}

impl<C> Coordinator<C> {
    /// `start` must be unique among the coordinators of this process.
    pub fn new(
        node: NodeId,
        shard: ShardId,
        start: u32,
        ring: Arc<Ring>,
        secret: ContextSecret,
        options: CoordinatorOptions,
    ) -> Self {
        Self {
            node,
            ring,
            clocks: Arc::default(),
            secret,
            options,
            operations: Slab::new(shard, start),
            linearizable: Linearizable::new(shard, start),
            held: 0,
            queue_time: |_| Duration::ZERO,
            peers: Peers::new(options.detector()),
            gossip: None,
            bucket_sizes: Arc::default(),
            p95: ObservedP95::starting_at(options.hedge_max),
            counters: CoordinatorCounters::default(),
            awaits_seed: false,
            ports: Ports::default(),
        }
    }

    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Counts the bytes that compression and relaying have saved on this coordinator's messages.
    pub fn count_saved_bytes(&mut self, by_compression: u64, by_relays: u64) {
        self.counters.compression_saved_bytes += by_compression;
        self.counters.relay_saved_bytes += by_relays;
    }

    /// The ring for new requests. The caller keeps it up to date, and likewise the state behind each `_mut` method.
    pub fn ring_mut(&mut self) -> &mut Arc<Ring> {
        &mut self.ring
    }

    pub fn clocks_mut(&mut self) -> &mut Arc<Option<ClockOffsets>> {
        &mut self.clocks
    }

    pub fn gossip_mut(&mut self) -> &mut Option<Arc<Gossip>> {
        &mut self.gossip
    }

    pub fn ranking_mut(&mut self) -> &mut Arc<Ranking> {
        &mut self.peers.detector.ranking
    }

    /// The nodes that the monitor should probe, as noted since the last call.
    pub fn take_concerns(&mut self) -> BTreeMap<NodeId, Concern> {
        self.peers.detector.take_concerns()
    }

    pub fn bucket_sizes_mut(&mut self) -> &mut Arc<BTreeMap<BucketId, BucketSize>> {
        &mut self.bucket_sizes
    }

    /// While set, linearizable requests are refused: this lone node may be an old copy, until a seed says otherwise.
    pub fn set_awaits_seed(&mut self, awaits_seed: bool) {
        self.awaits_seed = awaits_seed;
    }

    /// The number of operations, including those that have already replied to their client.
    pub fn operations(&self) -> usize {
        self.operations.len() + self.linearizable.operations()
    }

    pub fn counters(&self) -> CoordinatorCounters {
        self.counters
    }

    /// Takes over the stats counters of the coordinator that ran before a restart.
    pub fn count_on(&mut self, earlier: CoordinatorCounters) {
        self.counters += earlier;
    }

    /// The requests in flight to each peer.
    pub fn peers(&self) -> impl Iterator<Item = (NodeId, PeerCredits)> {
        self.peers.credits()
    }

    /// The states of peers that have changed since the last call.
    pub fn peer_changes(&mut self) -> impl Iterator<Item = (NodeId, Health)> {
        self.peers.detector.changes()
    }

    pub fn start(&mut self, mut request: ClientRequest<C>, now: Moment, wall: WallTime, effects: &mut Vec<Effect<C>>) {
        let (before, kind) = (effects.len(), request.kind());
        // A node of release 1.2 would refuse the forwarded update, and would not show the types.
        if let KeyRequest::Put(Put { operation: client::Operation::UpdateMap(update), .. }) = &mut request.key_request
            && self.ring.active_version() < VERSION_OF_2_0
        {
            update.content_types = None;
        }
        let plan = match self.admit(&request.key_request) {
            Ok(target) if target.bucket.is_linearizable() => {
                return self.proposer(now, effects).start(request, target, wall);
            }
            Ok(target) => self.plan(&request, target, now, wall),
            Err(error) => Err(error),
        };
        match plan {
            Ok(plan) => self.begin(request, plan, (now, wall), effects),
            Err(error) => return self.refuse(request, error, effects),
        }
        self.count(kind, Duration::ZERO, &effects[before..]);
    }

    /// Fails a request that has not started, and counts the failure.
    pub fn refuse(&mut self, request: ClientRequest<C>, error: RequestError, effects: &mut Vec<Effect<C>>) {
        let before = effects.len();
        let kind = request.kind();
        if matches!(error, RequestError::Overloaded { .. }) {
            self.counters.overloads.client += 1;
        }
        effects.push(Effect::Reply(request.client, Err(error)));
        self.count(kind, Duration::ZERO, &effects[before..]);
    }

    /// Handles a reply from this shard's own replica. The ring must be up to date.
    pub fn on_local(&mut self, id: OperationId, reply: ReplicaReply, now: Moment, effects: &mut Vec<Effect<C>>) {
        if self.linearizable.owns(id) {
            return self.proposer(now, effects).on_local(id, reply);
        }
        let (node, view) = (self.node, self.ring.layout().view());
        self.step(id, now, effects, |state, step| {
            state.on_reply(node, step.common.counted(reply, view), step);
        });
    }

    /// Handles the outcome of a put at another owner. `view` is that owner's view of the layout when it replied.
    pub fn on_stored(
        &mut self,
        from: NodeId,
        view: View,
        id: OperationId,
        outcome: Result<(), ReplicaError>,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        self.step(id, now, effects, |state, step| {
            let reply = step.common.counted(ReplicaReply::Stored(outcome), view);
            state.on_reply(from, reply, step);
        });
    }

    /// Handles an owner's notice that a put lost to a newer stamp. The notice arrives before the put's outcome.
    pub fn on_outranked(
        &mut self,
        from: NodeId,
        id: OperationId,
        stamp: Stamp,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        self.step(id, now, effects, |state, step| {
            state.on_reply(from, ReplicaReply::Outranked(stamp), step);
        });
    }

    /// Handles another owner's reply to a get. `view` is that owner's view of the layout when it replied.
    pub fn on_got(
        &mut self,
        from: NodeId,
        view: View,
        id: OperationId,
        reply: RecordReply,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        self.step(id, now, effects, |state, step| {
            let reply = step.common.counted(ReplicaReply::Got(reply), view);
            state.on_reply(from, reply, step);
        });
    }

    pub fn on_acceptor(
        &mut self,
        from: NodeId,
        id: OperationId,
        reply: AcceptorReply,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        if self.linearizable.owns(id) {
            return self.proposer(now, effects).on_acceptor(from, id, reply);
        }
        self.step(id, now, effects, |state, step| state.on_reply(from, ReplicaReply::Acceptor(reply), step));
    }

    pub fn on_forwarded(
        &mut self,
        from: NodeId,
        id: OperationId,
        outcome: Result<ClientReply, RequestError>,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        if self.linearizable.owns(id) {
            return self.proposer(now, effects).on_forwarded(from, id, outcome);
        }
        self.step(id, now, effects, |state, step| {
            if let State::Forward(forward) = state {
                forward.on_outcome(from, outcome, step);
            }
        });
    }

    pub fn on_peer_up(&mut self, peer: NodeId) {
        self.peers.up(peer);
    }

    /// Notes that the link to a peer is down: requests in flight to the peer get no reply.
    pub fn on_peer_down(&mut self, peer: NodeId, now: Moment, effects: &mut Vec<Effect<C>>) {
        self.end_requests_to(peer, now, effects, |state, step| state.on_peer_down(peer, step));
        self.proposer(now, effects).on_down(peer, false);
    }

    /// Like [`Self::on_peer_down`], for a peer that has drained: it has answered every request that it started.
    pub fn on_peer_drained(&mut self, peer: NodeId, now: Moment, effects: &mut Vec<Effect<C>>) {
        self.end_requests_to(peer, now, effects, |state, step| match state {
            State::Forward(forward) => forward.on_peer_drained(peer, step),
            state => state.on_peer_down(peer, step),
        });
        self.proposer(now, effects).on_down(peer, true);
    }

    fn end_requests_to(
        &mut self,
        peer: NodeId,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
        end: impl Fn(&mut State, &mut Step<'_, C>),
    ) {
        // Mark the peer as down first, or an operation could retry the same peer.
        self.peers.down(peer, now);
        for id in self.operations.ids_where(|operation| operation.involves(peer)) {
            self.step(id, now, effects, &end);
        }
    }

    /// Notes that this shard's replica has restarted: the replica's commands in flight are lost.
    pub fn on_replica_restarted(&mut self, now: Moment, effects: &mut Vec<Effect<C>>) {
        let (node, restarted) = (self.node, ReplicaError::Restarted);
        for id in self.operations.ids_where(|_| true) {
            self.step(id, now, effects, |state, step| {
                state.on_failure(node, &restarted, step);
            });
        }
        self.proposer(now, effects).on_down(node, false);
    }

    /// Notes that this shard's replica has lost a record: writes in flight must not count the local copy.
    pub fn on_record_lost(&mut self, key: &StoredKey, now: Moment, effects: &mut Vec<Effect<C>>) {
        let concerns = |operation: &Operation<C>| operation.common.target.stored == *key;
        for id in self.operations.ids_where(concerns) {
            self.step(id, now, effects, |state, step| {
                if let State::Write(write) = state {
                    write.on_lost(step);
                }
            });
        }
    }

    /// Runs the failure detector, times out requests, and hedges slow reads. Call `sweep` every few milliseconds.
    pub fn sweep(&mut self, now: Moment, effects: &mut Vec<Effect<C>>) {
        let detector = &mut self.peers.detector;
        let gossip = self.gossip.as_ref();
        detector.tick(now, |node| gossip.map_or(0.0, |gossip| gossip.phi(node, now)));
        let silent_after = self.options.silent_after;
        let is_due = |operation: &Operation<C>| operation.is_due(now, silent_after);
        for id in self.operations.ids_where(is_due) {
            self.step(id, now, effects, State::on_time);
        }
        self.proposer(now, effects).sweep();
    }

    /// Passes one input to an operation, and removes the operation when it is over.
    fn step(
        &mut self,
        id: OperationId,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
        input: impl FnOnce(&mut State, &mut Step<'_, C>),
    ) {
        let before = effects.len();
        let Some(Operation { common, state }) = self.operations.get_mut(id) else {
            return;
        };
        let (kind, held, waited) = (common.kind, common.held, common.waits_since(now));
        let mut step = Step {
            ring: &self.ring,
            common,
            id,
            node: self.node,
            now,
            options: &self.options,
            secret: &self.secret,
            p95: &mut self.p95,
            peers: &mut self.peers,
            counters: &mut self.counters,
            effects,
        };
        input(state, &mut step);
        state.follow_up(&mut step);
        // The records that a read has received count against the memory limit.
        self.held += common.held.saturating_sub(held);
        self.end_step(id, now, effects);
        self.count(kind, waited, &effects[before..]);
    }

    pub(super) fn insert(
        &mut self,
        mut common: Common<C>,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
        start: impl FnOnce(&mut Step<'_, C>) -> State,
    ) {
        self.held += common.held;
        let id = self.operations.insert_with(|id| {
            let state = start(&mut Step {
                ring: &self.ring,
                common: &mut common,
                id,
                node: self.node,
                now,
                options: &self.options,
                secret: &self.secret,
                p95: &mut self.p95,
                peers: &mut self.peers,
                counters: &mut self.counters,
                effects,
            });
            Operation { common, state }
        });
        self.end_step(id, now, effects);
    }

    /// Frees the memory that an operation no longer needs, and starts the operation that follows it.
    fn end_step(&mut self, id: OperationId, now: Moment, effects: &mut Vec<Effect<C>>) {
        let Some(operation) = self.operations.get_mut(id) else {
            return;
        };
        if operation.common.is_answered() {
            self.held -= std::mem::take(&mut operation.common.held);
        }
        let next = operation.common.next.take();
        if operation.is_over() {
            self.operations.remove(id);
        }
        if let Some(next) = next {
            self.start_next(*next, now, effects);
        }
    }

    /// Starts the next operation of a request. A write does not start if the read has used up the request's time.
    fn start_next(&mut self, Next { mut common, step: mut next }: Next<C>, now: Moment, effects: &mut Vec<Effect<C>>) {
        if matches!(next, NextStep::Write(_)) && common.deadline <= now {
            let late = common.timed_out(common.replica_set.track_write(&common.quorum).tally(), now);
            match common.attempt.take() {
                Some(attempt) => next = NextStep::Release(attempt, super::conditional::Then::Fail(late)),
                None => return effects.extend(common.client.take().map(|client| Effect::Reply(client, Err(late)))),
            }
        }
        self.insert(common, now, effects, |step| match next {
            NextStep::Promise(conditional) => State::Promising(Box::new(Promising::start(conditional, step))),
            NextStep::Read(write) => State::Read(Box::new(Read::start_for(write, step))),
            NextStep::Write(write) => State::Write(Write::start(write, false, step)),
            NextStep::Release(attempt, then) => State::Releasing(Box::new(Releasing::start(*attempt, then, step))),
        });
    }

    fn begin(
        &mut self,
        request: ClientRequest<C>,
        plan: Plan,
        (now, wall): (Moment, WallTime),
        effects: &mut Vec<Effect<C>>,
    ) {
        let Plan { target, quorum, needs_silent, time, work } = plan;
        let view = self.ring.layout().view();
        let explain = options(&request.key_request).explain.then(|| {
            let required = work.required_by_zone(&target, &quorum);
            explaining::begin(self.node, request.forwarded_by, &target, view, required)
        });
        let (kind, times) = (request.kind(), (now, request.deadline));
        let common = Common {
            explain,
            needs_silent,
            time,
            held: request.key_request.len(),
            ..Common::new(request.client, kind, target, view, quorum, times)
        };
        let (key_request, repeated) = (request.key_request, request.repeated);
        let takes_promises = self.takes_promises();
        let clocks = match Option::as_ref(&self.clocks) {
            Some(clocks) if matches!(work, Work::ReadFirst(_)) => (clocks.cluster_time(now, wall), clocks.limit()),
            _ => (wall, Duration::ZERO),
        };
        self.insert(common, now, effects, |step| match work {
            Work::Read(seen) => State::Read(Box::new(Read::start(seen.history, Wanted::of(key_request), step))),
            Work::Write(write) if write.is_update() => State::Read(Box::new(Read::start_for(write, step))),
            Work::Write(write) => State::Write(Write::start(write, repeated, step)),
            Work::ReadFirst(put) if takes_promises => {
                let retried_since = key_request.issued().filter(|_| repeated).map(|issued| issued.stamp.time());
                State::Promising(Box::new(Promising::start(Conditional::new(put, retried_since, clocks), step)))
            }
            Work::ReadFirst(put) => State::Read(Box::new(Read::start_for(put, step))),
            Work::Forward => State::Forward(Forwarding::start(&key_request, (repeated, takes_promises), step)),
        });
    }
}
impl<C> Coordinator<C> {
    /// Counts the client replies in `effects`, for requests of this kind with the latency `waited`.
    pub(super) fn count(&mut self, kind: Kind, waited: Duration, effects: &[Effect<C>]) {
        let counters = &mut self.counters;
        for effect in effects {
            match effect {
                Effect::Reply(client, outcome) => {
                    let waited = waited + (self.queue_time)(client);
                    requests_of(kind, &mut counters.requests).count(outcome);
                    counters.slow += u64::from(waited > self.options.slow_after);
                    match kind {
                        Get::KIND => counters.latencies.get.count(waited),
                        Put::KIND => counters.latencies.put.count(waited),
                        Delete::KIND => counters.latencies.delete.count(waited),
                        // The forwarding node counts the latency and the refusal of a forwarded request.
                        _ => {}
                    }
                    if let (Err(error), Get::KIND | Put::KIND | Delete::KIND) = (outcome, kind) {
                        counters.refusals.count(error.kind());
                    }
                }
                Effect::HandedOff(_, Ok(_)) => counters.handed_off += 1,
                _ => {}
            }
        }
    }
}

fn requests_of(kind: Kind, requests: &mut RequestCounters) -> &mut OutcomeCounters {
    match kind {
        Get::KIND => &mut requests.get,
        Put::KIND => &mut requests.put,
        Delete::KIND => &mut requests.delete,
        _ => &mut requests.forwarded,
    }
}
