//! Rounds, batches and gets: which poll follows which (CONSENSUS.md, "Rounds", "Writes" and "Reads").
//!
//! ```text
//!   round   Begin at the own replica ─► Prepare
//!   batch   the own replica applies it ─┬─ written ─► Accept ─► replies
//!                ▲                      ├─ unchanged ─► Read ─► replies
//!                │                      └─ Pull ─┐       │ too few votes
//!                └───────────────────────────────┴───────┘
//! ```

use std::time::Duration;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::dispatch::Proposer;
use super::poll::Poll;
use super::request::Request;
use super::state::{Batch, OwnRound, Purpose, WonRound};
use crate::clock_offset::ClockOffsets;
use crate::coordination::explaining;
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{ExplainStep, RequestError};
use crate::message::register::AcceptorRequest;
use crate::register::{LeaseClock, Outcome, Proposal, Register, Round, Voters};
use crate::replica::{Action, ReplicaError};
use crate::ring::Target;
use crate::store::DiskUsage;
use crate::time::WallTime;
use crate::usage::Shortage;
use crate::version::Record;

/// The most operations of a batch. A register has room for the dedup entries of four such batches.
const BATCH_MAX: usize = 256;

/// The mean wait between two Prepares of a slice. It doubles four times while proposers preempt each other.
const PREPARE_BACKOFF: Duration = Duration::from_millis(20);

/// A round that has lasted this long resets the backoff.
const STEADY_AFTER: Duration = Duration::from_secs(1);

/// How long the next owner gets the writes of a slice for which the local store can't propose.
const UNFIT_FOR: Duration = Duration::from_millis(500);

