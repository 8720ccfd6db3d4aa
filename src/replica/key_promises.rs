//! The promises for conditional writes outside linearizable buckets (REPLICATION.md, "Conditional writes").
//!
//! A promise is only in memory. That is safe, since a write wins only if its promises are still open after it is stored:
//! a promise that is lost or taken away makes the outcome unknown, and never a second winner.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::consensus::messages::register::{AcceptorReply, AttemptOfWrite, KeyPromise, KeyRelease};
use crate::store::StoredKey;
use crate::time::{Moment, WallTime};
use crate::version::{RequestId, Stamp};

/// How long a promise keeps other nodes out. Its coordinator may have died.
const TERM: Duration = Duration::from_secs(1);

/// The most keys that a shard tracks. A key beyond them loses its promises, and its floor becomes that of the shard.
const KEYS_MAX: usize = 8192;

/// The most ended attempts that a key remembers, for their retries.
const WRITTEN_MAX: usize = 16;

#[derive(Debug, Default)]
struct Key {
    /// The open promises. They are all of one node, whose replica orders their writes.
    open: Vec<Open>,
    /// Whether another node waits. The holder then gets no further promise, so that the key becomes free.
    is_contended: bool,
    /// The greatest stamp of the promises that have ended. Their writes may still arrive, and must lose to later ones.
    floor: Stamp,
    /// The last ended attempts that may have written, each with the time of its promise.
    written: VecDeque<(RequestId, WallTime)>,
    /// The latest time of an attempt that `written` has had no room for.
    forgotten: WallTime,
}

#[derive(Debug)]
struct Open {
    request: RequestId,
    time: WallTime,
    attempt: AttemptOfWrite,
    stamp: Stamp,
    granted: Moment,
}

