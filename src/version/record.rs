//! Record: the versions, history and dedup ids of one key.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Attributes, ConflictRule, Context, DedupIds, Digest, Dot, EndedWrites, History, Origin, RequestId, Stamp};
use crate::failpoints::{self, PlantedBug};
use crate::limits::DEDUP_IDS_MAX;
use crate::time::WallTime;

/// The value that one write has stored, with the dots of all attempts of the write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The dot of the write; the greatest dot if the write had several attempts.
    pub dot: Dot,
    /// The dots of the write's other attempts, in order. A context that covers any alias covers the version.
    pub aliases: Vec<Dot>,
    /// True if a retry of the write has created or found this version.
    pub repeated: bool,
    pub request: RequestId,
    /// The time of the write in a last-writer-wins bucket, its ballot in a linearizable one, and otherwise zero.
    pub stamp: Stamp,
    pub value: Value,
    pub extras: Extras,
}

/// The fields of a version that take no space while they are zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extras {
    /// The expiry time in milliseconds since 1970; zero means that the value never expires.
    pub expires_ms: u64,
    /// Reserved for values whose type differs from their bucket's; zero.
    pub value_type: u64,
    /// In a linearizable bucket, the version of the value and the dedup entries. The box keeps other versions small.
    pub register: Option<Box<Bytes>>,
    /// Only in a register.
    pub unresolved: Option<Box<Unresolved>>,
}

/// The mark of a register that has an intent or an outbox, or that is the record of an unfinished transaction
/// (TRANSACTIONS.md, HISTORY.md).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unresolved {
    /// The time at which the job `gc` looks at the register, in milliseconds since 1970.
    pub due_ms: u64,
    /// The bytes of the value that the intent stores, with its attributes; `None` if it stores none.
    pub intended_len: Option<usize>,
    /// The encoded intent; empty if the register has none.
    pub intent: Bytes,
    /// The encoded changes that no drainer has trimmed yet.
    pub outbox: Bytes,
}

impl Unresolved {
    /// A due time is `TRANSACTION_PATIENCE` after its step; the rest allows for the skew of clocks.
    const DUE_AHEAD_MAX_MS: u64 = 10_000;

    /// Whether a clock that was ahead has set this due time. Such a register counts as due, since a resolver may look at
    /// an attempt at any time.
    pub(crate) fn is_postdated(due: WallTime, now: WallTime) -> bool {
        now != WallTime::UNKNOWN && due.0.saturating_sub(now.0) > Self::DUE_AHEAD_MAX_MS
    }
}

impl Version {
    /// The dots of all attempts of the write.
    pub fn dots(&self) -> impl Iterator<Item = Dot> {
        std::iter::once(self.dot).chain(self.aliases.iter().copied())
    }

    /// The value; `None` for a tombstone.
    pub fn bytes(&self) -> Option<&Bytes> {
        match &self.value {
            Value::Live { bytes, .. } => Some(bytes),
            Value::Tombstone | Value::Reset(_) => None,
        }
    }

    /// Size of value and attributes in bytes.
    pub fn len(&self) -> usize {
        match &self.value {
            Value::Live { bytes, attributes } => {
                bytes.len() + attributes.as_ref().map_or(0, |attributes| attributes.len())
            }
            Value::Tombstone => 0,
            Value::Reset(bytes) => bytes.len(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes of the value or of the reset.
    pub fn contents(&self) -> &[u8] {
        match &self.value {
            Value::Live { bytes, .. } | Value::Reset(bytes) => bytes,
            Value::Tombstone => &[],
        }
    }

    /// The version with other [`contents`](Self::contents).
    #[must_use]
    pub fn with_contents(mut self, change: impl FnOnce(&Bytes) -> Bytes) -> Self {
        if let Value::Live { bytes, .. } | Value::Reset(bytes) = &mut self.value {
            *bytes = change(bytes);
        }
        self
    }
}

/// A live value, or the tombstone of a last-writer-wins delete, which has to outlive older writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Live {
        bytes: Bytes,
        attributes: Option<Box<Attributes>>,
    },
    Tombstone,
    /// The tombstone of a counter, with the increments that were deleted.
    Reset(Bytes),
}

/// The siblings of a key and the dots that the record has seen.
///
/// The dots of every version are in the history; a dot in the history without a version was
/// replaced or deleted. Versions are ordered by dot, so that equal records have equal bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub(super) history: History,
    pub(super) versions: Vec<Version>,
    pub(super) dedup_ids: DedupIds,
}