impl<C> Proposer<'_, C> {
    fn round(&mut self, target: &Target) -> &mut OwnRound {
        self.state().rounds.entry(target.stored.slice()).or_default()
    }

    /// The largest offset of a node's cluster time.
    fn offset_max(&self) -> Duration {
        Option::as_ref(&self.machine.clocks).map_or(Duration::ZERO, ClockOffsets::limit)
    }

    pub(super) fn get(&mut self, request: Box<Request<C>>, voters: Voters) {
        let action = Action::Acceptor(voters.stage, AcceptorRequest::Fetch);
        let poll = Poll::new(request.target.clone(), voters, Some(AcceptorRequest::Read), self.now);
        self.start_poll(poll, Purpose::Get(request), action);
    }

    /// Adds a request to the next batch of its key.
    pub(super) fn enqueue(&mut self, request: Box<Request<C>>, voters: Voters) {
        if let Some(queue) = self.state().queues.get_mut(&request.target.stored) {
            return queue.push(request);
        }
        let Some(round) = self.won_round(&request.target, &voters) else {
            self.prepare(&request.target, &voters);
            return self.wait(request);
        };
        let target = request.target.clone();
        self.state().queues.insert(target.stored.clone(), Vec::new());
        self.propose(target, voters, new_batch(round, vec![request]));
    }

    /// This node's round for a key, with its clock if the node has a verified time; `None` if it has no round.
    fn won_round(&mut self, target: &Target, voters: &Voters) -> Option<WonRound> {
        let now = self.now;
        let offset_max = self.offset_max();
        let floor_ms = self.round_floor_ms();
        let (_, time) = self.times();
        let own = self.round(target);
        let won = own.won.as_mut().filter(|won| won.stage == voters.stage)?;
        let mut is_current = own.floor_ms == floor_ms;
        let mut clock = None;
        if time != WallTime::UNKNOWN {
            if failpoints::is_planted(PlantedBug::EndLeasesByTheClusterTime) {
                won.clock = None;
            }
            is_current &= won.clock.get_or_insert(LeaseClock::new(now, time)).follows(now, time, offset_max);
            clock = won.clock;
        }
        if is_current {
            return Some(WonRound { clock, ..*won });
        }
        // No rival has ended the round, so the next one needs no backoff.
        *own = OwnRound { unfit: own.unfit.take(), ..OwnRound::default() };
        None
    }

    fn round_floor_ms(&self) -> u64 {
        if failpoints::is_planted(PlantedBug::IgnoreTheRoundFloor) {
            return 0;
        }
        self.machine.ring.layout().state().epoch.metadata.round_floor_ms
    }

    /// The time from which a new round counts, since the key may have had versions of which no promise tells. `None`
    /// until the node has heard a peer's clock: its own clock alone could put the round years ahead.
    fn round_time(&self, voters: &Voters) -> Option<WallTime> {
        let (guess, verified) = self.times();
        if failpoints::is_planted(PlantedBug::SkipTheUnverifiedTime) {
            return Some(verified);
        }
        let passed = Option::as_ref(&self.machine.clocks).and_then(|clocks| clocks.passed_time(self.now, guess));
        if passed.is_none() && voters.all().len() == 1 {
            return Some(guess);
        }
        passed
    }

    /// Prepares a round for a key's slice, unless a Prepare is in flight, or it is too early.
    fn prepare(&mut self, target: &Target, voters: &Voters) {
        let now = self.now;
        let own = self.round(target);
        if own.is_preparing || now < own.not_before {
            return;
        }
        let Some(time) = self.round_time(voters) else {
            return;
        };
        let floor_ms = self.round_floor_ms();
        let jitter = 128 + xxh3_64_with_seed(&now.as_micros().to_be_bytes(), self.machine.node.0) as u32 % 256;
        let own = self.round(target);
        own.streak = if now.since(own.prepared) < STEADY_AFTER { (own.streak + 1).min(4) } else { 0 };
        own.not_before = now.after(PREPARE_BACKOFF * (jitter << own.streak) / 256);
        own.prepared = now;
        own.is_preparing = true;
        own.won = None;
        own.floor_ms = floor_ms;
        let least = own.refused.next().max(Round::at(time.max(WallTime(floor_ms))));
        let begin = Action::Acceptor(voters.stage, AcceptorRequest::Begin(least));
        self.machine.counters.consensus.prepares += 1;
        self.start_poll(Poll::new(target.clone(), voters.clone(), None, now), Purpose::Prepare, begin);
    }

    fn propose(&mut self, target: Target, voters: Voters, mut batch: Batch<C>) {
        batch.requests.retain_mut(|request| self.is_pending(request));
        if batch.requests.is_empty() {
            return self.next_batch(&target);
        }
        let (time, lease_start) = match batch.clock {
            Some(clock) => (clock.time(self.now), clock.lease_start(self.now, batch.quorum_time, self.offset_max())),
            None => (WallTime::UNKNOWN, WallTime::UNKNOWN),
        };
        let proposal = Proposal {
            round: batch.round,
            operations: batch.requests.iter().map(|request| request.operation.clone()).collect(),
            pulled: batch.pulled.clone(),
            must_write: batch.must_write,
            time,
            lease_start,
            skew_ms: 2 * self.offset_max().as_millis() as u64,
            attempt_age_ms: self.machine.options.attempt_age_max.as_millis() as u64,
            shortage: self.shortage(&target, &voters),
        };
        let action = Action::Propose(voters.stage, Box::new(proposal));
        self.start_poll(Poll::new(target, voters, None, self.now), Purpose::Batch(batch), action);
    }

    fn shortage(&mut self, target: &Target, voters: &Voters) -> Option<Shortage> {
        // This owner proposes on a full disk only if no other owner can.
        if let Some((until, RequestError::DiskFull { node, free_bytes, reserve_bytes })) = self.round(target).unfit
            && self.now < until
        {
            return Some(Shortage::Disk(node, DiskUsage { data_bytes: 0, free_bytes, reserve_bytes }));
        }
        self.machine.shortage(target, voters.required, false)
    }

    /// Ends the batch of a key, and proposes the requests that have queued behind it.
    pub(super) fn next_batch(&mut self, target: &Target) {
        let Some(mut requests) = self.state().queues.remove(&target.stored).filter(|queue| !queue.is_empty()) else {
            return;
        };
        let voters = self.voters(target);
        let Some(round) = self.won_round(target, &voters) else {
            return requests.into_iter().for_each(|request| self.dispatch(request));
        };
        let rest = requests.split_off(requests.len().min(BATCH_MAX));
        self.state().queues.insert(target.stored.clone(), rest);
        self.propose(target.clone(), voters, new_batch(round, requests));
    }

    /// Takes the next step after a poll that has got its quorum, or can't get it.
    pub(super) fn decided(&mut self, poll: &Poll, purpose: Purpose<C>, has_quorum: bool) {
        match purpose {
            Purpose::Get(mut request) => match has_quorum.then(|| self.read(&poll.record, &request)).flatten() {
                Some(outcome) => self.finish(&mut request, Ok(outcome), poll),
                None => self.dispatch(request),
            },
            Purpose::Prepare => self.prepared(poll, has_quorum),
            Purpose::Batch(batch) => self.batch_decided(poll, batch, has_quorum),
        }
    }

    fn read(&self, record: &Bytes, request: &Request<C>) -> Option<Outcome> {
        let record = if record.is_empty() { Record::new() } else { Record::decode_unchecked(record).ok()? };
        Register::of(&record).filter(|_| !request.operation.knows_vote_above(record.stamp()))?.read(self.times().1)
    }

    fn prepared(&mut self, poll: &Poll, has_quorum: bool) {
        let own = self.round(&poll.target);
        own.is_preparing = false;
        own.refused = own.refused.max(poll.refused.unwrap_or_default());
        if let (Some(AcceptorRequest::Prepare(round)), true) = (&poll.request, has_quorum) {
            own.won = Some(WonRound { round: *round, stage: poll.voters.stage, clock: None });
        }
        for request in self.state().waiting.remove(&poll.target.stored.slice()).unwrap_or_default() {
            self.dispatch(request);
        }
    }

    fn batch_decided(&mut self, poll: &Poll, mut batch: Batch<C>, has_quorum: bool) {
        if let Some(promise) = poll.refused {
            let own = self.round(&poll.target);
            own.refused = own.refused.max(promise);
            let has_ended = own.won.take_if(|won| won.round == batch.round).is_some();
            self.machine.counters.consensus.preemptions += u64::from(has_ended);
        }
        match (&poll.request, has_quorum) {
            (Some(AcceptorRequest::Pull(..)), true) => {
                batch.pulled = Some(poll.record.clone());
                batch.quorum_time = poll.time;
            }
            (Some(AcceptorRequest::Read), false) if poll.refused.is_none() => {
                self.machine.counters.consensus.rewrites += 1;
                batch.must_write = true;
            }
            (_, false) => return self.batch_failed(poll, batch),
            (_, true) => {
                for (mut request, outcome) in batch.requests.into_iter().zip(batch.outcomes) {
                    self.finish(&mut request, outcome, poll);
                }
                if failpoints::is_planted(PlantedBug::JoinASentBatch) {
                    self.answer_queued_gets(poll);
                }
                return self.next_batch(&poll.target);
            }
        }
        self.propose(poll.target.clone(), poll.voters.clone(), batch);
    }

    fn answer_queued_gets(&mut self, poll: &Poll) {
        let Some(AcceptorRequest::Accept(record, _)) = &poll.request else {
            return;
        };
        let mut queue = self.state().queues.remove(&poll.target.stored).unwrap_or_default();
        for request in queue.iter_mut().filter(|request| !request.operation.is_write()) {
            self.read(record, request).into_iter().for_each(|outcome| self.finish(request, Ok(outcome), poll));
        }
        self.state().queues.insert(poll.target.stored.clone(), queue);
    }

    /// The queued requests stay behind the repeats, whose dedup entries they could evict.
    fn batch_failed(&mut self, poll: &Poll, mut batch: Batch<C>) {
        if matches!(poll.request, Some(AcceptorRequest::Accept(..))) {
            batch.requests.iter_mut().for_each(|request| request.doubt());
        }
        let queued = self.state().queues.remove(&poll.target.stored).unwrap_or_default();
        for request in batch.requests.into_iter().chain(queued) {
            if poll.refused.is_some() { self.dispatch(request) } else { self.retry(request) }
        }
    }

    /// Handles a failure of the local replica to begin a round or to apply a batch.
    pub(super) fn failed_locally(&mut self, target: &Target, purpose: &mut Purpose<C>, error: &ReplicaError) {
        let node = self.machine.node;
        let cause = match (error, purpose) {
            (ReplicaError::Restarted | ReplicaError::StoreFailed(_), Purpose::Batch(batch)) => {
                return batch.requests.iter_mut().for_each(|request| request.doubt());
            }
            (ReplicaError::DiskFull(disk), _) => RequestError::disk_full(node, *disk),
            (ReplicaError::Rebuilding | ReplicaError::Silent | ReplicaError::Corrupt, _) => {
                RequestError::NotServing { node, cause: format!("its store can't propose: {error}") }
            }
            _ => return,
        };
        self.round(target).unfit = Some((self.now.after(UNFIT_FOR), cause));
    }

    fn finish(&mut self, request: &mut Request<C>, outcome: Result<Outcome, RequestError>, poll: &Poll) {
        if let Some(explain) = &mut request.explain {
            for place in poll.agreeing().iter() {
                let step = if poll.is_read() { ExplainStep::Same } else { ExplainStep::Stored };
                explaining::note(explain, poll.voters.node(place), self.now.since(request.started), step);
            }
        }
        let reply = match outcome {
            Ok(outcome) => request.reply_to(outcome, &self.machine.secret),
            // If the client still waits for this first attempt, then it has sent no repeat, and may stamp the write anew.
            Err(RequestError::RetryTooLate) if !request.operation.is_repeat => {
                let time_ms = self.times().0.0;
                let age_ms = time_ms.saturating_sub(request.operation.stamp.time().0).max(1);
                Err(RequestError::WrongStamp { offset_ms: -age_ms.cast_signed(), time_ms })
            }
            Err(error) => Err(error),
        };
        self.reply(request, reply);
    }
}

fn new_batch<C>(WonRound { round, clock, .. }: WonRound, requests: Vec<Box<Request<C>>>) -> Batch<C> {
    Batch {
        round,
        clock,
        requests,
        outcomes: Vec::new(),
        pulled: None,
        quorum_time: WallTime::UNKNOWN,
        must_write: false,
    }
}
