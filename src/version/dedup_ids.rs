//! Dedup ids: the ids of superseded writes, whose versions were replaced or deleted (REPLICATION.md, "Put",
//! "Retries").
//!
//! A retried write may have left a duplicate version that no context covers. Every merge drops such a version if the
//! write's id is among the record's dedup ids.
//!
//! The ids are bounded. To keep them all until a network partition has ended, a busy key would grow by eight bytes a
//! write while any node is down, and each write sends the whole record. An evicted id only lets a sibling return.

use xxhash_rust::xxh3::xxh3_64;

use super::{Dot, Origin, RequestId};
use crate::limits::{DEDUP_IDS_MAX, PINNED_DEDUP_IDS_MAX, RETRIED_DEDUP_IDS_MAX};

/// A 64-bit hash of a request id. 64 bits are enough, since ids are compared only within one key.
type ShortId = u64;

const SHORT_ID_LEN: usize = size_of::<ShortId>();

/// The last [`DEDUP_IDS_MAX`] ids, oldest first, and separately the pinned ids of retried writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DedupIds {
    ids: [ShortId; DEDUP_IDS_MAX],
    len: usize,
    retried: Retried,
}

/// Writes of which no unknown retry can arrive any more, and which therefore need no dedup id.
#[derive(Debug)]
pub struct EndedWrites(Vec<ShortId>);

impl EndedWrites {
    /// Adds the writes that these dedup ids name.
    pub fn add(&mut self, dedup_ids: &DedupIds) {
        self.0.extend(dedup_ids.ids());
    }

    pub(super) fn new(dedup_ids: &DedupIds, live: impl Iterator<Item = RequestId>) -> Self {
        let ids = dedup_ids.ids().iter().copied().chain(dedup_ids.retried.ids());
        Self(ids.chain(live.map(short)).collect())
    }
}

impl DedupIds {
    pub fn contains(&self, request: RequestId) -> bool {
        if self.is_empty() {
            return false;
        }
        let id = short(request);
        self.ids().contains(&id) || self.retried.ids().any(|retried| retried == id)
    }

