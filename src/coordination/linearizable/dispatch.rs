//! Admits a request, sends it to its proposer, and returns the reply to the client. `routing.rs` chooses the proposer.
//!
//! The *voters* are the key's owners. A write keeps one timestamp (*stamp*) in all its attempts, for deduplication.

use std::time::Duration;

use super::request::{Request, operation_of};
use super::routing::Route;
use super::state::{Linearizable, Task};
use super::table::{Table, retry_window_ms};
use crate::consensus::register::{Change, Operation, Port, Voters};
use crate::coordination::explaining;
use crate::coordination::machine::Coordinator;
use crate::coordination::plan::options;
use crate::coordination::request::ClientRequest;
use crate::coordination::step::Effect;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::{Concern, remote_owners};
use crate::message::client::{ClientReply, ErrorKind, RequestError};
use crate::node::{NodeId, OperationId};
use crate::replica::messages::ForwardItem;
use crate::ring::Target;
use crate::store::SliceId;
use crate::time::{Moment, WallTime};
use crate::version::{Issued, Stamp};

/// The backoff after the first failure of a request. Each further failure doubles the backoff.
const BACKOFF: Duration = Duration::from_millis(5);
const DOUBLINGS_MAX: u32 = 5;

/// The error text of a node that believes it is alone, but has not reached its seeds yet. The node may have started
/// from a snapshot that was taken before other nodes joined.
const AWAITS_SEED: &str = "it is the only member of its layout, and serves no linearizable bucket before it has heard from a node in node.seed, since its directory may be an old copy. Start a seed; if the cluster has only this node, remove node.seed and restart the node";

/// A borrow of the coordinator for handling one request, reply or tick of linearizable buckets. The messages to send
/// are collected in `effects`.
pub(in crate::coordination) struct Proposer<'a, C> {
    pub(super) machine: &'a mut Coordinator<C>,
    pub(super) now: Moment,
    pub(super) effects: &'a mut Vec<Effect<C>>,
}

impl<C> Coordinator<C> {
    pub(in crate::coordination) fn proposer<'a>(
        &'a mut self,
        now: Moment,
        effects: &'a mut Vec<Effect<C>>,
    ) -> Proposer<'a, C> {
        Proposer { machine: self, now, effects }
    }
}