impl Key {
    /// Ends some promises, and returns whether there were any.
    fn end(&mut self, may_have_written: bool, ends: impl Fn(&Open) -> bool) -> bool {
        let before = self.open.len();
        for ended in self.open.extract_if(.., |open| ends(open)) {
            self.floor = self.floor.max(ended.stamp);
            if may_have_written {
                self.written.push_back((ended.request, ended.time));
            }
        }
        for (_, time) in self.written.drain(..self.written.len().saturating_sub(WRITTEN_MAX)) {
            self.forgotten = self.forgotten.max(time);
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
    /// The latest time of an attempt of the keys that are no longer tracked, or of the start.
    forgotten: WallTime,
    has_time_of_start: bool,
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

    pub(super) fn promise(&mut self, key: &StoredKey, promise: KeyPromise) -> AcceptorReply {
        let KeyPromise { attempt, stamp, time, request, .. } = promise;
        let now = self.now;
        // A coordinator of another kind of bucket may not have measured the clocks yet.
        if stamp > Stamp::ZERO && !self.has_time_of_start {
            let latest = self.start_by(time).0 + u64::from(promise.clock_error_ms);
            self.floor = self.floor.max(Stamp::next(WallTime(latest), Stamp::ZERO));
            self.has_time_of_start = true;
        }
        if !self.keys.contains_key(key) {
            self.make_room();
            self.order.push_back(key.clone());
        }
        let forgotten = self.forgotten.max(self.start_by(time));
        let own = self.keys.entry(key.clone()).or_default();
        let is_of_another = |open: &Open| open.attempt.node != attempt.node;
        own.is_contended |= own.open.iter().any(is_of_another);
        if own.is_contended {
            own.end(true, |open| now.since(open.granted) >= TERM);
        }
        let floor = own.floor.max(self.floor);
        if own.is_contended || stamp > Stamp::ZERO && stamp <= floor {
            return AcceptorReply::KeyRefused(floor);
        }
        let is_known =
            own.open.iter().any(|open| open.request == request) || own.written.iter().any(|(id, _)| *id == request);
        let may_be_forgotten = promise.retried_since.is_some_and(|since| since <= forgotten.max(own.forgotten));
        own.open.push(Open { request, time, attempt, stamp, granted: now });
        if is_known || may_be_forgotten { AcceptorReply::KeyPromisedAgain } else { AcceptorReply::KeyPromised }
    }

    /// The time of the replica's start, by the clock of a coordinator that now reads `time`.
    fn start_by(&self, time: WallTime) -> WallTime {
        WallTime(time.0.saturating_sub(self.now.since(self.started).as_millis() as u64))
    }

    pub(super) fn release(
        &mut self,
        key: &StoredKey,
        KeyRelease { attempt, may_have_written }: KeyRelease,
    ) -> AcceptorReply {
        if self.keys.get_mut(key).is_some_and(|own| own.end(may_have_written, |open| open.attempt == attempt)) {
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
            own.end(true, |_| true);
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
            own.end(true, |_| true);
            self.floor = self.floor.max(own.floor);
            self.forgotten =
                own.written.iter().map(|(_, time)| *time).fold(self.forgotten.max(own.forgotten), WallTime::max);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::key::BucketId;
    use crate::node::{NodeId, OperationId};
    use crate::ring::Ring;
    use crate::ring::layout::{Layout, LayoutMember};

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
        promises.promise(&key(number), KeyPromise { stamp: stamp(time_ms), ..request(attempt) })
            == AcceptorReply::KeyPromised
    }

    fn request(attempt: AttemptOfWrite) -> KeyPromise {
        let request = RequestId::new(u128::from(attempt.node.0) << 32 | u128::from(attempt.operation.slot));
        KeyPromise {
            attempt,
            stamp: Stamp::ZERO,
            time: WallTime(50),
            clock_error_ms: 50,
            request,
            retried_since: None,
            needs_space: false,
        }
    }

    fn written(attempt: AttemptOfWrite) -> KeyRelease {
        KeyRelease { attempt, may_have_written: true }
    }

    #[test]
    fn a_retry_is_recognized_if_an_earlier_attempt_may_have_written_or_was_forgotten() {
        let promises = &mut KeyPromises::default();
        promises.set_time(Moment::default().after(Duration::from_millis(40)));
        let mut is_retry = |slot, retried_since: Option<u64>, may_have_written| {
            let (attempt, retried_since) = (attempt(1, slot), retried_since.map(WallTime));
            let reply = promises.promise(&key(0), KeyPromise { retried_since, ..request(attempt) });
            promises.release(&key(0), KeyRelease { attempt, may_have_written });
            reply == AcceptorReply::KeyPromisedAgain
        };
        assert!(is_retry(0, Some(10), false), "it may have written before the start");
        assert!(!is_retry(0, Some(11), true));
        assert!(is_retry(0, None, false));
        for slot in 1..=WRITTEN_MAX as u32 {
            assert!(!is_retry(slot, None, true));
        }
        assert!(is_retry(0, Some(11), false) && !is_retry(99, Some(51), false));
    }

    #[test]
    fn one_node_at_a_time_has_a_key_until_it_releases_the_key_or_its_term_ends() {
        let promises = &mut KeyPromises::default();
        assert!(ask(promises, 0, attempt(1, 1), 0) && ask(promises, 0, attempt(1, 2), 0));
        assert!(!ask(promises, 0, attempt(2, 1), 0));
        assert!(!ask(promises, 0, attempt(1, 3), 0), "the holder must let the key become free");
        assert_eq!(promises.release(&key(0), written(attempt(1, 1))), AcceptorReply::KeyPromised);
        promises.set_time(Moment::default().after(TERM));
        assert!(ask(promises, 0, attempt(2, 2), 0));
        assert_ne!(promises.release(&key(0), written(attempt(1, 2))), AcceptorReply::KeyPromised);
    }

    #[test]
    fn a_stamp_must_exceed_those_of_all_ended_promises_also_after_a_start_and_an_eviction() {
        let promises = &mut KeyPromises::default();
        assert!(!ask(promises, 0, attempt(1, 1), 100), "it may have been promised before the start");
        assert!(ask(promises, 0, attempt(1, 2), 200));
        promises.release(&key(0), written(attempt(1, 2)));
        assert!(!ask(promises, 0, attempt(2, 1), 200));
        for number in 1..=KEYS_MAX {
            assert!(ask(promises, number, attempt(1, 3), 0));
            promises.release(&key(number), written(attempt(1, 3)));
        }
        assert_eq!(promises.keys.len(), KEYS_MAX);
        assert!(!ask(promises, 0, attempt(2, 2), 200) && ask(promises, 0, attempt(2, 3), 201));
    }
}