impl Record {
    /// The record of a key that was never written.
    pub fn new() -> Self {
        Self::default()
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Versions that no known write has replaced, tombstones included.
    pub fn versions(&self) -> &[Version] {
        &self.versions
    }

    /// For changes that leave the dots alone.
    pub(crate) fn versions_mut(&mut self) -> &mut [Version] {
        &mut self.versions
    }

    /// Number of live values.
    pub fn siblings(&self) -> usize {
        self.live().count()
    }

    /// Versions with a live value.
    pub fn live(&self) -> impl Iterator<Item = &Version> {
        let live = |version: &&Version| matches!(version.value, Value::Live { .. });
        self.versions.iter().filter(live)
    }

    /// The ids of the most recently replaced writes.
    pub fn dedup_ids(&self) -> &DedupIds {
        &self.dedup_ids
    }

    /// The dots of the versions, aliases included.
    pub fn dots(&self) -> impl Iterator<Item = Dot> {
        self.versions.iter().flat_map(Version::dots)
    }

    pub fn stamp(&self) -> Stamp {
        self.versions.iter().map(|version| version.stamp).max().unwrap_or_default()
    }

    /// Size of all values in bytes.
    pub fn values_len(&self) -> usize {
        self.versions.iter().map(Version::len).sum()
    }

    /// The context for a client that reads the whole record.
    pub fn context(&self) -> Context {
        let late = failpoints::is_planted(PlantedBug::ReplyWithLaterStamp);
        Context {
            history: self.history.clone(),
            stamp: Stamp(self.stamp().0 + u64::from(late)),
            dedup_ids: self.dedup_ids_for(&self.versions),
            observed: None,
        }
    }

    /// The context for a read of versions that may not be synced yet, or for a read of too few owners. This context
    /// includes the request ids of all versions, since only the id links a version to a retry of its write.
    pub fn context_with_ids(&self) -> Context {
        let mut context = self.context();
        let first_attempts = self.live().filter(|version| !version.repeated);
        // Leave room for the ids of live retried writes; only the oldest dedup ids may be evicted.
        let room = DEDUP_IDS_MAX.saturating_sub(self.live().filter(|version| version.repeated).count());
        for version in first_attempts.take(room) {
            context.dedup_ids.insert(version.request);
        }
        context
    }

    /// The dedup ids for a context that covers these versions: the record's dedup ids, and the ids of retried writes,
    /// which may have other attempts.
    pub fn dedup_ids_for<'version>(&self, named: impl IntoIterator<Item = &'version Version>) -> DedupIds {
        let mut dedup_ids = self.dedup_ids.clone();
        for version in named.into_iter().filter(|version| version.repeated) {
            dedup_ids.insert(version.request);
            dedup_ids.pin(version.request, version.dot);
        }
        dedup_ids
    }

    pub fn written_by(&self, request: RequestId) -> Option<&Version> {
        self.versions.iter().find(|version| version.request == request)
    }

    /// Whether the record is a tombstone whose dots all pass `covers`, and so adds nothing to the slice clock.
    pub fn is_purgeable(&self, covers: impl Fn(Dot) -> bool) -> bool {
        self.is_tombstone() && self.history.is_within(covers)
    }

    /// Whether the record has no value, intent or outbox.
    pub fn is_tombstone(&self) -> bool {
        self.siblings() == 0 && (self.unresolved().is_none() || failpoints::is_planted(PlantedBug::PurgeAnIntent))
    }