impl<C> Proposer<'_, C> {
    pub(super) fn state(&mut self) -> &mut Linearizable<C> {
        &mut self.machine.linearizable
    }

    /// The voters of a key, with the remote owners last: they propose, and are asked, only if the others fail.
    pub(super) fn voters(&self, target: &Target) -> Voters {
        self.voters_of(target.stored.slice())
    }

    pub(super) fn voters_of(&self, slice: SliceId) -> Voters {
        let layout = self.machine.ring.layout();
        let voters = Voters::of(layout, slice);
        if !layout.has_zones() {
            return voters;
        }
        let Some(gossip) = &self.machine.gossip else {
            return voters;
        };
        let remote = remote_owners(voters.proposer_nodes(), layout, gossip.list());
        if remote.is_empty() { voters } else { voters.with_last(&remote) }
    }

    /// The node's wall clock, extrapolated from its last reading.
    fn wall_time(&self) -> WallTime {
        let state = &self.machine.linearizable;
        let elapsed_ms = self.now.since(state.wall_read_at).as_millis() as u64;
        WallTime(state.wall.0.saturating_add(elapsed_ms))
    }

    /// The node's estimate of the cluster time, which its peers may not have verified.
    pub(super) fn cluster_time(&self) -> WallTime {
        match Option::as_ref(&self.machine.clocks) {
            Some(clocks) => clocks.cluster_time(self.now, self.wall_time()),
            None => self.wall_time(),
        }
    }

    /// The cluster time if a majority of the clocks has confirmed it, and otherwise [`WallTime::UNKNOWN`].
    pub(super) fn verified_time(&self) -> WallTime {
        match Option::as_ref(&self.machine.clocks) {
            Some(clocks) => clocks.verified_time(self.now, self.wall_time()).unwrap_or(WallTime::UNKNOWN),
            None => WallTime::UNKNOWN,
        }
    }

    /// Starts a client's request. If this node owns the key, a get first tries a quorum read. Every other request goes
    /// to the key's proposer. `wall` is the current reading of the wall clock.
    pub(in crate::coordination) fn start(&mut self, from: ClientRequest<C>, target: Target, wall: WallTime) {
        let voters = self.voters(&target);
        let mut explain = None;
        if options(&from.key_request).explain {
            let view = self.machine.ring.layout().view();
            explain = Some(explaining::begin(self.machine.node, from.forwarded_by, &target, view, voters.required));
        }
        self.state().wall = wall;
        self.state().wall_read_at = self.now;
        self.state().requests += 1;
        self.machine.held += from.key_request.len();
        let mut request = Box::new(Request {
            kind: from.kind(),
            client: Some(from.client),
            message: from.key_request,
            target,
            operation: Operation::get(),
            forwarded_by: from.forwarded_by,
            is_relayed: from.is_relayed,
            started: self.now,
            deadline: from.deadline,
            is_in_doubt: false,
            refusals: Vec::new(),
            failures: 0,
            not_before: self.now,
            explain,
        });
        if let Err(error) = self.admit(&mut request, from.repeated, &voters) {
            return self.reply(&mut request, Err(error));
        }
        // While this node is proposing for the key, the owners may disagree, so a get skips the quorum read.
        let may_read_directly =
            !request.operation.is_write() && !self.state().queues.contains_key(&request.target.stored);
        // A sick node would wait for its own replica, or for its links to a quorum.
        if may_read_directly
            && !self.has_healthier_owner(&request, &voters)
            && voters.place(self.machine.node).is_some()
        {
            self.get(request, voters)
        } else {
            self.dispatch(request)
        }
    }

    /// Whether this node is sick, and a healthy owner can take the request.
    pub(super) fn has_healthier_owner(&mut self, request: &Request<C>, voters: &Voters) -> bool {
        self.machine.peers.detector.ranking.sickness.is_some()
            && self.machine.healthy_route(request, voters, self.now).is_some()
    }

    /// Validates a request before it has any effect, and sets `request.operation`. A write also gets a timestamp if it
    /// has none. `is_retry` says that an earlier attempt of the write may have been applied.
    fn admit(&self, request: &mut Request<C>, is_retry: bool, voters: &Voters) -> Result<(), RequestError> {
        if self.machine.awaits_seed {
            return Err(RequestError::NotServing { node: self.machine.node, cause: AWAITS_SEED.to_owned() });
        }
        let Request { message, target, .. } = request;
        self.machine.ring.check_not_lost(target.stored.slice())?;
        let table = if target.bucket.table.is_some() { Some(self.table(target)?) } else { None };
        let redis = self.machine.ports.redis.as_ref();
        let operation = operation_of(message, target, &self.machine.secret, redis, table.as_ref())?;
        let is_retry = is_retry || operation.is_retry;
        let quorum = target.quorum(&options(message))?;
        if !operation.is_write() {
            request.operation = operation;
            return Ok(());
        }
        if let Change::Port(write) = &operation.change {
            write.port.rules.admit(write, &self.machine.ring)?;
        }
        // Paxos waits for a plain majority, so a request can't ask for more replicas or for certain zones.
        let majority = target.bucket.w.count().max(voters.required);
        if quorum.write_quorum() > majority || quorum.w.is_by_zone() {
            return Err(RequestError::BadQuorum { name: "w".to_owned(), wanted: quorum.write_quorum(), n: majority });
        }
        let time = self.cluster_time();
        let stamp = match message.issued() {
            Some(issued) => issued.stamp,
            // A key remembers only its recent writes. Without the first attempt's timestamp, there is no way to tell
            // whether that attempt was never applied, or was applied and forgotten.
            None if is_retry => return Err(RequestError::RetryTooLate),
            None => Stamp::next(time, Stamp::ZERO),
        };
        // Put the timestamp into the message, so that the write keeps it when forwarded.
        let new_context = None;
        message.issue(Issued { stamp, is_final: false }, new_context);
        if failpoints::is_planted(PlantedBug::ApplyOldWrites) {
            request.operation = Operation { stamp, is_retry, ..operation };
            return Ok(());
        }
        match self.machine.check_stamp(stamp, target.bucket.id, self.now, time) {
            // The timestamp is in the future. `WrongStamp` would make the client choose a new one, but deduplication
            // needs the same timestamp in all attempts.
            Err(RequestError::WrongStamp { offset_ms: 1.., .. }) if is_retry => {
                return Err(RequestError::RetryTooLate);
            }
            checked => checked?,
        }
        // Shorten the deadline, so that the write ends within `attempt_age_max` of its timestamp. After that time,
        // tombstone GC may have purged the evidence of an earlier attempt, and the write could be applied twice.
        let age = Duration::from_millis(time.0.saturating_sub(stamp.time().0));
        let time_left = self.machine.options.attempt_age_max.saturating_sub(age);
        request.deadline = request.deadline.min(self.now.after(time_left));
        request.operation = Operation { stamp, is_retry, ..operation };
        Ok(())
    }

    fn table<'t>(&self, target: &'t Target) -> Result<Table<'t>, RequestError> {
        let Some(port) = Port::of(&target.bucket, self.machine.ports.tables.as_ref()) else {
            let cause = "its program lacks the rules of DynamoDB tables".to_owned();
            return Err(RequestError::NotServing { node: self.machine.node, cause });
        };
        let retry_window_ms = retry_window_ms(self.machine.options.attempt_age_max);
        Ok(Table { port, target, now: self.cluster_time(), retry_window_ms })
    }

    /// Proposes a request if this node is its key's proposer, and otherwise forwards it to the proposer. The request
    /// waits during its backoff, and fails if no owner can propose.
    pub(super) fn dispatch(&mut self, mut request: Box<Request<C>>) {
        if !self.is_pending(&mut request) {
            return;
        }
        // A request that has waited may find its bucket deleted.
        if request.started < self.now
            && let Err(error) = self.machine.ring.check_not_deleted(&request.target.bucket)
        {
            return self.reply(&mut request, Err(error));
        }
        if self.now < request.not_before {
            return self.wait(request);
        }
        let voters = self.voters(&request.target);
        match self.machine.route(&request, &voters, self.now) {
            Ok(Route::Propose) => self.enqueue(request, voters),
            Ok(Route::Forward(node)) => {
                // The sender ranks the owners differently, and may have heard of a sickness before this node.
                if request.forwarded_by.is_some() && !request.is_relayed {
                    self.machine.peers.detector.watch(node, Concern::Late);
                }
                self.forward(request, node, None);
            }
            Ok(Route::Relay(node)) => self.forward(request, node, Some(true)),
            Err(error) => self.reply(&mut request, Err(error)),
        }
    }

    /// Sends a request to the proposer or relay `to`, or retries later if the credits for that peer are spent.
    /// `relayed` is `Some(true)` if `to` is a relay, and otherwise `None`.
    fn forward(&mut self, request: Box<Request<C>>, to: NodeId, relayed: Option<bool>) {
        let encoded = request.message.encoded();
        let len = encoded.body.len();
        if self.machine.peers.take_forward(to, len, self.now).is_err() {
            self.machine.counters.overloads.forward += 1;
            return self.retry(request);
        }
        let remaining_ms = u32::try_from(request.deadline.since(self.now).as_millis()).unwrap_or(u32::MAX).max(1);
        let repeated = request.operation.is_retry;
        let task = Task::Forward { to, len, sent: self.now, request: Some(request) };
        let operation = self.state().tasks.insert_with(|_| task);
        let item = ForwardItem { operation, kind: encoded.kind, remaining_ms, repeated, body: encoded.body, relayed };
        self.effects.push(Effect::Forward(to, item));
    }

    /// Handles a proposer's reply to a request that this node has forwarded.
    pub(in crate::coordination) fn on_forwarded(
        &mut self,
        from: NodeId,
        id: OperationId,
        outcome: Result<ClientReply, RequestError>,
    ) {
        if !matches!(self.state().tasks.get_mut(id), Some(Task::Forward { to, .. }) if *to == from) {
            return;
        }
        let Some(Task::Forward { len, request, .. }) = self.state().tasks.remove(id) else {
            return;
        };
        self.machine.peers.give_forward(from, len, self.now);
        // The request is gone if it has timed out, or has failed over to another proposer.
        let Some(mut request) = request else {
            return;
        };
        match outcome {
            // Don't try the next owner: a proposer reports a full disk only if no other owner can take over, or if too
            // few owners have room for a quorum.
            Err(error @ RequestError::DiskFull { .. }) => self.reply(&mut request, Err(error)),
            Err(error) if error.kind() == ErrorKind::RetryElsewhere => {
                request.refusals.push((from, error));
                self.dispatch(request);
            }
            // The proposer may have applied the write before it restarted.
            Err(RequestError::Restarted { .. }) => {
                request.mark_in_doubt();
                self.retry(request);
            }
            outcome => self.reply(&mut request, outcome),
        }
    }

    /// Dispatches a request again after a backoff.
    pub(super) fn retry(&mut self, mut request: Box<Request<C>>) {
        request.not_before = self.now.after(BACKOFF * (1 << request.failures.min(DOUBLINGS_MAX)));
        request.failures += 1;
        self.wait(request);
    }

    /// Parks a request. It is dispatched again at the next timer tick, or when a Prepare for its slice ends.
    pub(super) fn wait(&mut self, request: Box<Request<C>>) {
        self.state().waiting.entry(request.target.stored.slice()).or_default().push(request);
    }

    /// Times out a request that is past its deadline. Returns whether the client still waits.
    pub(super) fn is_pending(&mut self, request: &mut Request<C>) -> bool {
        if request.deadline <= self.now {
            let waited_ms = u32::try_from(self.now.since(request.started).as_millis()).unwrap_or(u32::MAX);
            let required = self.voters(&request.target).required;
            self.reply(request, Err(RequestError::TimedOut { required, acknowledged: 0, waited_ms }));
        }
        request.client.is_some()
    }

    /// Replies to the client of a request, unless the client has a reply already.
    pub(super) fn reply(&mut self, request: &mut Request<C>, outcome: Result<ClientReply, RequestError>) {
        let Some(client) = request.client.take() else {
            return;
        };
        let mut outcome = outcome.map_err(|error| self.error_of_all_attempts(request, error));
        // The acceptors of a bucket that is kept after its deletion serve this node once it knows of the deletion, also for
        // its requests from before (HISTORY.md, rule 19).
        let bucket = &request.target.bucket;
        if self.machine.ring.keeps_as_deleted(bucket) && !bucket.is_deleted() && outcome.is_ok() {
            let message = format!("the bucket {:?} was truncated or deleted during the request", bucket.name);
            let kind = if request.operation.is_write() { ErrorKind::OutcomeUnknown } else { ErrorKind::Retry };
            outcome = Err(RequestError::Other { kind, message });
        }
        if self.machine.ring.is_sealed(bucket) && outcome.is_ok() && request.operation.is_write() {
            outcome = Err(crate::ring::Ring::sealed_during_a_write(bucket));
        }
        self.state().requests -= 1;
        self.machine.held -= request.message.len();
        let reply = [Effect::Reply(client, outcome)];
        self.machine.count(request.kind, self.now.since(request.started), &reply);
        self.effects.extend(reply);
    }

    /// The error to report for a request whose last attempt has failed with `error`. If an earlier attempt may have
    /// been applied, a plain refusal would be misleading, so the client gets `QuorumUnreachable`: the outcome is
    /// unknown.
    fn error_of_all_attempts(&self, request: &Request<C>, error: RequestError) -> RequestError {
        let refuses_only_last_attempt = !error.is_ambiguous() && !error.is_definite();
        // A client would take `RetryTooLate` to mean that its hedged attempt has had no effect.
        if request.is_in_doubt && (refuses_only_last_attempt || error == RequestError::RetryTooLate) {
            let required = self.voters(&request.target).required;
            return RequestError::QuorumUnreachable { required, acknowledged: 0, failed: required };
        }
        error
    }
}
