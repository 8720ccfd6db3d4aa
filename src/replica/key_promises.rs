//! The promises for conditional writes outside linearizable buckets (REPLICATION.md, "Conditional writes").
//!
//! A promise is only in memory. That is safe, since a write wins only if its promises are still open after it is stored:
//! a promise that is lost or taken away makes the outcome unknown, and never a second winner.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::message::register::{AcceptorReply, AttemptOfWrite, KeyPromise};
use crate::store::StoredKey;
use crate::time::{Moment, WallTime};
use crate::version::Stamp;

/// How long a promise keeps other nodes out. Its coordinator may have died.
const TERM: Duration = Duration::from_secs(1);

/// The most keys that a shard tracks. A key beyond them loses its promises, and its floor becomes that of the shard.
const KEYS_MAX: usize = 8192;

#[derive(Debug, Default)]
struct Key {
    /// The open promises. They are all of one node, whose replica orders their writes.
    open: Vec<Open>,
    /// Whether another node waits. The holder then gets no further promise, so that the key becomes free.
    is_contended: bool,
    /// The greatest stamp of the promises that have ended. Their writes may still arrive, and must lose to later ones.
    floor: Stamp,
}

#[derive(Debug)]
struct Open {
    attempt: AttemptOfWrite,
    stamp: Stamp,
    granted: Moment,
}

impl Key {
    /// Ends some promises, and returns whether there were any.
    fn end(&mut self, ends: impl Fn(&Open) -> bool) -> bool {
        let before = self.open.len();
        for ended in self.open.extract_if(.., |open| ends(open)) {
            self.floor = self.floor.max(ended.stamp);
        }
        self.is_contended &= !self.open.is_empty();
        self.open.len() < before
    }
}

/// The promises of one shard.
#[derive(Debug, Default)]
pub struct KeyPromises {
    keys: BTreeMap<StoredKey, Key>,
    /// The keys in the order of their first promise.
    order: VecDeque<StoredKey>,
    /// Above the floors of the keys that are no longer tracked, and the stamps that were promised before the start.
    floor: Stamp,
    has_floor_of_start: bool,
    started: Moment,
    now: Moment,
}

impl KeyPromises {
    pub fn starting_at(started: Moment) -> Self {
        Self { started, now: started, ..Self::default() }
    }

    /// Sets the moment of the next requests.
    pub fn set_time(&mut self, now: Moment) {
        self.now = now;
    }

    pub(super) fn promise(
        &mut self,
        key: &StoredKey,
        KeyPromise { attempt, stamp, stamps_up_to }: KeyPromise,
    ) -> AcceptorReply {
        let now = self.now;
        if stamp > Stamp::ZERO && !self.has_floor_of_start {
            let at_start = stamps_up_to.0.saturating_sub(now.since(self.started).as_millis() as u64);
            self.floor = self.floor.max(Stamp::next(WallTime(at_start), Stamp::ZERO));
            self.has_floor_of_start = true;
        }
        if !self.keys.contains_key(key) {
            self.make_room();
            self.order.push_back(key.clone());
        }
        let own = self.keys.entry(key.clone()).or_default();
        let is_of_another = |open: &Open| open.attempt.node != attempt.node;
        own.is_contended |= own.open.iter().any(is_of_another);
        if own.is_contended {
            own.end(|open| now.since(open.granted) >= TERM);
        }
        let floor = own.floor.max(self.floor);
        if own.is_contended || stamp > Stamp::ZERO && stamp <= floor {
            return AcceptorReply::KeyRefused(floor);
        }
        own.open.push(Open { attempt, stamp, granted: now });
        AcceptorReply::KeyPromised
    }

    pub(super) fn release(&mut self, key: &StoredKey, attempt: AttemptOfWrite) -> AcceptorReply {
        if self.keys.get_mut(key).is_some_and(|own| own.end(|open| open.attempt == attempt)) {
            AcceptorReply::KeyPromised
        } else {
            AcceptorReply::KeyRefused(Stamp::ZERO)
        }
    }

