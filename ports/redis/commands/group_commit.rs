//! Commands on several keys, and the scripts that a proposer declines, as one transaction (REDIS.md, "Atomicity").
//!
//! ```text
//!   Run ─► a key is missing ─► Read, or Lock if the keys are contended ─┐
//!    ▲ └─► Commit ─► a key has changed ─────────────────────────────────┤
//!    └──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The transactions that have waited in one commit queue take these steps as a group: they run one after the other on
//! one snapshot, and share a commit.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::transaction::KeyLocks;
use cartwheel::message::client::{ItemAction, RequestError, Transact, TransactItem};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::RequestId;

use crate::retries::{TIME_TO_RETRY, TIME_TO_START};
pub use crate::snapshot::KeyState;
use crate::snapshot::{Locks, Snapshot, too_many_bytes};
use crate::{
    Admission, Batch, Code, Committed, Ending, Environment, Failure, Keys, Member, NotCommitted, Reply, errors,
};

/// After a run of this time, the remaining members wait for the next commit, so that a run ends before its locks do.
const RUN_TIME: Duration = Duration::from_millis(250);

/// Each key lock costs a write, so a group with over `FEW_KEYS` keys locks only the hot ones, until it has lost
/// `FEW_RACES` races; one race, if a single member has over `FEW_KEYS` keys.
const FEW_KEYS: usize = 8;
const FEW_RACES: usize = 3;

/// The commit queue that a group leads: the methods of [`CommitQueues`](crate::CommitQueues), for one queue.
pub trait Queue<C> {
    fn claim(&self, keys: Vec<Bytes>);
    fn queue_or_claim(&self, keys: Vec<Bytes>, members: &mut Vec<Member<C>>);
    fn take_waiting(&self, members: usize) -> Vec<Member<C>>;
    fn defer(&self, members: Vec<Member<C>>);
}

/// Where the members of a group are from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// One transaction, which may still have to wait in a queue.
    New,
    Queue,
    /// One transaction of a group that has failed.
    FailedGroup,
}

/// What the driver of a group does next. It then gives [`GroupCommit::advance`] the [`StepOutcome`] of that name.
#[derive(Debug)]
pub enum Step {
    /// Runs one member's commands on `keys`.
    Run { batch: Arc<Batch>, keys: Keys, admission: Admission },
    /// Reads a snapshot of the keys.
    Read(Vec<Bytes>),
    /// Reads the keys for an update, which locks them if they are contended. The outcome is that of a read.
    Lock { keys: Vec<Bytes>, has_lost_a_race: bool, last_try_ms: u32 },
    /// Without a `request` id from a lock, the commit needs a new one.
    Commit { items: Vec<TransactItem>, request: Option<RequestId> },
    /// Ends locks that no commit has used. After a failure, they end a little later.
    Unlock(Transact),
    /// Each member has its ending, or waits in a queue.
    Done,
}

pub enum StepOutcome {
    Run(Result<(Keys, Vec<Reply>), Failure>, Admission),
    /// The states of the keys, and the request id under which they are locked.
    Read(Result<(Vec<KeyState>, Option<RequestId>), RequestError>),
    /// The client's share of memory has had no room for the values of a read.
    OverShare,
    Commit(Result<(), RequestError>),
    Unlock,
}

/// What the driver has to pass on, before it takes the next step.
#[derive(Debug, PartialEq, Eq)]
pub enum Report<C> {
    Ended(C, Ending),
    /// A script has called a command that only Redis allows.
    RefusedCommand(Bytes),
    /// A committed collection with this key and size is near its limit.
    LargeCollection(Bytes, usize),
}

/// The step that a group waits for.
enum Phase<C> {
    Running(Box<Pass<C>>, Member<C>),
    /// Ending the old locks, before it reads these keys for an update.
    Unlocking(Vec<Bytes>),
    Locking {
        wanted: Vec<Bytes>,
        locked: Vec<Bytes>,
        last_try_ms: u32,
    },
    Reading,
    Committing(Commit),
    /// Ending the locks, before the members learn the written keys or the error.
    Ending(Result<Arc<[Bytes]>, NotCommitted>),
    Idle,
}

