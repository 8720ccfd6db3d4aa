//! Drives polls: sends their requests, and handles replies, broken links and timeouts.
//!
//! - A *poll* sends one request to the owners of a key, which are its Paxos acceptors, and counts their replies.
//! - A poll's *purpose* is the get, Prepare or batch of operations that waits for the result. The purpose is `None`
//!   once the poll is *decided*: it has reached a quorum, or has failed.
//! - A *task* is a poll, or a client's request that this node has forwarded to another proposer.
//! - A *pull* is a quorum read by which a proposer fetches a key's newest record before it writes.
//! - A *place* is an owner's index in the preference list. `Places` is a set: `and` intersects, and `or` unites.
//! - A request to a peer holds flow-control *credits* until the reply.

use super::dispatch::Proposer;
use super::poll::{Decision, Poll};
use super::request::Request;
use super::state::{Phase, Purpose, Task};
use crate::consensus::messages::register::{AcceptorItem, AcceptorReply, AcceptorRequest};
use crate::consensus::register::{Proposed, Stage};
use crate::coordination::peers::NoCredit;
use crate::coordination::step::Effect;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::{Concern, LATE_AFTER};
use crate::node::{NodeId, OperationId};
use crate::replica::{Action, Command, ReplicaReply};
use crate::ring::Target;
use crate::ring::quorum::Places;
use crate::store::Address;
use crate::store::Durability;
use crate::store::ReplicaError;

