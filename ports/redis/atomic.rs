//! Runs commands on several keys, and the scripts that a proposer declines, as one transaction (REDIS.md, "Atomicity").
//!
//! ```text
//!   run the commands ─► lacks a key ─► read a snapshot of the needed keys ─┐
//!      ▲      └─► commit, if no needed key has changed ─► a key has changed ┤
//!      └────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The transactions that have waited in one queue take these steps as a group: they run one after the other on one
//! snapshot, and share a commit.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::limits::TRANSACTION_KEYS_MAX;
use cartwheel::message::client::PlannedUpdate;
use cartwheel_redis::{Batch, Code, Environment, Failure, Keys, Watched, retries};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use crate::commit_queue::{Committed, Leader, Member, NotCommitted, Turn};
use crate::database::{Database, TOO_LATE};
use crate::lua_runner::Admission;
use crate::snapshot::{Commit, Snapshot};

const CONTENDED: &str = "TRYAGAIN other clients have kept changing the keys of this transaction until its time was up";
const NO_LEADER: &str = "INDOUBT the command may or may not have been applied: the connection that ran it was closed";

/// After a run of this time, the remaining members wait for the next commit, so that a run fits into a reservation.
const RUN_TIME: Duration = Duration::from_millis(250);

/// A run lets the other tasks of its shard go on after this time.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// Keys are reserved one after the other, so a group with more keys reserves only the hot ones, until it has lost
/// this many races.
const FEW_KEYS: usize = 8;
const FEW_RACES: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// One transaction, which may still have to wait in a queue.
    New,
    Queue,
    /// One transaction of a group that has failed.
    FailedGroup,
}

struct CommitGroup<'a> {
    database: Database<'a>,
    leader: Leader,
    origin: Origin,
    members: Vec<Member>,
    snapshot: Snapshot,
    environment: Environment,
    /// The changed key of each race that the group has lost.
    lost_on: Vec<Bytes>,
}

impl Database<'_> {
    /// Runs the commands of a batch atomically, unless a watched key has changed. Only `INDOUBT` leaves open whether
    /// anything was written.
    pub async fn transact(&self, batch: &Arc<Batch>, watched: Option<&Watched>) -> Result<Committed, NotCommitted> {
        let queues = &self.shared.commit_queues;
        let new_queue = || Leader::of_new_queue(queues, (self.bucket.id, self.caller.principal().clone()));
        let mut leader = new_queue();
        let mut origin = Origin::New;
        loop {
            let (connection, mut told) = oneshot::channel();
            let members = vec![Member {
                batch: Arc::clone(batch),
                watched: watched.cloned(),
                deadline: self.deadline,
                seed: self.environment().seed,
                admission: if origin == Origin::New { Admission::Waiting } else { Admission::Admitted },
                replies: Vec::new(),
                used: Vec::new(),
                connection,
            }];
            let group = CommitGroup {
                database: self.clone(),
                leader,
                origin,
                members,
                snapshot: Snapshot::default(),
                environment: self.environment(),
                lost_on: Vec::new(),
            };
            group.lead().await;
            let turn = match timeout_at(self.deadline, &mut told).await {
                Ok(turn) => turn,
                Err(_) if queues.lock().withdraw(batch) => return Err(Failure::from(CONTENDED).into()),
                Err(_) => told.await,
            };
            (leader, origin) = match turn.map_err(|_| Failure::from(NO_LEADER))? {
                Turn::Ended(outcome) => return outcome,
                Turn::Lead(leader) => (leader, Origin::Queue),
                Turn::RunAlone => (new_queue(), Origin::FailedGroup),
            };
        }
    }
}