/// One pass over the members, which run in order on the snapshot.
struct Pass<C> {
    /// The keys after the members that have run.
    keys: Keys,
    waiting: VecDeque<Member<C>>,
    /// The members that wait for the next commit.
    deferred: Vec<Member<C>>,
    is_full: bool,
    began: Moment,
}

struct Commit {
    /// The key of each item, and whether the item writes.
    items: Vec<(Bytes, bool)>,
    stores_a_value: bool,
    near_limit: Vec<(Bytes, usize)>,
    /// The keys to read if the commit loses a race.
    used: Vec<Bytes>,
}

pub struct GroupCommit<C, Q> {
    pub queue: Q,
    /// The time from the last lock of the queue to the reply to its commit.
    pub last_try: Duration,
    /// The earliest deadline of the members.
    pub deadline: Moment,
    pub reports: Vec<Report<C>>,
    /// Whether the bucket has a history, in which each transaction's write must be a change of its own.
    pub has_history: bool,
    bucket: String,
    /// The most keys of a transaction.
    keys_max: usize,
    origin: Origin,
    phase: Phase<C>,
    members: Vec<Member<C>>,
    snapshot: Snapshot,
    environment: Environment,
    /// Whether the next pass gets the present time. A script may make the names of keys from the time, so a pass that
    /// only adds the keys of the last pass keeps that pass's time.
    renews_time: bool,
    /// The changed key of each race that the group has lost.
    lost_on: Vec<Bytes>,
    try_began: Moment,
    now: Moment,
    cluster_time: WallTime,
}

impl<C, Q: Queue<C>> GroupCommit<C, Q> {
    pub fn new(
        bucket: String,
        keys_max: usize,
        environment: Environment,
        queue: Q,
        origin: Origin,
        leader: Member<C>,
    ) -> Self {
        Self {
            queue,
            last_try: Duration::ZERO,
            deadline: leader.deadline,
            reports: Vec::new(),
            has_history: false,
            bucket,
            keys_max,
            origin,
            phase: Phase::Idle,
            members: vec![leader],
            snapshot: Snapshot::default(),
            environment,
            renews_time: false,
            lost_on: Vec::new(),
            try_began: Moment::default(),
            now: Moment::default(),
            cluster_time: environment.now,
        }
    }

    pub fn begin(&mut self, now: Moment) -> Step {
        (self.now, self.try_began) = (now, now);
        self.admit_waiting();
        self.begin_pass()
    }

    pub fn snapshot_bytes(&self) -> usize {
        self.snapshot.bytes()
    }

    /// Takes the outcome of the last step, and returns the next step.
    pub fn advance(&mut self, outcome: StepOutcome, now: Moment, cluster_time: WallTime) -> Step {
        (self.now, self.cluster_time) = (now, cluster_time);
        match (std::mem::replace(&mut self.phase, Phase::Idle), outcome) {
            (Phase::Running(pass, mut member), StepOutcome::Run(outcome, admission)) => {
                member.admission = admission;
                self.after_run(pass, member, outcome)
            }
            (Phase::Unlocking(wanted), StepOutcome::Unlock) => self.lock(wanted),
            (Phase::Locking { wanted, locked, last_try_ms }, StepOutcome::Read(Ok((keys, request)))) => {
                let has_read_all = locked.len() == wanted.len();
                let until = now.after(KeyLocks::time(last_try_ms));
                self.snapshot = Snapshot { keys, locks: request.map(|request| Locks { request, keys: locked, until }) };
                self.after_lock(wanted, has_read_all)
            }
            (Phase::Reading, StepOutcome::Read(Ok((keys, _)))) => {
                self.snapshot.keys.extend(keys);
                self.after_read()
            }
            (_, StepOutcome::Read(Err(RequestError::AnswerTooLarge { len, .. }))) => self.end(Err(too_many_bytes(len))),
            (_, StepOutcome::Read(Err(error))) => self.end(Err(errors::of_read(error).into())),
            (_, StepOutcome::OverShare) => self.end(Err(Failure::from(errors::OVER_SHARE).into())),
            (Phase::Committing(commit), StepOutcome::Commit(outcome)) => self.after_commit(commit, outcome),
            (Phase::Ending(outcome), StepOutcome::Unlock) => self.end(outcome),
            // Only a fault of the driver leads here, and a commit may have been sent.
            _ => self.end(Err(Failure::from(errors::LEADER_LOST).into())),
        }
    }