    /// The number of dedup ids, not counting evicted ids that remain only because they are pinned.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0 && self.retried.is_empty()
    }

    /// Adds a write's id. Returns the number of ids evicted; the oldest id is evicted first.
    pub fn insert(&mut self, request: RequestId) -> usize {
        self.push(short(request))
    }

    /// Protects the id of a retried write from eviction. `dot` is the dot of one attempt of the write.
    pub fn pin(&mut self, request: RequestId, dot: Dot) {
        if self.retried.0.len() < RETRIED_DEDUP_IDS_MAX {
            self.pin_request(request, dot);
        }
    }

    /// Like [`pin`](Self::pin), for a request that has no version of its own.
    pub(super) fn pin_request(&mut self, request: RequestId, dot: Dot) {
        self.retried.insert(short(request), dot);
    }

    /// Pins the ids that another set has pinned.
    pub(super) fn pin_all(&mut self, other: &Self) {
        self.retried.join(&other.retried);
    }

    /// Unpins the ids of writes of which no unknown retry can arrive any more.
    pub fn unpin(&mut self, has_ended: impl Fn(Dot) -> bool) {
        self.retried.retain(|_, dot| !has_ended(dot));
    }

    /// Adds the ids of these writes. Returns the number of ids evicted.
    pub fn extend(&mut self, requests: &[RequestId]) -> usize {
        requests.iter().map(|request| self.insert(*request)).sum()
    }

    /// Adds the ids of another set as the newest ids. Returns the number of ids evicted.
    pub fn join(&mut self, other: &Self) -> usize {
        self.pin_all(other);
        // Skip the ids that are already present, or one push could evict an id that a later push adds again.
        let news = self.news_of(other);
        news.ids().iter().map(|id| self.push(*id)).sum()
    }

    /// Adds the ids of another set as the oldest ids, up to the capacity. Returns the number of ids left out.
    pub fn join_older(&mut self, other: &Self) -> usize {
        let mut joined = self.news_of(other);
        let dropped = self.ids().iter().map(|id| joined.push(*id)).sum();
        (self.ids, self.len) = (joined.ids, joined.len);
        self.pin_all(other);
        dropped
    }

    fn news_of(&self, other: &Self) -> Self {
        let mut news = Self::default();
        let unknown = other.ids().iter().filter(|id| !self.ids().contains(id));
        unknown.for_each(|id| {
            news.push(*id);
        });
        news
    }

    #[must_use]
    pub fn without(mut self, request: RequestId) -> Self {
        if self.contains(request) {
            self.retain(|id| id != short(request));
        }
        self
    }

    pub fn remove(&mut self, ended: &EndedWrites) {
        self.retain(|id| !ended.0.contains(&id));
    }

    fn retain(&mut self, keeps: impl Fn(ShortId) -> bool) {
        let mut all = std::mem::take(self);
        for id in all.ids().iter().filter(|id| keeps(**id)) {
            self.push(*id);
        }
        all.retried.retain(|id, _| keeps(id));
        self.retried = all.retried;
    }

    pub fn encoded_len(&self) -> usize {
        let count = usize::from(!self.retried.is_empty());
        count + SHORT_ID_LEN * self.len + self.retried.encoded_len()
    }

    /// Encodes the ids, eight bytes each. If any ids are pinned, a leading byte counts the unpinned ids, and the pinned
    /// ids come last.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.encoded_len());
        if !self.retried.is_empty() {
            bytes.push(self.len as u8);
        }
        self.ids().iter().for_each(|id| bytes.extend_from_slice(&id.to_be_bytes()));
        self.retried.encode(&mut bytes);
        bytes
    }

    /// Decodes ids; `None` if the length is invalid.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if bytes.len().is_multiple_of(SHORT_ID_LEN) {
            return Self::from_ids(bytes);
        }
        let (count, rest) = bytes.split_first()?;
        let (ids, retried) = rest.split_at_checked(usize::from(*count) * SHORT_ID_LEN)?;
        let retried = Retried::decode(retried)?;
        Some(Self { retried, ..Self::from_ids(ids)? })
    }

    fn from_ids(bytes: &[u8]) -> Option<Self> {
        let (ids, rest) = bytes.as_chunks::<SHORT_ID_LEN>();
        if !rest.is_empty() || ids.len() > DEDUP_IDS_MAX {
            return None;
        }
        let mut dedup_ids = Self::default();
        for (own, id) in dedup_ids.ids.iter_mut().zip(ids) {
            *own = ShortId::from_be_bytes(*id);
        }
        dedup_ids.len = ids.len();
        Some(dedup_ids)
    }

    fn ids(&self) -> &[ShortId] {
        &self.ids[..self.len]
    }

    fn push(&mut self, id: ShortId) -> usize {
        if self.ids().contains(&id) {
            return 0;
        }
        let full = self.len == DEDUP_IDS_MAX;
        if full {
            self.ids.rotate_left(1);
            self.len -= 1;
        }
        self.ids[self.len] = id;
        self.len += 1;
        usize::from(full)
    }
}

/// Shortens a request id by hashing. Truncating would not be safe: some kinds of ids begin with a timestamp, or end
/// with a machine id.
fn short(RequestId(id): RequestId) -> ShortId {
    xxh3_64(&id)
}

// Pinned dedup ids: the ids of retried writes, which later writes don't evict (REPLICATION.md, "Put", "Retries").

/// The encoded length of an entry: id, origin and counter.
const ENTRY_LEN: usize = 24;

/// Short request ids, each with the dot of one attempt of its write; at most [`PINNED_DEDUP_IDS_MAX`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Retried(Vec<(u64, Dot)>);