    pub fn unresolved(&self) -> Option<&Unresolved> {
        self.versions.first()?.extras.unresolved.as_deref()
    }

    /// Whether an intent gives the key a value. Its transaction may have been acknowledged, so listings include the key.
    pub fn intends_a_value(&self) -> bool {
        self.unresolved().is_some_and(|unresolved| unresolved.intended_len.is_some())
    }

    /// Whether the record has dedup ids, and all its dots pass `covers`.
    pub fn has_prunable_dedup_ids(&self, covers: impl Fn(Dot) -> bool) -> bool {
        let keeps = failpoints::is_planted(PlantedBug::KeepTheDedupIds);
        !keeps && !self.dedup_ids.is_empty() && self.history.is_within(covers)
    }

    /// The ids of all writes in the record, if `has_ended` is true for every dot in the record's history.
    pub fn ended_writes(&self, has_ended: impl Fn(Dot) -> bool) -> Option<EndedWrites> {
        let live = self.versions.iter().map(|version| version.request);
        let have_ended = !self.history.is_empty() && self.history.is_within(has_ended);
        have_ended.then(|| EndedWrites::new(&self.dedup_ids, live))
    }

    pub fn remove_dedup_ids(&mut self, ended: &EndedWrites) {
        self.dedup_ids.remove(ended);
    }

    /// Remembers a write that has left no version, so that its retries change nothing.
    pub fn pin_dedup_id(&mut self, request: RequestId, dot: Dot) {
        self.dedup_ids.pin_request(request, dot);
    }

    /// Lets later writes evict the dedup ids of retried writes whose attempts have ended.
    pub fn unpin_dedup_ids(&mut self, has_ended: impl Fn(Dot) -> bool) {
        self.dedup_ids.unpin(has_ended);
    }

    /// The counters of the origins that have no version left in the record.
    pub fn replaced(&self) -> impl Iterator<Item = (Origin, u64)> {
        let counters = self.history.covered();
        counters.filter(|(origin, _)| {
            let mut dots = self.dots().chain(self.history.dots());
            dots.all(|dot| dot.origin != *origin)
        })
    }

    /// Prunes each counter that passes `is_purgeable` and whose origin has no version. Returns whether any was pruned.
    pub fn settle(&mut self, is_purgeable: impl Fn(Dot) -> bool) -> bool {
        let before = self.history.len();
        let replaced = self.replaced();
        let settled = replaced.filter(|&(origin, counter)| is_purgeable(Dot { origin, counter }));
        let settled: BTreeMap<_, _> = settled.collect();
        self.history.forget(&settled);
        self.history.len() < before
    }

    /// The record without its dedup ids: the part on which replicas converge.
    pub fn without_dedup_ids(&self) -> Self {
        Self { dedup_ids: DedupIds::default(), ..self.clone() }
    }

    /// The record with only some versions. Two records that are restricted alike merge as they do as a whole.
    pub fn restricted_to(&self, keeps: impl Fn(&Version) -> bool) -> Self {
        self.with_versions(self.versions.iter().filter(|version| keeps(version)).cloned().collect())
    }

    /// The same for versions that the caller has chosen from this record, in their order.
    pub(super) fn with_versions(&self, versions: Vec<Version>) -> Self {
        Self { history: self.history.clone(), versions, dedup_ids: self.dedup_ids.clone() }
    }

    /// A record only for reading the values of these versions: it has no history.
    pub fn of_versions(versions: Vec<Version>) -> Self {
        Self { versions, ..Self::default() }
    }