    pub(super) fn is_open(&self, key: &StoredKey, attempt: AttemptOfWrite) -> bool {
        self.keys.get(key).is_some_and(|own| own.open.iter().any(|open| open.attempt == attempt))
    }

    /// Ends all promises, since the store has lost a record by which it would order their writes.
    pub(super) fn end_all(&mut self) {
        for own in self.keys.values_mut() {
            own.end(|_| true);
        }
    }

    fn make_room(&mut self) {
        while self.keys.len() >= KEYS_MAX
            && let Some(key) = self.order.pop_front()
            && let Some(mut own) = self.keys.remove(&key)
        {
            // The oldest key may be a busy one, whose write would end in doubt.
            if own.open.iter().any(|open| self.now.since(open.granted) < TERM) && self.keys.len() < 2 * KEYS_MAX {
                self.order.push_back(key.clone());
                self.keys.insert(key, own);
                return;
            }
            own.end(|_| true);
            self.floor = self.floor.max(own.floor);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::key::BucketId;
    use crate::layout::{Layout, LayoutMember};
    use crate::node::{NodeId, OperationId};
    use crate::ring::Ring;

    fn key(number: usize) -> StoredKey {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let bucket = crate::bucket::Bucket { id: BucketId(7), ..crate::bucket::Bucket::default_bucket(3) };
        let ring = Ring::new(std::sync::Arc::new(Layout::first(vec![member], 0)), [bucket]);
        ring.locate("default", &Bytes::from(number.to_string())).unwrap().stored
    }

    fn attempt(node: u64, slot: u32) -> AttemptOfWrite {
        AttemptOfWrite { node: NodeId(node), operation: OperationId { shard: 0, start: 0, slot, reuses: 0 } }
    }

    fn stamp(time_ms: u64) -> Stamp {
        if time_ms == 0 { Stamp::ZERO } else { Stamp::next(WallTime(time_ms), Stamp::ZERO) }
    }

    fn ask(promises: &mut KeyPromises, number: usize, attempt: AttemptOfWrite, time_ms: u64) -> bool {
        let request = KeyPromise { attempt, stamp: stamp(time_ms), stamps_up_to: WallTime(100) };
        promises.promise(&key(number), request) == AcceptorReply::KeyPromised
    }

    #[test]
    fn one_node_at_a_time_has_a_key_until_it_releases_the_key_or_its_term_ends() {
        let promises = &mut KeyPromises::default();
        assert!(ask(promises, 0, attempt(1, 1), 0) && ask(promises, 0, attempt(1, 2), 0));
        assert!(!ask(promises, 0, attempt(2, 1), 0));
        assert!(!ask(promises, 0, attempt(1, 3), 0), "the holder must let the key become free");
        assert_eq!(promises.release(&key(0), attempt(1, 1)), AcceptorReply::KeyPromised);
        promises.set_time(Moment::default().after(TERM));
        assert!(ask(promises, 0, attempt(2, 2), 0));
        assert_ne!(promises.release(&key(0), attempt(1, 2)), AcceptorReply::KeyPromised);
    }

    #[test]
    fn a_stamp_must_exceed_those_of_all_ended_promises_also_after_a_start_and_an_eviction() {
        let promises = &mut KeyPromises::default();
        assert!(!ask(promises, 0, attempt(1, 1), 100), "it may have been promised before the start");
        assert!(ask(promises, 0, attempt(1, 2), 200));
        promises.release(&key(0), attempt(1, 2));
        assert!(!ask(promises, 0, attempt(2, 1), 200));
        for number in 1..=KEYS_MAX {
            assert!(ask(promises, number, attempt(1, 3), 0));
            promises.release(&key(number), attempt(1, 3));
        }
        assert_eq!(promises.keys.len(), KEYS_MAX);
        assert!(!ask(promises, 0, attempt(2, 2), 200) && ask(promises, 0, attempt(2, 3), 201));
    }
}