    /// Adds the waiting transactions, and returns whether there were any. They must not see an earlier snapshot,
    /// unless a commit checks its versions.
    fn admit_waiting(&mut self) -> bool {
        if self.origin == Origin::FailedGroup || self.lost_on.len() >= FEW_RACES {
            return false;
        }
        let waiting = self.queue.take_waiting(self.members.len());
        if waiting.is_empty() {
            return false;
        }
        self.members.extend(waiting);
        self.origin = Origin::Queue;
        self.environment.now = self.cluster_time;
        // A member with little time would make the whole group fail.
        self.dismiss_late_members(TIME_TO_RETRY);
        true
    }

    fn is_contended(&self) -> bool {
        self.origin == Origin::Queue || !self.lost_on.is_empty()
    }

    /// Fails the members that have less than `needed` left.
    fn dismiss_late_members(&mut self, needed: Duration) {
        let is_first_try = self.origin == Origin::New && self.lost_on.is_empty();
        let failure = Failure::from(if is_first_try { errors::TOO_LATE } else { errors::CONTENDED });
        let now = self.now;
        self.dismiss(|member| member.deadline.since(now) < needed, &failure.into());
        if let Some(deadline) = self.members.iter().map(|member| member.deadline).min() {
            self.deadline = deadline;
        }
    }

    fn dismiss(&mut self, is_dismissed: impl FnMut(&mut Member<C>) -> bool, error: &NotCommitted) {
        for member in self.members.extract_if(.., is_dismissed) {
            self.reports.push(Report::Ended(member.connection, Ending::NotCommitted(error.clone())));
        }
    }

    fn begin_pass(&mut self) -> Step {
        self.dismiss_late_members(TIME_TO_START);
        let mut keys = Keys::new(self.environment, self.keys_max);
        for (key, value, version) in &self.snapshot.keys {
            keys.add(key.clone(), value.clone(), *version);
        }
        let waiting = std::mem::take(&mut self.members).into();
        self.run_next(Box::new(Pass { keys, waiting, deferred: Vec::new(), is_full: false, began: self.now }))
    }

    fn run_next(&mut self, mut pass: Box<Pass<C>>) -> Step {
        while let Some(member) = pass.waiting.pop_front() {
            // If an earlier member writes a watched key, only the commit shows whether that key changes.
            if pass.is_full || member.watched_keys().any(|key| pass.keys.is_written(key)) {
                pass.deferred.push(member);
                continue;
            }
            // The member runs on a copy, so that a failure leaves no trace.
            let mut keys = pass.keys.clone();
            keys.begin_transaction(member.seed);
            if member.watched.as_ref().is_some_and(|watched| watched.has_changed_in(&mut keys)) {
                self.reports.push(Report::Ended(member.connection, Ending::NotCommitted(NotCommitted::Touched)));
                continue;
            }
            let step = Step::Run { batch: Arc::clone(&member.batch), keys, admission: member.admission };
            self.phase = Phase::Running(pass, member);
            return step;
        }
        self.queue.defer(pass.deferred);
        self.after_pass(pass.keys)
    }

    fn after_run(
        &mut self,
        mut pass: Box<Pass<C>>,
        mut member: Member<C>,
        outcome: Result<(Keys, Vec<Reply>), Failure>,
    ) -> Step {
        let outcome = outcome.and_then(|(mut keys, replies)| match keys.over_limit.take() {
            Some(failure) if keys.is_complete() => Err(failure),
            // The next pass has the missing keys, and may stay within the limits.
            _ => Ok((keys, replies)),
        });
        match outcome {
            Ok((keys, replies)) => {
                (member.replies, member.used) = (replies, keys.used_by_last());
                pass.is_full = keys.excess.is_some() || keys.is_overworked();
                let hides_a_write = self.has_history && member.used.iter().any(|key| pass.keys.is_written(key));
                if hides_a_write || pass.is_full && !self.members.is_empty() {
                    pass.deferred.push(member);
                } else {
                    pass.keys = keys;
                    self.members.push(member);
                }
            }
            Err(failure) => self.reports.push(Report::Ended(member.connection, Ending::NotCommitted(failure.into()))),
        }
        pass.is_full |= self.now.since(pass.began) > RUN_TIME;
        self.run_next(pass)
    }