impl CommitGroup<'_> {
    /// Tells each member its turn, or leaves it in a queue.
    async fn lead(mut self) {
        let outcome = self.run_until_committed().await;
        self.database.release(&mut self.snapshot).await;
        match outcome {
            Ok(written) => {
                for Member { replies, used, connection, .. } in self.members {
                    let _ =
                        connection.send(Turn::Ended(Ok(Committed { replies, used, written: Arc::clone(&written) })));
                }
            }
            Err(NotCommitted::Failed(failure)) if failure.code() == Code::InDoubt => {
                for member in self.members {
                    member.tell(Turn::Ended(Err(failure.clone().into())));
                }
            }
            Err(error) if self.members.len() == 1 => self.members.remove(0).tell(Turn::Ended(Err(error))),
            // Only the time of the oldest member is up.
            Err(_) if !retries::has_time_to_retry(self.database.remaining_ms()) => self.leader.defer(self.members),
            Err(_) => {
                for member in self.members {
                    member.tell(Turn::RunAlone);
                }
            }
        }
    }

    /// Commits the members that stay in the group, and returns the written keys.
    async fn run_until_committed(&mut self) -> Result<Arc<[Bytes]>, NotCommitted> {
        let mut began = Instant::now();
        self.admit_waiting();
        loop {
            self.dismiss_late_members(retries::has_time_to_start);
            let keys = self.run_members().await;
            let writes = keys.has_changes();
            if writes && self.origin == Origin::New {
                self.leader.queue_or_claim(keys.used(), &mut self.members);
            } else if writes {
                self.leader.claim(keys.used());
            }
            if self.members.is_empty() {
                return Ok(Arc::default());
            }
            // With others waiting, a commit without a reservation would probably lose its race.
            if self.origin == Origin::New && writes && self.admit_waiting() {
                self.snapshot.keys.clear();
                continue;
            }
            // A script may make the names of keys from random numbers or the time, so a run that only adds the keys of
            // the last run has that run's environment.
            let starts_anew = self.snapshot.keys.is_empty() || keys.is_complete();
            // Overwritten keys are reserved too: a conflict on one would end all reservations.
            let wanted = if self.is_contended() || keys.is_complete() { keys.used() } else { keys.needed() };
            if keys.is_complete() {
                let commit = self.database.commit(keys, &mut self.snapshot).await?;
                self.leader.last_try = began.elapsed();
                let changed = match commit {
                    Commit::Written(written) => return Ok(written),
                    Commit::Lost(key) => key,
                };
                self.lost_on.push(changed.clone());
                for member in self.members.extract_if(.., |member| member.watched_keys().any(|key| *key == changed)) {
                    member.tell(Turn::Ended(Err(NotCommitted::Touched)));
                }
                if self.members.is_empty() {
                    return Ok(Arc::default());
                }
            }
            // The reservations stay while keys are added, since the names of these may depend on the reserved values.
            if self.snapshot.is_reserved() || !writes && self.lost_on.is_empty() {
                self.database.read_unreserved(&mut self.snapshot, wanted).await?;
            } else {
                began = self.read_for_update(wanted).await?;
            }
            if starts_anew {
                self.environment.now = self.database.gateway.time();
            }
        }
    }

    /// Adds the waiting transactions, and returns whether there were any. They must not see an earlier snapshot,
    /// unless a commit checks its versions.
    fn admit_waiting(&mut self) -> bool {
        if self.origin == Origin::FailedGroup || self.lost_on.len() >= FEW_RACES {
            return false;
        }
        let waiting = self.leader.take_waiting(self.members.len());
        if waiting.is_empty() {
            return false;
        }
        self.members.extend(waiting);
        self.origin = Origin::Queue;
        self.environment.now = self.database.gateway.time();
        // A member with little time would make the whole group fail.
        self.dismiss_late_members(retries::has_time_to_retry);
        true
    }

    fn is_contended(&self) -> bool {
        self.origin == Origin::Queue || !self.lost_on.is_empty()
    }

    /// Fails the members that have no time for another run. The group has the earliest deadline of the others.
    fn dismiss_late_members(&mut self, has_time: fn(u32) -> bool) {
        let cause = if self.origin == Origin::New && self.lost_on.is_empty() { TOO_LATE } else { CONTENDED };
        let now = Instant::now();
        let is_late = |member: &mut Member| !has_time((member.deadline - now).as_millis() as u32);
        for member in self.members.extract_if(.., is_late) {
            member.tell(Turn::Ended(Err(Failure::from(cause).into())));
        }
        if let Some(deadline) = self.members.iter().map(|member| member.deadline).min() {
            self.database.deadline = deadline;
        }
    }

    /// Runs the members in order on the snapshot, which may lack keys. A member that fails, or must wait for the next
    /// commit, leaves the group without a trace in the result.
    async fn run_members(&mut self) -> Keys {
        let mut keys = Keys::new(self.environment, TRANSACTION_KEYS_MAX);
        for (key, value, version) in &self.snapshot.keys {
            keys.add(key.clone(), value.clone(), *version);
        }
        let began = Instant::now();
        let mut resumed = began;
        let mut deferred = Vec::new();
        let mut is_full = false;
        for mut member in std::mem::take(&mut self.members) {
            // Whether such a watched key changes is known only after the commit.
            if is_full || member.watched_keys().any(|key| keys.is_written(key)) {
                deferred.push(member);
                continue;
            }
            if resumed.elapsed() > TIME_SLICE {
                yield_now().await;
                resumed = Instant::now();
            }
            match self.run_member(&mut member, keys.clone()).await {
                Ok(after) => {
                    is_full = after.excess.is_some() || after.is_overworked();
                    if is_full && !self.members.is_empty() {
                        deferred.push(member);
                    } else {
                        keys = after;
                        self.members.push(member);
                    }
                }
                Err(error) => member.tell(Turn::Ended(Err(error))),
            }
            is_full |= began.elapsed() > RUN_TIME;
        }
        self.leader.defer(deferred);
        keys
    }

    async fn run_member(&self, member: &mut Member, mut keys: Keys) -> Result<Keys, NotCommitted> {
        keys.begin_transaction(member.seed);
        if member.watched.as_ref().is_some_and(|watched| watched.has_changed_in(&mut keys)) {
            return Err(NotCommitted::Touched);
        }
        let Database { shared, gateway, caller, deadline, .. } = self.database;
        let batch = Arc::clone(&member.batch);
        let run = shared.lua.run(caller.principal(), deadline, &mut member.admission, move |interpreter, budget| {
            let mut keys = keys.clone();
            match batch.run(&mut keys, interpreter, budget) {
                Ok(replies) => Ok((keys, replies)),
                // A script may loop only because it has taken a key for missing.
                Err(_) if !keys.is_complete() => Ok((keys, Vec::new())),
                Err(limit) => Err(limit),
            }
        });
        let (mut keys, replies) = run.await.inspect_err(|_| gateway.count_refused_command("eval"))?;
        if keys.is_complete()
            && let Some(failure) = keys.over_limit.take()
        {
            return Err(failure.into());
        }
        // The next run has the missing keys, and may stay within the limits.
        keys.over_limit = None;
        member.replies = replies;
        member.used = keys.used_by_last();
        Ok(keys)
    }

    /// Reads a snapshot, and reserves its keys if they are contended. Returns when the reservation has begun.
    async fn read_for_update(&mut self, mut wanted: Vec<Bytes>) -> Result<Instant, NotCommitted> {
        let database = &self.database;
        database.release(&mut self.snapshot).await;
        let update = PlannedUpdate {
            request: database.gateway.request_id(),
            has_lost_a_race: self.is_contended(),
            last_try_ms: self.leader.last_try.max(RUN_TIME).as_millis() as u32,
        };
        let mut reserved = wanted.clone();
        if self.origin != Origin::New && wanted.len() > FEW_KEYS && self.lost_on.len() < FEW_RACES {
            let hot = self.hot_keys();
            reserved.retain(|key| hot.contains(key));
        }
        let mut must_read = reserved.len() < wanted.len();
        if !reserved.is_empty() {
            database.read(&mut self.snapshot, reserved, Some(update)).await?;
        }
        let began = Instant::now();
        // Those who have arrived during the wait for the reservation would otherwise wait for all nodes again.
        if self.snapshot.is_reserved() && self.admit_waiting() {
            for key in self.members.iter().flat_map(|member| &member.used) {
                if wanted.len() < TRANSACTION_KEYS_MAX && !wanted.contains(key) {
                    wanted.push(key.clone());
                }
            }
            must_read = true;
        }
        if must_read {
            self.database.read_unreserved(&mut self.snapshot, wanted).await?;
        }
        Ok(began)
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
}
