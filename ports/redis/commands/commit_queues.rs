//! The queues in which a node's transactions wait for the running transaction that uses one of their keys.
//!
//! The first transaction of a queue becomes its *leader*, and runs the others too (group commit). Queues only prevent
//! conflicts: no rule of transactions depends on them.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel::ring::layout::Principal;

/// The most transactions that share a commit.
const GROUP_MAX: usize = 128;

/// Only the transactions of one user share a queue, since a commit has the roles of its leader.
pub type Scope = (BucketId, Principal);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueId(u64);

/// `M` is a waiting transaction.
pub struct CommitQueues<M> {
    queues: BTreeMap<QueueId, Queue<M>>,
    by_key: BTreeMap<(Bytes, Scope), QueueId>,
    last_id: u64,
}

struct Queue<M> {
    keys: Vec<(Bytes, Scope)>,
    waiting: VecDeque<M>,
}

impl<M> Default for CommitQueues<M> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), by_key: BTreeMap::new(), last_id: 0 }
    }
}

impl<M> CommitQueues<M> {
    /// A queue without keys, whose leader is the caller.
    pub fn open(&mut self) -> QueueId {
        self.last_id += 1;
        QueueId(self.last_id)
    }

    /// Replaces the keys of a queue, so that later transactions on them wait there. Skips keys that other queues have.
    pub fn claim(&mut self, id: QueueId, scope: &Scope, keys: Vec<Bytes>) {
        self.free_keys(id);
        for key in keys {
            let key = (key, scope.clone());
            if *self.by_key.entry(key.clone()).or_insert(id) == id {
                self.queue(id).keys.push(key);
            }
        }
    }

    /// Moves the members to another queue that has one of the keys, or else claims the keys.
    pub fn queue_or_claim(&mut self, id: QueueId, scope: &Scope, keys: Vec<Bytes>, members: &mut Vec<M>) {
        for key in &keys {
            if let Some(&other) = self.by_key.get(&(key.clone(), scope.clone()))
                && other != id
            {
                return self.queue(other).waiting.extend(members.drain(..));
            }
        }
        self.claim(id, scope, keys);
    }

    /// Dequeues as many waiting transactions as fit into a group that has `members` members already.
    pub fn take_waiting(&mut self, id: QueueId, members: usize) -> Vec<M> {
        let waiting = &mut self.queue(id).waiting;
        waiting.drain(..waiting.len().min(GROUP_MAX.saturating_sub(members))).collect()
    }

    /// Returns members to the front of a queue.
    pub fn defer(&mut self, id: QueueId, members: Vec<M>) {
        for member in members.into_iter().rev() {
            self.queue(id).waiting.push_front(member);
        }
    }

    /// Removes a transaction. Returns whether it was waiting, and so has had no effect.
    pub fn withdraw(&mut self, is_wanted: impl Fn(&M) -> bool) -> bool {
        for queue in self.queues.values_mut() {
            if let Some(index) = queue.waiting.iter().position(&is_wanted) {
                queue.waiting.remove(index);
                return true;
            }
        }
        false
    }

    /// Ends the turn of a queue's leader. Returns the next leader, or closes the queue if no transaction waits.
    pub fn next_leader(&mut self, id: QueueId, is_connected: impl Fn(&M) -> bool) -> Option<M> {
        while let Some(next) = self.queue(id).waiting.pop_front() {
            if is_connected(&next) {
                return Some(next);
            }
        }
        self.free_keys(id);
        self.queues.remove(&id);
        None
    }

    fn queue(&mut self, id: QueueId) -> &mut Queue<M> {
        self.queues.entry(id).or_insert_with(|| Queue { keys: Vec::new(), waiting: VecDeque::new() })
    }

    fn free_keys(&mut self, id: QueueId) {
        for key in std::mem::take(&mut self.queue(id).keys) {
            self.by_key.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a transaction on one key. Returns its queue if it leads, and `None` if it waits.
    fn arrive(queues: &mut CommitQueues<u32>, number: u32, bucket: u32, key: &'static str) -> Option<QueueId> {
        let (id, mut members) = (queues.open(), vec![number]);
        queues.queue_or_claim(id, &(BucketId(bucket), Principal::Anonymous), vec![key.into()], &mut members);
        members.pop().map(|_| id)
    }

    #[test]
    fn a_transaction_waits_only_for_a_leader_on_its_own_key_and_bucket() {
        let mut queues = CommitQueues::default();
        let first = arrive(&mut queues, 1, 1, "a").unwrap();
        assert!(arrive(&mut queues, 2, 1, "b").is_some() && arrive(&mut queues, 3, 2, "a").is_some());
        assert_eq!(arrive(&mut queues, 4, 1, "a"), None);
        assert_eq!(queues.take_waiting(first, 1), [4]);
    }

    #[test]
    fn the_lead_passes_to_the_first_connected_transaction_and_the_last_leader_frees_the_keys() {
        let mut queues = CommitQueues::default();
        let id = arrive(&mut queues, 1, 1, "a").unwrap();
        for number in 2..=4 {
            arrive(&mut queues, number, 1, "a");
        }
        assert!(queues.withdraw(|number| *number == 3) && !queues.withdraw(|number| *number == 1));
        assert_eq!(queues.next_leader(id, |number| *number != 2), Some(4));
        assert_eq!(queues.next_leader(id, |_| true), None);
        assert!(queues.queues.is_empty() && queues.by_key.is_empty());
    }

    #[test]
    fn a_group_has_a_limit_and_deferred_members_keep_their_turn() {
        let mut queues = CommitQueues::default();
        let id = arrive(&mut queues, 0, 1, "a").unwrap();
        for number in 1..200 {
            arrive(&mut queues, number, 1, "a");
        }
        assert_eq!(queues.take_waiting(id, 1).len(), GROUP_MAX - 1);
        queues.defer(id, vec![5, 6]);
        assert_eq!(queues.take_waiting(id, GROUP_MAX - 3), [5, 6, 128]);
    }
}