    /// Commits if the pass had all the values that it needed. Otherwise reads or locks the keys for another pass.
    fn after_pass(&mut self, keys: Keys) -> Step {
        // A new writer joins the queue that has one of its keys, if there is one, which leaves `members` empty.
        let writes = keys.has_changes();
        if writes && self.origin == Origin::New {
            self.queue.queue_or_claim(keys.used(), &mut self.members);
        } else if writes {
            self.queue.claim(keys.used());
        }
        if self.members.is_empty() {
            return self.end(Ok(Arc::default()));
        }
        // With others waiting, a commit without locks would probably lose its race.
        if self.origin == Origin::New && writes && self.admit_waiting() {
            self.snapshot.keys.clear();
            return self.begin_pass();
        }
        self.renews_time = self.snapshot.keys.is_empty() || keys.is_complete();
        if keys.is_complete() {
            return self.commit(keys).unwrap_or_else(|error| self.end(Err(error)));
        }
        // Overwritten keys are locked too: a conflict on one would end all locks.
        let wanted = if self.is_contended() { keys.used() } else { keys.needed() };
        if !writes && self.lost_on.is_empty() { self.read(wanted) } else { self.read_for_update(wanted) }
    }

    fn commit(&mut self, keys: Keys) -> Result<Step, NotCommitted> {
        if keys.excess.is_some() {
            return Err(NotCommitted::TooLarge(format!("it uses over the {} keys of a transaction", self.keys_max)));
        }
        if keys.is_overworked() {
            return Err(NotCommitted::TooLarge("its replies and its work are over the limit of 32 MiB".to_owned()));
        }
        self.reports.extend(keys.refused_command.clone().map(Report::RefusedCommand));
        // With locks the keys were read at several instants, so even a pass without writes needs its conditions.
        if !keys.has_changes() && self.snapshot.locks.is_none() {
            self.last_try = self.now.since(self.try_began);
            return Ok(self.end(Ok(Arc::default())));
        }
        let (near_limit, used) = (keys.near_limit(), keys.used());
        let items = self.snapshot.items_of(keys, &self.bucket, self.keys_max)?;
        self.phase = Phase::Committing(Commit {
            items: items.iter().map(|item| (item.key.clone(), item.action != ItemAction::Check)).collect(),
            stores_a_value: items.iter().any(|item| matches!(item.action, ItemAction::Store { .. })),
            near_limit,
            used,
        });
        Ok(Step::Commit { items, request: self.snapshot.locks.as_ref().map(|locks| locks.request) })
    }

    /// Ends the group, unless a key has changed: then the members that don't watch that key run again.
    fn after_commit(&mut self, commit: Commit, outcome: Result<(), RequestError>) -> Step {
        let written: Arc<[Bytes]> =
            commit.items.iter().filter(|(_, writes)| *writes).map(|(key, _)| key.clone()).collect();
        let changed = match outcome {
            Ok(()) => None,
            Err(RequestError::TransactionFailed { item, .. }) => {
                Some(commit.items.get(item as usize).map(|(key, _)| key.clone()).unwrap_or_default())
            }
            Err(error) => {
                // A commit that was refused has not ended the locks. One that is in doubt may still need them.
                if error.is_ambiguous() {
                    self.snapshot.locks = None;
                }
                return self.end(Err(match error {
                    _ if written.is_empty() => errors::of_read(error).into(),
                    // Deletes must work on any disk, and a disk below its floor takes no transaction record.
                    RequestError::DiskFull { .. } if !commit.stores_a_value => {
                        NotCommitted::TooLarge(error.to_string())
                    }
                    _ => errors::of_write(error).into(),
                }));
            }
        };
        self.snapshot.locks = None;
        self.last_try = self.now.since(self.try_began);
        let Some(changed) = changed else {
            self.reports.extend(commit.near_limit.into_iter().map(|(key, len)| Report::LargeCollection(key, len)));
            return self.end(Ok(written));
        };
        self.dismiss(|member| member.watched_keys().any(|key| *key == changed), &NotCommitted::Touched);
        self.lost_on.push(changed);
        if self.members.is_empty() { self.end(Ok(Arc::default())) } else { self.read_for_update(commit.used) }
    }

