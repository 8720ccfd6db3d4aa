//! The Paxos proposer: wins rounds, and takes gets and batches through their phases (CONSENSUS.md, "Rounds", "Writes"
//! and "Reads").
//!
//! ```text
//!   round   Begin at the local replica ─► Prepare
//!   batch   Applying ─┬─ written ───► Accepting ──► replies
//!              ▲      ├─ unchanged ─► Confirming ─► replies
//!              │      └─► Pulling ─┐      │ too few votes
//!              └───────────────────┴──────┘
//! ```
//!
//! - A *round* is the term of one proposer in one *slice* (a token range): one Prepare serves many writes.
//! - A *batch* is the requests for one key that are proposed together. To *pull* is to read the key from a quorum.
//! - A *poll* sends one request to the key's owners, the *voters*, and counts their replies.
//! - Round numbers derive from the time, and the *round floor* in the cluster metadata is their lower bound.
//! - The *cluster time* is the nodes' shared wall time. It is *verified* once a majority of the clocks has confirmed
//!   it.
//! - Each round measures TTLs by its own *lease clock*, which starts at the cluster time and never jumps.
//! - A key's record keeps *dedup entries*, the ids and outcomes of its recent writes, so that no retry applies twice.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::dispatch::Proposer;
use super::poll::{Decision, Poll};
use super::request::Request;
use super::state::{Batch, OwnRound, Phase, Purpose, Unfit, WonRound};
use super::table::retry_window_ms;
use crate::admission::usage::OutOfSpace;
use crate::consensus::messages::register::AcceptorRequest;
use crate::consensus::register::HistoryUse;
use crate::consensus::register::{DedupPolicy, LeaseClock, Outcome, Port, Proposal, Register, Round, Voters};
use crate::coordination::explaining;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::{Rank, Sickness};
use crate::limits::TRANSACTION_OUTCOME_KEPT;
use crate::message::client::{ExplainStep, RequestError};
use crate::replica::Action;
use crate::ring::Target;
use crate::store::DiskUsage;
use crate::store::ReplicaError;
use crate::time::WallTime;
use crate::version::Record;

/// The most operations of a batch. A register has room for the dedup entries of four such batches.
const BATCH_MAX: usize = 256;

/// The mean wait between two Prepares of a slice. The wait doubles while proposers keep preempting each other.
const PREPARE_BACKOFF: Duration = Duration::from_millis(20);
const DOUBLINGS_MAX: u32 = 4;

/// The round trips added to the backoff: three for this node's Prepare, pull and refused Accept, and three for the
/// rival's batch.
const BACKOFF_ROUND_TRIPS: u32 = 6;

/// A round that has lasted this long after its backoff resets the backoff.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// After a failure of the local store, this node leaves the slice's writes to the next owner for this long.
const UNFIT_FOR: Duration = Duration::from_millis(500);