impl Retried {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|(id, _)| *id)
    }

    /// Adds an id. A full set keeps its oldest ids: retries from the start of a network partition reappear as it heals.
    pub(super) fn insert(&mut self, id: u64, dot: Dot) {
        if self.0.len() < PINNED_DEDUP_IDS_MAX && self.ids().all(|own| own != id) {
            self.0.push((id, dot));
        }
    }

    pub(super) fn join(&mut self, other: &Self) {
        other.0.iter().for_each(|(id, dot)| self.insert(*id, *dot));
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(u64, Dot) -> bool) {
        self.0.retain(|(id, dot)| keeps(*id, *dot));
    }

    pub(super) fn encoded_len(&self) -> usize {
        ENTRY_LEN * self.0.len()
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        for (id, dot) in &self.0 {
            for number in [*id, dot.origin.0, dot.counter] {
                bytes.extend_from_slice(&number.to_be_bytes());
            }
        }
    }

    /// Decodes the entries; `None` if the bytes are not a whole number of entries, from one up to the limit.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let entries = bytes.len() / ENTRY_LEN;
        if !bytes.len().is_multiple_of(ENTRY_LEN) || !(1..=PINNED_DEDUP_IDS_MAX).contains(&entries) {
            return None;
        }
        let entries = bytes.as_chunks::<8>().0.as_chunks::<3>().0.iter();
        let entries = entries.map(|numbers| {
            let [id, origin, counter] = numbers.map(u64::from_be_bytes);
            let origin = Origin(origin);
            (id, Dot { origin, counter })
        });
        Some(Self(entries.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> RequestId {
        RequestId::new(u128::from(number))
    }

    fn dedup_ids(numbers: impl IntoIterator<Item = u64>) -> DedupIds {
        let mut dedup_ids = DedupIds::default();
        for number in numbers {
            dedup_ids.insert(id(number));
        }
        dedup_ids
    }

    #[test]
    fn the_oldest_dedup_id_is_evicted_and_counted() {
        let max = DEDUP_IDS_MAX as u64;
        let mut full = dedup_ids(0..max);
        assert_eq!(full.insert(id(0)), 0, "it is there already");
        assert_eq!(full.insert(id(max)), 1);
        assert!(!full.contains(id(0)));
        assert!((1..=max).all(|number| full.contains(id(number))));
    }

    #[test]
    fn joining_dedup_ids_keeps_the_newest() {
        let mut one = dedup_ids([1, 2, 3, 4]);
        assert_eq!(one.join(&dedup_ids([3, 5, 6, 7, 8, 9])), 1);
        assert_eq!(one, dedup_ids(2..=9));
    }

    #[test]
    fn joining_older_dedup_ids_evicts_none_of_the_newest() {
        let mut record = dedup_ids(2..10);
        assert_eq!(record.join_older(&dedup_ids(0..8)), 2);
        assert_eq!(record, dedup_ids(2..10));
        let mut record = dedup_ids(2..10);
        assert_eq!(record.join(&dedup_ids(0..8)), 2);
        assert!([8, 9].into_iter().all(|number| record.contains(id(number))));
    }

    #[test]
    fn dedup_ids_survive_encoding() {
        let some = dedup_ids([3, 1, 2]);
        assert_eq!(DedupIds::from_bytes(&some.to_bytes()), Some(some));
        assert_eq!(DedupIds::from_bytes(&[0; 9]), None);
        let too_many = vec![1; (DEDUP_IDS_MAX + 1) * SHORT_ID_LEN];
        assert_eq!(DedupIds::from_bytes(&too_many), None);
    }

    #[test]
    fn a_pinned_dedup_id_is_not_evicted_until_it_is_unpinned() {
        let origin = crate::version::Origin(1);
        let (mut retried, dot) = (dedup_ids([0]), Dot { origin, counter: 5 });
        retried.pin(id(0), dot);
        let mut later = dedup_ids(1..100);
        later.join_older(&retried);
        assert!(later.contains(id(0)) && !later.clone().without(id(0)).contains(id(0)));
        assert_eq!(DedupIds::from_bytes(&later.to_bytes()), Some(later.clone()));
        later.unpin(|ended| ended != dot);
        assert!(later.contains(id(0)));
        later.unpin(|ended| ended == dot);
        assert_eq!(later, dedup_ids(1..100));
    }
}