    /// Reads keys without a new lock.
    fn read(&mut self, wanted: Vec<Bytes>) -> Step {
        let missing = self.snapshot.keep_locked(wanted);
        if missing.is_empty() {
            return self.after_read();
        }
        self.phase = Phase::Reading;
        Step::Read(missing)
    }

    fn after_read(&mut self) -> Step {
        if self.renews_time {
            self.environment.now = self.cluster_time;
        }
        self.begin_pass()
    }

    fn read_for_update(&mut self, wanted: Vec<Bytes>) -> Step {
        // The locks stay while keys are added, since the names of these may depend on the locked values.
        if self.snapshot.is_locked(self.now) {
            return self.read(wanted);
        }
        let Some(unlock) = self.snapshot.unlock(&self.bucket) else {
            return self.lock(wanted);
        };
        self.phase = Phase::Unlocking(wanted);
        Step::Unlock(unlock)
    }

    fn lock(&mut self, wanted: Vec<Bytes>) -> Step {
        let mut locked = wanted.clone();
        // A wide transaction that has lost a race would lose the next one on another key.
        let has_wide_member = self.members.iter().any(|member| member.used.len() > FEW_KEYS);
        let races_max = if has_wide_member { 1 } else { FEW_RACES };
        if self.origin != Origin::New && wanted.len() > FEW_KEYS && self.lost_on.len() < races_max {
            let hot = self.hot_keys();
            locked.retain(|key| hot.contains(key));
        }
        if locked.is_empty() {
            return self.after_lock(wanted, false);
        }
        let last_try_ms = self.last_try.max(RUN_TIME).as_millis() as u32;
        let step = Step::Lock { keys: locked.clone(), has_lost_a_race: self.is_contended(), last_try_ms };
        self.phase = Phase::Locking { wanted, locked, last_try_ms };
        step
    }

    /// The keys that several members have used, or on which the group has lost a race.
    fn hot_keys(&self) -> BTreeSet<&Bytes> {
        let mut seen = BTreeSet::new();
        let mut hot = BTreeSet::from_iter(&self.lost_on);
        for key in self.members.iter().flat_map(|member| &member.used) {
            if !seen.insert(key) {
                hot.insert(key);
            }
        }
        hot
    }

    fn after_lock(&mut self, mut wanted: Vec<Bytes>, has_read_all: bool) -> Step {
        self.try_began = self.now;
        // The transactions that have arrived during the wait for the locks would otherwise wait for all nodes again.
        if self.snapshot.is_locked(self.now) && self.admit_waiting() {
            let mut seen = BTreeSet::from_iter(wanted.clone());
            for key in self.members.iter().flat_map(|member| &member.used) {
                if wanted.len() < self.keys_max && seen.insert(key.clone()) {
                    wanted.push(key.clone());
                }
            }
            return self.read(wanted);
        }
        if has_read_all { self.after_read() } else { self.read(wanted) }
    }

    /// Ends the locks, and then gives each member its ending, or leaves it in the queue. `outcome` has the written keys.
    fn end(&mut self, outcome: Result<Arc<[Bytes]>, NotCommitted>) -> Step {
        if let Some(unlock) = self.snapshot.unlock(&self.bucket) {
            self.phase = Phase::Ending(outcome);
            return Step::Unlock(unlock);
        }
        let members = std::mem::take(&mut self.members);
        let is_in_doubt = matches!(&outcome, Err(NotCommitted::Failed(failure)) if failure.code() == Code::InDoubt);
        let may_be_anothers_fault = outcome.is_err() && !is_in_doubt && members.len() > 1;
        // The group's deadline is only that of its oldest member, so the members return to the queue.
        if may_be_anothers_fault && self.deadline.since(self.now) < TIME_TO_RETRY {
            self.queue.defer(members);
            return Step::Done;
        }
        let read: Arc<[_]> = self.snapshot.keys.iter().map(|(key, _, version)| (key.clone(), *version)).collect();
        for Member { replies, used, connection, .. } in members {
            let ending = match &outcome {
                Ok(written) => {
                    let (read, written) = (Arc::clone(&read), Arc::clone(written));
                    Ending::Committed(Committed { replies, used, read, written })
                }
                Err(_) if may_be_anothers_fault => Ending::RunAlone,
                Err(error) => Ending::NotCommitted(error.clone()),
            };
            self.reports.push(Report::Ended(connection, ending));
        }
        Step::Done
    }
}