impl<C> Proposer<'_, C> {
    fn round(&mut self, target: &Target) -> &mut OwnRound {
        self.state().rounds.entry(target.stored.slice()).or_default()
    }

    /// The limit on the clock offset between a node and the cluster.
    fn offset_max(&self) -> Duration {
        match Option::as_ref(&self.machine.clocks) {
            Some(clocks) => clocks.limit(),
            None => Duration::ZERO,
        }
    }

    /// Starts a quorum read. If a quorum has accepted the same record, the get needs no Prepare and writes nothing.
    pub(super) fn get(&mut self, request: Box<Request<C>>, voters: Voters) {
        // Only the local replica returns the record. The peers return just their ballots, as in a digest read.
        let action = Action::Acceptor(voters.stage, AcceptorRequest::Fetch);
        let poll = Poll::new(request.target.clone(), voters, Some(AcceptorRequest::Read), self.now);
        self.start_poll(poll, Purpose::Get(request), action);
    }

    /// Proposes a request at this node. If its key has a batch in flight, the request joins the next batch. If the node
    /// has no round for the key's slice, the request waits for a Prepare.
    pub(super) fn enqueue(&mut self, request: Box<Request<C>>, voters: Voters) {
        if let Some(queue) = self.state().queues.get_mut(&request.target.stored) {
            return queue.push(request);
        }
        let Some(round) = self.won_round(&request.target, &voters) else {
            self.prepare(&request.target, &voters);
            return self.wait(request);
        };
        let target = request.target.clone();
        // The empty queue marks the key as having a batch in flight.
        self.state().queues.insert(target.stored.clone(), Vec::new());
        self.propose(target, voters, Batch::new(round, vec![request]));
    }

    /// The round that this node has won for a key's slice; `None` if the node must prepare a new round. A round ends
    /// when the layout or the round floor changes, or when its lease clock drifts from the cluster time.
    fn won_round(&mut self, target: &Target, voters: &Voters) -> Option<WonRound> {
        let now = self.now;
        let offset_max = self.offset_max();
        let floor_ms = self.round_floor_ms();
        let time = self.verified_time();
        let own_round = self.round(target);
        let won = own_round.won.as_mut().filter(|won| won.stage == voters.stage)?;
        let mut is_current = own_round.floor_ms == floor_ms;
        // Without a verified time the lease clock can't be checked for drift, so the round is returned without a clock.
        let mut clock = None;
        if time != WallTime::UNKNOWN {
            let lease_clock = won.clock.get_or_insert(LeaseClock::new(now, time));
            is_current &= lease_clock.follows(now, time, offset_max);
            clock = won.clock;
        }
        if is_current {
            return Some(WonRound { clock, ..*won });
        }
        // No rival has ended the round, so the next one needs no backoff.
        *own_round = OwnRound { unfit: own_round.unfit.take(), ..OwnRound::default() };
        None
    }

    /// The lower bound for new rounds, in milliseconds since 1970. Creating, truncating or restoring a linearizable
    /// bucket raises the bound.
    pub(super) fn round_floor_ms(&self) -> u64 {
        if failpoints::is_planted(PlantedBug::IgnoreTheRoundFloor) {
            return 0;
        }
        self.machine.ring.layout().state().epoch.metadata.round_floor_ms
    }

    /// The current time, from which the number of a new round is derived.
    ///
    /// Clients see Paxos ballots as versions, so a key's ballots must never decrease. After a truncation or a restore,
    /// the owners no longer know the key's earlier ballots, and only the clock keeps new rounds above those ballots.
    ///
    /// Returns `None` if the key has other owners and no peer has reported its time yet: a wrong local clock could put
    /// the round years ahead.
    fn round_time(&self, voters: &Voters) -> Option<WallTime> {
        let estimate = self.cluster_time();
        // `passed_time` uses the peers' clocks too, so that one fast clock can't put the result into the future.
        if let Some(clocks) = Option::as_ref(&self.machine.clocks)
            && let Some(checked_time) = clocks.passed_time(self.now, estimate)
        {
            return Some(checked_time);
        }
        let is_only_owner = voters.all().len() == 1;
        if is_only_owner { Some(estimate) } else { None }
    }

    /// Prepares a round for a key's slice, unless a Prepare is in flight, or the backoff has not ended.
    pub(super) fn prepare(&mut self, target: &Target, voters: &Voters) {
        let now = self.now;
        let own_round = self.round(target);
        if own_round.is_preparing || now < own_round.not_before {
            return;
        }
        // Over stalled links, a Prepare would arrive late, and preempt the owner that has taken over.
        let ranking = &self.machine.peers.detector.ranking;
        if ranking.sickness == Some(Sickness::Network)
            && !voters.is_quorum(voters.places(|owner| ranking.rank(owner) != Rank::Silent))
        {
            return;
        }
        let Some(time) = self.round_time(voters) else {
            return;
        };
        let floor_ms = self.round_floor_ms();
        // A pseudo-random factor from 0.5 to 1.5, in 256ths, so that rival proposers don't retry in step.
        let random = xxh3_64_with_seed(&now.as_micros().to_be_bytes(), self.machine.node.0) as u32;
        let jitter_256ths = 128 + random % 256;
        let travel_time = BACKOFF_ROUND_TRIPS * self.quorum_round_trip(voters);
        let own_round = self.round(target);
        let has_prepared_recently = now.since(own_round.prepared) < STEADY_AFTER + travel_time;
        own_round.streak = if has_prepared_recently { (own_round.streak + 1).min(DOUBLINGS_MAX) } else { 0 };
        let backoff = PREPARE_BACKOFF * 2_u32.pow(own_round.streak) + travel_time;
        own_round.not_before = now.after(backoff * jitter_256ths / 256);
        own_round.prepared = now;
        own_round.is_preparing = true;
        own_round.won = None;
        own_round.floor_ms = floor_ms;
        let round_above_rivals = own_round.refused.next();
        let round_from_clock = Round::at(time.max(WallTime(floor_ms)));
        let lowest_round = round_above_rivals.max(round_from_clock);
        // The local replica picks the round and syncs its promise first. Only then does the Prepare go to the peers.
        let begin = Action::Acceptor(voters.stage, AcceptorRequest::Begin(lowest_round));
        self.machine.counters.consensus.prepares += 1;
        self.start_poll(Poll::new(target.clone(), voters.clone(), None, now), Purpose::Prepare, begin);
    }

    /// The round trip to the farthest owner of the nearest majority.
    fn quorum_round_trip(&self, voters: &Voters) -> Duration {
        let ranking = &self.machine.peers.detector.ranking;
        let mut round_trips = Vec::from_iter(voters.all().iter().map(|place| ranking.round_trip(voters.node(place))));
        round_trips.sort_unstable();
        round_trips.get(round_trips.len() / 2).copied().unwrap_or_default()
    }

    /// Sends a batch, without its timed-out requests, to the local replica, which applies the operations to the key's
    /// record. The peers are asked only after the local replica has replied.
    fn propose(&mut self, target: Target, voters: Voters, mut batch: Batch<C>) {
        self.unblock(&target.stored, &mut batch.requests, BATCH_MAX);
        batch.requests.retain_mut(|request| self.is_pending(request));
        if batch.requests.is_empty() {
            return self.next_batch(&target);
        }
        batch.phase = Phase::Applying;
        // `time` decides whether the stored value has expired. New TTLs count from `lease_start`, which is later than
        // `time` if the pull has shown that this node's clock lags.
        let mut time = WallTime::UNKNOWN;
        let mut lease_start = WallTime::UNKNOWN;
        if let Some(clock) = batch.clock {
            time = clock.time(self.now);
            lease_start = clock.lease_start(self.now, batch.quorum_time, self.offset_max());
        }
        // The target of a busy key passes from batch to batch, and may have an old policy.
        let policy = Arc::clone(self.machine.ring.bucket_of(target.bucket.id).unwrap_or(&target.bucket));
        let mut proposal = Proposal {
            round: batch.round,
            operations: batch.requests.iter().map(|request| request.operation.clone()).collect(),
            pulled: batch.pulled.clone(),
            must_write: batch.must_write,
            time,
            lease_start,
            renews_expiry: false,
            // The clocks of two nodes may each be off by `offset_max`, in opposite directions.
            skew_ms: 2 * self.offset_max().as_millis() as u64,
            attempt_age_ms: self.machine.options.attempt_age_max.as_millis() as u64,
            dedup: DedupPolicy::of_keys(self.machine.options.attempt_age_max.as_millis() as u64),
            out_of_space: self.out_of_space(&target, &voters),
            table: None,
            history: policy.history_number,
            history_use: if policy.has_history() { HistoryUse::Lasting } else { HistoryUse::Temporary },
        };
        let clocks = Option::as_ref(&self.machine.clocks);
        if target.bucket.holds_transactions() {
            let steady = clocks.and_then(|clocks| clocks.steady_time(TRANSACTION_OUTCOME_KEPT, self.now));
            let is_steady = steady.is_some_and(|steady| time.0 <= steady.0.saturating_add(proposal.skew_ms));
            proposal.renews_expiry = !is_steady && !failpoints::is_planted(PlantedBug::ExpireOutcomesAfterAJump);
        }
        if target.bucket.table.is_some() {
            // The target of a busy key passes from batch to batch, and so may have an old schema.
            let bucket = self.machine.ring.bucket_of(target.bucket.id).unwrap_or(&target.bucket);
            proposal.table = Port::of(bucket, self.machine.ports.tables.as_ref());
            // Keep entries for `skew_ms` longer, so that evicting an old entry never refuses a retry within the window.
            let window_ms = retry_window_ms(self.machine.options.attempt_age_max) + proposal.skew_ms;
            let before_jumps = clocks.and_then(|clocks| {
                clocks.time_before_jumps(Duration::from_millis(window_ms), self.now, self.cluster_time())
            });
            proposal.dedup = DedupPolicy::of_items(window_ms).after_jumps_from(before_jumps);
            if self.machine.ring.active_version() >= crate::message::hello::VERSION_OF_2_0 {
                proposal.dedup = proposal.dedup.packed();
            }
        }
        let action = Action::Propose(voters.stage, Box::new(proposal));
        self.start_poll(Poll::new(target, voters, None, self.now), Purpose::Batch(batch), action);
    }

    /// The reason why a batch must refuse writes that grow the value: a full disk or an exceeded quota. `None` if there
    /// is room.
    fn out_of_space(&mut self, target: &Target, voters: &Voters) -> Option<OutOfSpace> {
        let now = self.now;
        // The local disk may be the full one: a node with a full disk still proposes if no other owner can.
        if let Some(&RequestError::DiskFull { node, free_bytes, reserve_bytes }) = self.round(target).unfit_cause(now) {
            return Some(OutOfSpace::Disk(node, DiskUsage { data_bytes: 0, free_bytes, reserve_bytes }));
        }
        let allows_fallbacks = false;
        self.machine.out_of_space(target, voters.required, allows_fallbacks)
    }

    /// Ends the batch of a key, and proposes the requests that have queued behind it.
    pub(super) fn next_batch(&mut self, target: &Target) {
        let mut requests = self.state().queues.remove(&target.stored).unwrap_or_default();
        if requests.is_empty() {
            return;
        }
        let voters = self.voters(target);
        let round =
            if self.has_healthier_owner(&requests[0], &voters) { None } else { self.won_round(target, &voters) };
        let Some(round) = round else {
            for request in requests {
                self.dispatch(request);
            }
            return;
        };
        let rest = requests.split_off(requests.len().min(BATCH_MAX));
        self.state().queues.insert(target.stored.clone(), rest);
        self.propose(target.clone(), voters, Batch::new(round, requests));
    }

    /// Continues the get, Prepare or batch that has waited for a poll. A get that its quorum read could not answer goes
    /// to the proposer.
    pub(super) fn decided(&mut self, poll: &Poll, purpose: Purpose<C>, decision: Decision) {
        match purpose {
            Purpose::Get(mut request) => {
                let skips_quorum = failpoints::is_planted(PlantedBug::DrainAnUnchosenWrite)
                    && request.wants_outbox()
                    && !poll.record.is_empty();
                if (decision == Decision::Quorum || skips_quorum)
                    && let Some(outcome) = self.read(&poll.record, &request)
                {
                    self.finish(&mut request, Ok(outcome), poll);
                } else {
                    self.dispatch(request);
                }
            }
            Purpose::Prepare => self.prepared(poll, decision),
            Purpose::Batch(batch) => self.batch_decided(poll, batch, decision),
        }
    }

    /// The outcome of a get on a record that a quorum has confirmed. Returns `None` if the get must go through the
    /// proposer instead, because:
    ///
    /// - the record can't be decoded;
    /// - the value may have expired, which only the proposer may decide;
    /// - the key has the outbox of an ended history, which the proposer drops;
    /// - the key has an intent, for which requests wait at the proposer; or
    /// - the get is for the change feed, which has logged a write with a higher ballot than the record's.
    fn read(&self, record: &Bytes, request: &Request<C>) -> Option<Outcome> {
        let record = if record.is_empty() { Record::new() } else { Record::decode_unchecked(record).ok()? };
        let register = Register::to_read(&record)?;
        if request.operation.knows_vote_above(record.stamp())
            || register.has_ended_outbox(request.target.bucket.history_number)
        {
            return None;
        }
        register.read(self.verified_time())
    }

    /// Records the result of a Prepare, and dispatches the requests that have waited for the round.
    fn prepared(&mut self, poll: &Poll, decision: Decision) {
        let own_round = self.round(&poll.target);
        own_round.is_preparing = false;
        own_round.refused = own_round.refused.max(poll.refused.unwrap_or_default());
        if decision == Decision::Quorum
            && let Some(AcceptorRequest::Prepare(round)) = &poll.request
        {
            own_round.won = Some(WonRound { round: *round, stage: poll.voters.stage, clock: None });
        }
        // Open a queue for each key first, so that all its waiting requests form one batch.
        let mut gathering = Vec::new();
        for request in self.state().waiting.remove(&poll.target.stored.slice()).unwrap_or_default() {
            if !self.state().queues.contains_key(&request.target.stored) {
                self.state().queues.insert(request.target.stored.clone(), Vec::new());
                gathering.push(request.target.clone());
            }
            self.dispatch(request);
        }
        for target in gathering {
            self.next_batch(&target);
        }
    }

    /// Moves a batch to its next phase, or ends the batch.
    fn batch_decided(&mut self, poll: &Poll, mut batch: Batch<C>, decision: Decision) {
        // An acceptor has refused, so the batch's round is over.
        if let Some(promise) = poll.refused {
            let own_round = self.round(&poll.target);
            own_round.refused = own_round.refused.max(promise);
            if own_round.won.is_some_and(|won| won.round == batch.round) {
                own_round.won = None;
                self.machine.counters.consensus.preemptions += 1;
            }
        }
        match (batch.phase, decision) {
            (Phase::Pulling, Decision::Quorum) => {
                batch.pulled = Some(poll.record.clone());
                batch.quorum_time = poll.time;
                self.propose(poll.target.clone(), poll.voters.clone(), batch);
            }
            // Too few owners have voted for the local record, so write it again under a new ballot.
            (Phase::Confirming, Decision::NoQuorum) if poll.refused.is_none() => {
                self.machine.counters.consensus.rewrites += 1;
                batch.must_write = true;
                self.propose(poll.target.clone(), poll.voters.clone(), batch);
            }
            (Phase::Confirming | Phase::Accepting, Decision::Quorum) => self.batch_succeeded(poll, batch),
            (Phase::Applying, _) | (_, Decision::NoQuorum) => self.batch_failed(poll, batch),
        }
    }

    fn batch_succeeded(&mut self, poll: &Poll, batch: Batch<C>) {
        for (mut request, outcome) in batch.requests.into_iter().zip(batch.outcomes) {
            if let Ok(outcome) = &outcome
                && let Some(owner) = outcome.blocked_by()
            {
                self.block(request, owner.clone());
            } else {
                self.finish(&mut request, outcome, poll);
            }
        }
        if failpoints::is_planted(PlantedBug::JoinASentBatch) {
            self.answer_queued_gets(poll);
        }
        self.next_batch(&poll.target);
    }

    /// A deliberate bug, which tests switch on to prove that they detect stale reads. Answers the queued gets from the
    /// record of the finished batch, although that record was proposed before the gets arrived.
    fn answer_queued_gets(&mut self, poll: &Poll) {
        let Some((record, _)) = poll.request.as_ref().and_then(AcceptorRequest::as_accept) else {
            return;
        };
        let mut queue = self.state().queues.remove(&poll.target.stored).unwrap_or_default();
        for request in queue.iter_mut().filter(|request| !request.operation.is_write()) {
            if let Some(outcome) = self.read(record, request) {
                self.finish(request, Ok(outcome), poll);
            }
        }
        self.state().queues.insert(poll.target.stored.clone(), queue);
    }

    /// Retries the requests of a failed batch, and then the requests queued behind it. In the other order, the queued
    /// writes could evict the dedup entries that the retries need.
    fn batch_failed(&mut self, poll: &Poll, mut batch: Batch<C>) {
        // Some owners may have accepted the record, so the writes may still take effect.
        if batch.phase == Phase::Accepting && !poll.is_ruled_out() {
            batch.mark_in_doubt();
        }
        let queued = self.state().queues.remove(&poll.target.stored).unwrap_or_default();
        for request in batch.requests.into_iter().chain(queued) {
            // After a refusal the request needs no backoff of its own, since the next Prepare has one.
            if poll.refused.is_some() { self.dispatch(request) } else { self.retry(request) }
        }
    }

    /// Handles a failure of the local replica to begin a round or to apply a batch.
    ///
    /// After a restart or a store error, the batch may have been written, so its retries must be deduplicated. If the
    /// store is full, rebuilding, unresponsive or corrupt, this node lets the next owner propose for the slice until
    /// `UNFIT_FOR` has passed.
    pub(super) fn failed_locally(&mut self, target: &Target, purpose: &mut Purpose<C>, error: &ReplicaError) {
        let node = self.machine.node;
        let cause = match (error, purpose) {
            (
                ReplicaError::Restarted | ReplicaError::StoreFailed(_) | ReplicaError::BucketClosed,
                Purpose::Batch(batch),
            ) => {
                return batch.mark_in_doubt();
            }
            (ReplicaError::DiskFull(disk), _) => RequestError::disk_full(node, *disk),
            (ReplicaError::Rebuilding | ReplicaError::Silent | ReplicaError::Corrupt, _) => {
                RequestError::NotServing { node, cause: format!("its store can't propose: {error}") }
            }
            _ => return,
        };
        self.round(target).unfit = Some(Unfit { until: self.now.after(UNFIT_FOR), cause });
    }

    fn finish(&mut self, request: &mut Request<C>, outcome: Result<Outcome, RequestError>, poll: &Poll) {
        // If the client has asked for a trace, add the owners that formed the quorum.
        if let Some(explain) = &mut request.explain {
            for place in poll.agreeing().iter() {
                let step = if poll.is_read() { ExplainStep::Same } else { ExplainStep::Stored };
                explaining::note(explain, poll.voters.node(place), self.now.since(request.started), step);
            }
        }
        let reply = match outcome {
            Ok(outcome) => request.reply_to(outcome, poll, &self.machine.secret),
            // The write's timestamp is too old for deduplication. But this is the first attempt, and a client that
            // still waits for this reply has sent no retry with an effect, so nothing has been applied. `WrongStamp` tells
            // the client to resend with a new timestamp.
            Err(RequestError::RetryTooLate) if !request.operation.is_retry => {
                let time_ms = self.cluster_time().0;
                let age_ms = time_ms.saturating_sub(request.operation.stamp.time().0).max(1);
                Err(RequestError::WrongStamp { offset_ms: -age_ms.cast_signed(), time_ms })
            }
            Err(error) => Err(error),
        };
        self.reply(request, reply);
    }
}