    /// Lets `change` work on the versions whose contents begin with a prefix, as on a record of their own without that
    /// prefix. The part shares the history and the dedup ids of the whole record.
    pub fn change_part<T>(&mut self, prefix: &[u8], change: impl FnOnce(&mut Self) -> T) -> T {
        let of_part = self.versions.extract_if(.., |version| version.contents().starts_with(prefix));
        let part = of_part.map(|version| version.with_contents(|bytes| bytes.slice(prefix.len()..))).collect();
        let others = std::mem::replace(&mut self.versions, part);
        let result = change(self);
        for version in std::mem::replace(&mut self.versions, others) {
            self.versions.push(version.with_contents(|bytes| [prefix, bytes].concat().into()));
        }
        self.sort();
        result
    }

    /// Lets `change` work on each of `count` groups of versions in turn, as on a record of their own that shares the
    /// history and the dedup ids. One pass finds all groups. After an error the record is unusable.
    pub fn change_groups<E>(
        &mut self,
        count: usize,
        group_of: impl Fn(&Version) -> Option<usize>,
        mut change: impl FnMut(usize, &mut Self) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut groups = vec![Vec::new(); count];
        for version in self.versions.extract_if(.., |version| group_of(version).is_some()) {
            if let Some(at) = group_of(&version) {
                groups[at].push(version);
            }
        }
        let mut all = std::mem::take(&mut self.versions);
        for (at, group) in groups.into_iter().enumerate() {
            self.versions = group;
            change(at, self)?;
            all.append(&mut self.versions);
        }
        self.versions = all;
        self.sort();
        Ok(())
    }

    /// Whether this record has replaced a version that another record still holds.
    pub fn replaces(&self, other: &Self) -> bool {
        self.replaced_of(other).next().is_some()
    }

    /// The versions of another record that this record has seen and no longer holds.
    pub(crate) fn replaced_of<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Version> {
        let mut live = LiveDots::of(self);
        let versions = other.versions.iter();
        versions.filter(move |version| version.dots().any(|dot| !live.contains(dot) && self.history.contains(dot)))
    }

    /// The record's digest, which excludes the dedup ids.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.history, &self.versions)
    }
}

/// Finds the dots of a record's versions, aliases included: in constant time for dots in the order of the versions,
/// and else by binary search.
pub(super) struct LiveDots<'a> {
    versions: &'a [Version],
    /// The position after the version that was found last.
    next: usize,
    aliases: Vec<Dot>,
}

impl<'a> LiveDots<'a> {
    pub(super) fn of(record: &'a Record) -> Self {
        let mut aliases: Vec<_> = record.versions.iter().flat_map(|version| &version.aliases).copied().collect();
        aliases.sort_unstable();
        Self { versions: &record.versions, next: 0, aliases }
    }

    pub(super) fn contains(&mut self, dot: Dot) -> bool {
        self.version(dot).is_some() || self.aliases.binary_search(&dot).is_ok()
    }

    /// The version whose own dot this is.
    pub(super) fn version(&mut self, dot: Dot) -> Option<&'a Version> {
        if self.versions.get(self.next).is_none_or(|version| version.dot != dot) {
            self.next = self.versions.binary_search_by_key(&dot, |version| version.dot).ok()?;
        }
        self.next += 1;
        self.versions.get(self.next - 1)
    }
}

// The values in a lost node's record that the cluster does not have (REPLICATION.md, "Slice clocks and GC").

impl Record {
    /// The values of this record that the cluster has never seen, judging by the context of a read from the cluster.
    /// Values that were replaced long ago also count as unseen, since the cluster has purged their history.
    pub fn unseen(&self, read: &Context) -> impl Iterator<Item = &Version> {
        self.live().filter(|version| {
            !read.dedup_ids.contains(version.request) && !version.dots().any(|dot| read.history.contains(dot))
        })
    }
}

impl Version {
    /// Whether this version would lose to the result of a read with this context.
    pub fn is_older(&self, read: &Context, rule: ConflictRule) -> bool {
        // A register without a value shows no version, and may have been deleted since.
        let may_be_deleted = rule == ConflictRule::Linearizable && read.stamp == Stamp::ZERO;
        rule.keeps_greatest_stamp() && self.stamp <= read.stamp || may_be_deleted
    }
}
