//! The queues in which a node's transactions wait for the running transaction that uses one of their keys.
//!
//! The first transaction of a queue becomes its *leader*, and runs the others too (group commit). Queues only prevent
//! conflicts: no rule of transactions depends on them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::auth::Principal;
use cartwheel::key::BucketId;
use cartwheel_actors::runtime::Locked;
use cartwheel_redis::{Batch, Failure, Reply, Watched};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::lua_runner::Admission;

/// The most transactions that share a commit.
const GROUP_MAX: usize = 128;

pub struct Committed {
    /// One reply for each command.
    pub replies: Vec<Reply>,
    /// The keys that the commands have used.
    pub used: Vec<Bytes>,
    /// The keys that the commit has written, also for other transactions.
    pub written: Arc<[Bytes]>,
}

pub enum NotCommitted {
    /// A watched key has changed.
    Touched,
    /// The commands are over the limits of a transaction, for this cause.
    TooLarge(String),
    Failed(Failure),
}

impl From<Failure> for NotCommitted {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// A transaction in a queue or in a group.
pub struct Member {
    pub batch: Arc<Batch>,
    pub watched: Option<Watched>,
    pub deadline: Instant,
    pub seed: u64,
    pub admission: Admission,
    /// The replies and the keys of its last run.
    pub replies: Vec<Reply>,
    pub used: Vec<Bytes>,
    pub connection: oneshot::Sender<Turn>,
}

impl Member {
    pub fn tell(self, turn: Turn) {
        let _ = self.connection.send(turn);
    }

    pub fn watched_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.watched.iter().flat_map(Watched::keys)
    }
}

/// What the connection of a member is told.
pub enum Turn {
    Ended(Result<Committed, NotCommitted>),
    Lead(Leader),
    /// Its group has failed without an effect, perhaps because of another member.
    RunAlone,
}

/// Only the transactions of one user share a queue, since a commit has the roles of its leader.
pub type Scope = (BucketId, Principal);

#[derive(Default)]
pub struct CommitQueues {
    queues: BTreeMap<u64, Queue>,
    by_key: BTreeMap<(Bytes, Scope), u64>,
    last_id: u64,
}

#[derive(Default)]
struct Queue {
    keys: Vec<(Bytes, Scope)>,
    waiting: VecDeque<Member>,
}

impl CommitQueues {
    /// Removes the transaction with this batch. Returns whether it was waiting, and so has had no effect.
    pub fn withdraw(&mut self, batch: &Arc<Batch>) -> bool {
        for queue in self.queues.values_mut() {
            if let Some(index) = queue.waiting.iter().position(|member| Arc::ptr_eq(&member.batch, batch)) {
                queue.waiting.remove(index);
                return true;
            }
        }
        false
    }

    fn queue(&mut self, id: u64) -> &mut Queue {
        self.queues.entry(id).or_default()
    }

    fn free_keys(&mut self, id: u64) {
        for key in std::mem::take(&mut self.queue(id).keys) {
            self.by_key.remove(&key);
        }
    }

    fn claim(&mut self, id: u64, scope: &Scope, keys: Vec<Bytes>) {
        self.free_keys(id);
        for key in keys {
            let key = (key, scope.clone());
            if *self.by_key.entry(key.clone()).or_insert(id) == id {
                self.queue(id).keys.push(key);
            }
        }
    }
}

/// The lead of a queue, which passes to the first waiting transaction when this value is dropped.
pub struct Leader {
    all: Arc<Locked<CommitQueues>>,
    id: u64,
    scope: Scope,
    /// The time from the last reservation of the queue to the reply to its commit.
    pub last_try: Duration,
}

impl Leader {
    pub fn of_new_queue(all: &Arc<Locked<CommitQueues>>, scope: Scope) -> Self {
        let mut queues = all.lock();
        queues.last_id += 1;
        Self { all: Arc::clone(all), id: queues.last_id, scope, last_try: Duration::ZERO }
    }

    /// Makes the later transactions on these keys wait here, except for the keys of other queues.
    pub fn claim(&self, keys: Vec<Bytes>) {
        self.all.lock().claim(self.id, &self.scope, keys);
    }

    /// Moves the members to another queue that has one of the keys, or else claims the keys.
    pub fn queue_or_claim(&self, keys: Vec<Bytes>, members: &mut Vec<Member>) {
        let mut all = self.all.lock();
        for key in &keys {
            if let Some(&id) = all.by_key.get(&(key.clone(), self.scope.clone()))
                && id != self.id
            {
                return all.queue(id).waiting.extend(members.drain(..));
            }
        }
        all.claim(self.id, &self.scope, keys);
    }

    /// The transactions for which a group with so many members has room.
    pub fn take_waiting(&self, members: usize) -> Vec<Member> {
        let mut all = self.all.lock();
        let waiting = &mut all.queue(self.id).waiting;
        waiting.drain(..waiting.len().min(GROUP_MAX.saturating_sub(members))).collect()
    }

    /// Returns members to the front of the queue.
    pub fn defer(&self, members: Vec<Member>) {
        for member in members.into_iter().rev() {
            self.all.lock().queue(self.id).waiting.push_front(member);
        }
    }
}

impl Drop for Leader {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        while let Some(next) = all.queue(self.id).waiting.pop_front() {
            if !next.connection.is_closed() {
                // If the connection closes just now, the new leader is dropped here, and needs the lock.
                drop(all);
                let leader = Self { all: Arc::clone(&self.all), scope: self.scope.clone(), ..*self };
                return next.tell(Turn::Lead(leader));
            }
        }
        all.free_keys(self.id);
        all.queues.remove(&self.id);
    }
}