impl<C> Proposer<'_, C> {
    /// Registers a poll, and sends its first `action` to the local replica.
    pub(super) fn start_poll(&mut self, poll: Poll, purpose: Purpose<C>, action: Action) {
        let id = self.state().tasks.insert_with(|_| Task::Poll(Box::new(poll), Some(purpose)));
        self.update_poll(id, |this, poll, _| this.execute(id, poll, action));
    }

    /// Runs `update` on the poll `id`, then asks further owners if needed, and acts on the decision if there is one. A
    /// decided poll is removed once its last reply is in. Does nothing if there is no poll with this id.
    fn update_poll(&mut self, id: OperationId, update: impl FnOnce(&mut Self, &mut Poll, &mut Option<Purpose<C>>)) {
        // The poll leaves the task table until `give_back`, so that `update` can borrow both `self` and the poll.
        let Some(Task::Poll(mut poll, mut purpose)) =
            self.state().tasks.lend(id, |task| matches!(task, Task::Poll(..)))
        else {
            return;
        };
        update(self, &mut poll, &mut purpose);
        if purpose.is_some()
            && let Some(decision) = self.advance(id, &mut poll)
            && let Some(purpose) = purpose.take()
        {
            self.decided(&poll, purpose, decision);
        }
        let is_over = purpose.is_none() && poll.in_flight.is_empty();
        self.state().tasks.give_back(id, Task::Poll(poll, purpose));
        if is_over {
            self.state().tasks.remove(id);
        }
    }

    /// Sends a poll's request to as many further owners as the poll needs, sick owners last. Returns the
    /// poll's decision, or `None` while the poll must wait for replies.
    fn advance(&mut self, id: OperationId, poll: &mut Poll) -> Option<Decision> {
        let Some(request) = &poll.request else {
            // The request to the peers can't be built until the local replica has replied. A reply that left no request
            // means that the local replica has failed.
            return if poll.in_flight.is_empty() { Some(Decision::NoQuorum) } else { None };
        };
        let age = self.now.since(poll.began);
        // Prepares and Accepts go to all owners. Reads and pulls go to just a quorum, until they become slow.
        let asks_all =
            matches!(request, AcceptorRequest::Prepare(_)) || request.as_accept().is_some() || age >= LATE_AFTER;
        let unasked = poll.voters.all().without(poll.in_flight.or(poll.replied));
        let ranking = &self.machine.peers.detector.ranking;
        let healthy = poll.voters.places(|owner| ranking.is_healthy(owner));
        for place in unasked.and(healthy).iter().chain(unasked.without(healthy).iter()) {
            let likely_to_reply = poll.in_flight.and(healthy);
            let is_needed = !poll.is_enough(likely_to_reply);
            if asks_all || is_needed {
                self.ask(id, poll, place, is_needed);
            }
        }
        // A peer whose disk hangs keeps its link, so the wait needs a time limit.
        let is_overdue = age >= self.machine.options.silent_after;
        let awaited = if is_overdue { Places::default() } else { poll.in_flight };
        let decision = poll.decision(awaited);
        // If only a sick owner could still outvote the others, a retry among the healthy owners is faster. The sick
        // owner does not count as down, since that could make a quorum of unrecovered stores.
        let awaits_only_sick = !awaited.is_empty() && awaited.and(healthy).is_empty();
        if decision.is_none() && awaits_only_sick && poll.is_contested() && poll.voters.is_quorum(healthy) {
            return Some(Decision::NoQuorum);
        }
        decision
    }

    /// Sends the request of a poll to the owner at `place`, unless flow control has no credits left for that owner.
    ///
    /// `is_needed` says that the quorum depends on this owner. A peer that is not needed and has stopped replying may
    /// be skipped, since an unanswered request keeps its poll in memory.
    fn ask(&mut self, id: OperationId, poll: &mut Poll, place: usize, is_needed: bool) {
        let owner = poll.voters.node(place);
        let Some(request) = poll.request.clone() else {
            return;
        };
        if owner == self.machine.node {
            return self.execute(id, poll, Action::Acceptor(poll.voters.stage, request));
        }
        let credit = self.machine.peers.take_replica(owner, request.payload_len(), self.now, is_needed);
        // The owner is up but overloaded. The poll must not treat it as down, since it may have the newest record.
        if credit == Err(NoCredit::Spent) && self.machine.peers.detector.check(owner).is_ok() {
            poll.has_busy_owner = true;
        }
        if credit.is_ok() {
            poll.in_flight.insert(place);
            self.send(owner, id, &poll.target, poll.voters.stage, request);
        }
    }

    /// Sends an action of a poll to the local replica.
    fn execute(&mut self, operation: OperationId, poll: &mut Poll, action: Action) {
        let local_place = poll.voters.places(|owner| owner == self.machine.node);
        poll.in_flight = poll.in_flight.or(local_place);
        self.effects.push(Effect::Execute(Box::new(Command {
            requester: (),
            operation,
            key: poll.target.stored.clone(),
            rule: poll.target.bucket.conflict,
            durability: Durability::Synced,
            stands_in_for: None,
            action,
        })));
    }

    fn send(&mut self, to: NodeId, operation: OperationId, target: &Target, stage: Stage, request: AcceptorRequest) {
        let address = Address { bucket: target.bucket.id, key: target.key.clone() };
        let knows_deletion = self.machine.ring.keeps_as_deleted(&target.bucket).then_some(true);
        self.effects.push(Effect::Acceptor(to, AcceptorItem { operation, address, stage, request, knows_deletion }));
    }

    /// Passes a reply of the local replica to the poll `id`.
    pub(in crate::coordination) fn on_local(&mut self, id: OperationId, reply: ReplicaReply) {
        match reply {
            ReplicaReply::Acceptor(reply) => self.on_acceptor(self.machine.node, id, reply),
            ReplicaReply::Proposed(proposed) => {
                self.update_poll(id, |this, poll, purpose| this.on_proposed(id, poll, purpose, *proposed))
            }
            _ => {}
        }
    }

    /// Starts the next phase of a batch, after the local replica has tried to apply the batch to its record:
    ///
    /// - If the record has changed, the owners are asked to accept the new record.
    /// - If the replica first needs the newest record of a quorum, the proposer pulls that record.
    /// - If the record is unchanged, a quorum read must confirm that the record is current before clients get replies.
    fn on_proposed(&mut self, id: OperationId, poll: &mut Poll, purpose: &mut Option<Purpose<C>>, proposed: Proposed) {
        let Some(Purpose::Batch(batch)) = purpose else {
            return;
        };
        poll.began = self.now;
        match proposed {
            Proposed::Written(record, outcomes, evicted) => {
                batch.phase = Phase::Accepting;
                batch.outcomes = outcomes;
                // The local replica votes for its own record without being asked.
                poll.request = Some(AcceptorRequest::accept(record, batch.accept_reason(), evicted));
            }
            Proposed::NeedsPull(local_ballot) => {
                batch.phase = Phase::Pulling;
                self.machine.counters.consensus.pulls += 1;
                self.begin_request(id, poll, AcceptorRequest::Pull(batch.round, local_ballot));
            }
            Proposed::Unchanged(ballot, outcomes) => {
                batch.phase = Phase::Confirming;
                batch.outcomes = outcomes;
                poll.wanted = Some(ballot);
                self.begin_request(id, poll, AcceptorRequest::Read);
                if failpoints::is_planted(PlantedBug::FailLocally)
                    && let Some(purpose) = purpose.take()
                {
                    self.decided(poll, purpose, Decision::Quorum);
                }
            }
        }
    }

    /// Sets the request of a poll, and sends it to the local replica. [`Self::advance`] asks the other owners.
    fn begin_request(&mut self, id: OperationId, poll: &mut Poll, request: AcceptorRequest) {
        self.execute(id, poll, Action::Acceptor(poll.voters.stage, request.clone()));
        poll.request = Some(request);
    }

    /// Counts the reply of the acceptor `from`, local or remote, towards the poll `id`. Ignores the reply unless the
    /// poll has a request in flight to that acceptor.
    pub(in crate::coordination) fn on_acceptor(&mut self, from: NodeId, id: OperationId, reply: AcceptorReply) {
        self.update_poll(id, |this, poll, purpose| {
            let Some(place) = poll.voters.place(from) else {
                return;
            };
            let was_in_flight = poll.in_flight.remove(place);
            if !was_in_flight {
                return;
            }
            if from == this.machine.node {
                this.on_local_reply(poll, purpose, &reply);
            } else if this.machine.peers.is_linked(from) {
                // Release the flow-control credits that `ask` has taken for this request.
                let sent_len = poll.request.as_ref().map_or(0, AcceptorRequest::payload_len);
                this.machine.peers.give_replica(from, sent_len, this.now);
            }
            // The acceptor can't read its record of the key until a repair replaces that record.
            if matches!(reply, AcceptorReply::Failed(ReplicaError::Corrupt)) {
                this.machine.repair_at(from, None, poll.target.clone(), this.now, this.effects);
            }
            poll.count(place, reply);
        });
    }

    /// Handles the reply of the local acceptor. For a get, the reply has the ballot that the other owners must confirm.
    /// For a Prepare, the reply has the round that they are asked to promise.
    fn on_local_reply(&mut self, poll: &mut Poll, purpose: &mut Option<Purpose<C>>, reply: &AcceptorReply) {
        match (reply, purpose) {
            (AcceptorReply::Holds { ballot, .. }, Some(Purpose::Get(_))) => poll.wanted = Some(*ballot),
            // The Prepare goes to the peers only now that this node has synced its own promise. If a peer then loses
            // its disk and forgets the round, the peer can learn the round again from this node.
            (AcceptorReply::Granted(_, round), Some(Purpose::Prepare)) => {
                poll.request = Some(AcceptorRequest::Prepare(*round));
                poll.began = self.now;
            }
            // The local replica has failed before any peer was asked.
            (AcceptorReply::Failed(error), Some(purpose)) if poll.request.is_none() => {
                self.failed_locally(&poll.target, purpose, error);
            }
            _ => {}
        }
    }

    /// Fails all requests in flight to `node`: a peer whose link is down, or this node after a restart of its replica.
    /// Requests that were forwarded to the peer are dispatched again.
    ///
    /// `has_drained` says that the peer has shut down gracefully, and has replied to every write that it has applied.
    /// Otherwise a forwarded write may have been applied, and its retry must be deduplicated.
    pub(in crate::coordination) fn on_down(&mut self, node: NodeId, has_drained: bool) {
        let error = if node == self.machine.node { ReplicaError::Restarted } else { ReplicaError::Unreachable };
        for id in self.state().tasks.ids_where(|_any_task| true) {
            self.on_acceptor(node, id, AcceptorReply::Failed(error.clone()));
        }
        for id in self.state().tasks.ids_where(|task| matches!(task, Task::Forward { to, .. } if *to == node)) {
            if let Some(Task::Forward { request: Some(mut request), .. }) = self.state().tasks.remove(id) {
                if !has_drained {
                    request.mark_in_doubt();
                }
                self.dispatch(request);
            }
        }
    }

    /// Runs on a timer: times out requests, has slow peers probed, and dispatches the waiting requests again.
    pub(in crate::coordination) fn sweep(&mut self) {
        if self.state().operations() == 0 {
            return;
        }
        // Time out the requests that are queued behind a batch.
        let mut queues = std::mem::take(&mut self.state().queues);
        for queue in queues.values_mut() {
            queue.retain_mut(|request| self.is_pending(request));
        }
        self.state().queues = queues;
        let now = self.now;
        let ranking = &self.machine.peers.detector.ranking;
        let is_slow = |task: &Task<C>| match task {
            Task::Poll(poll, Some(_undecided)) => now.since(poll.began) >= LATE_AFTER,
            Task::Forward { to, sent, request: Some(request), .. } => {
                // A request that was forwarded to this node may have been late at its sender already.
                let is_second_hop_to_unhealthy = request.forwarded_by.is_some() && !ranking.is_healthy(*to);
                is_second_hop_to_unhealthy || now.since(*sent) >= LATE_AFTER
            }
            Task::Poll(_, None) | Task::Forward { request: None, .. } => false,
        };
        for id in self.machine.linearizable.tasks.ids_where(is_slow) {
            // The task is a poll or a forwarded request, so only one of these two calls has an effect.
            self.update_poll(id, Self::sweep_poll);
            self.sweep_forward(id);
        }
        self.sweep_blocked();
        for request in std::mem::take(&mut self.state().waiting).into_values().flatten() {
            self.dispatch(request);
        }
    }

    /// Has the monitor probe the owners for which a slow poll waits, and abandons the poll if nobody needs its result.
    /// A local replica that stays silent for too long counts as failed.
    fn sweep_poll(&mut self, poll: &mut Poll, purpose: &mut Option<Purpose<C>>) {
        for place in poll.in_flight.iter() {
            self.machine.peers.detector.watch(poll.voters.node(place), Concern::Late);
        }
        let Some(undecided) = purpose else {
            return;
        };
        let is_needed = self.time_out_requests(poll, undecided);
        let awaits_local_replica = poll.request.is_none();
        if awaits_local_replica {
            if self.now.since(poll.began) >= self.machine.options.silent_after {
                self.failed_locally(&poll.target, undecided, &ReplicaError::Silent);
            }
        } else if !is_needed && let Some(purpose) = purpose.take() {
            self.decided(poll, purpose, Decision::NoQuorum);
        }
    }

    /// Times out the overdue requests of a poll. Returns whether the poll's result is still needed.
    fn time_out_requests(&mut self, poll: &Poll, purpose: &mut Purpose<C>) -> bool {
        match purpose {
            Purpose::Get(request) => self.is_pending(request) && !self.has_healthier_owner(request, &poll.voters),
            Purpose::Batch(batch) => {
                let mut has_waiting_client = false;
                for request in &mut batch.requests {
                    if self.is_pending(request) {
                        has_waiting_client = true;
                    }
                }
                has_waiting_client
            }
            // A Prepare has no client. Its result is needed unless a layout change may have altered the quorums.
            Purpose::Prepare => poll.voters.stage == self.voters(&poll.target).stage,
        }
    }

    /// Has the monitor probe the proposer of a slow forwarded request, and fails over if that proposer is not healthy.
    fn sweep_forward(&mut self, id: OperationId) {
        let Some(Task::Forward { to, len, sent, mut request }) =
            self.state().tasks.lend(id, |task| matches!(task, Task::Forward { .. }))
        else {
            return;
        };
        // Only the request is abandoned. The task stays, so that a late reply still returns the flow-control credits.
        let mut abandoned = None;
        if let Some(forwarded) = &mut request {
            self.machine.peers.detector.watch(to, Concern::Late);
            if !self.is_pending(forwarded) || self.is_replaced(to, forwarded) {
                abandoned = request.take();
            }
        }
        self.state().tasks.give_back(id, Task::Forward { to, len, sent, request });
        if let Some(mut request) = abandoned {
            request.mark_in_doubt();
            self.dispatch(request);
        }
    }

    /// Whether `proposer` is unreachable, unhealthy or isolated, and a healthy owner can propose or relay the request.
    fn is_replaced(&mut self, proposer: NodeId, request: &Request<C>) -> bool {
        // Fast path: under overload all forwarded requests are late, and computing their voters would slow each sweep.
        if self.machine.has_good_link(proposer) && self.machine.peers.detector.ranking.bad_links.is_empty() {
            return false;
        }
        let voters = self.voters(&request.target);
        let is_isolated = self.machine.peers.detector.ranking.is_isolated(proposer, voters.proposer_nodes());
        if self.machine.has_good_link(proposer) && !is_isolated {
            return false;
        }
        self.machine.healthy_route(request, &voters, self.now).is_some()
    }
}
