//! The replica's part of a query: how the records of a range read count (TRANSACTIONS.md, "Queries").
//!
//! A range read bypasses the replica, so the replica notes the slice's state before the read, and checks it afterwards.

use std::sync::Arc;

use bytes::Bytes;

use super::acceptor::check_stage;
use super::machine::Replica;
use crate::anti_entropy::gc::SliceClock;
use crate::bucket::Bucket;
use crate::consensus::register::{Ballot, RecoveryState, Stage};
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::limits::{LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use crate::node::NodeId;
use crate::replica::query_messages::{
    DEAD_RUN_MIN, QueryEntry, QueryMode, ReplicaQueried, ReplicaQuery, TombstonesConfirm, state_of,
};
use crate::ring::Ring;
use crate::store::{Family, KeyRange, LocalEntry, Range, RangeRead, ReplicaStore, SliceId, StoredKey, successor};
use crate::version::{Origin, Record, RecordHeader};

/// The state of a slice before a range read.
#[derive(Clone, Debug)]
pub struct QueryTerms {
    origin: Origin,
    recovery_state: RecoveryState,
    clock: SliceClock,
    /// The dead ranges that the read skips, as stored keys.
    skipped: Vec<KeyRange>,
}

/// What a range read is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadScope {
    pub(super) slice: SliceId,
    pub(super) bucket: BucketId,
    pub(super) stage: Stage,
    pub(super) is_linearizable: bool,
}

/// One owner's read for a query.
#[derive(Clone, Debug)]
pub struct OwnerQuery {
    request: ReplicaQuery,
    slice: SliceId,
    /// The request's range, as stored keys.
    stored: KeyRange,
    is_linearizable: bool,
}

impl OwnerQuery {
    pub fn new(ring: &Ring, bucket: &Arc<Bucket>, request: ReplicaQuery) -> Self {
        let first = ring.target(bucket, &request.from).stored;
        let until = stored_beside(&first, &request.until).max(first.as_bytes().clone());
        let stored = (first.as_bytes().clone(), until);
        Self { request, slice: first.slice(), stored, is_linearizable: bucket.is_linearizable() }
    }

    pub fn slice(&self) -> SliceId {
        self.slice
    }

    pub fn reads_a_local_index(&self) -> bool {
        self.request.mode == Some(QueryMode::LocalIndex)
    }

    pub fn range(&self, terms: &QueryTerms) -> Range {
        if self.reads_a_local_index() {
            let [from, until] =
                [&self.request.from, &self.request.until].map(|key| LocalEntry::bound(self.request.bucket, key));
            let range = Range::of_records(from, until, self.limit(), QUERY_PAGE_BYTES);
            return Range { family: Family::Index, is_reversed: self.request.reverse, ..range };
        }
        // The tombstones that are too few to be confirmed yet follow a dead range, and must not cost another round.
        let limit = self.limit() + if terms.skipped.is_empty() { 0 } else { DEAD_RUN_MIN };
        let (from, until) = self.stored.clone();
        Range {
            is_reversed: self.request.reverse,
            skipped: terms.skipped.clone(),
            ..Range::of_records(from, until, limit, QUERY_PAGE_BYTES)
        }
    }

    fn scope(&self) -> ReadScope {
        let ReplicaQuery { bucket, stage, .. } = self.request;
        ReadScope { slice: self.slice, bucket, stage, is_linearizable: self.is_linearizable }
    }

    fn limit(&self) -> usize {
        self.request.limit.clamp(1, LIST_LIMIT_MAX) as usize
    }
}

/// One owner's read of a range whose tombstones a query has confirmed.
#[derive(Debug)]
pub struct DeadRangeCheck {
    id: u64,
    /// The stored keys of the confirmed tombstones in ascending order, and the state of each.
    keys: Vec<Bytes>,
    states: Vec<u64>,
    is_linearizable: bool,
    pub range: Range,
}

impl DeadRangeCheck {
    /// Whether a stored record is one of the confirmed tombstones. A later tombstone of the same key is not.
    fn confirms(&self, key: &Bytes, record: &Bytes) -> bool {
        let Ok(at) = self.keys.binary_search(key) else {
            return false;
        };
        Record::decode(record).is_ok_and(|record| record.is_tombstone())
            && state_of(record, self.is_linearizable) == Some(self.states[at])
    }
}

impl<A: Clone> Replica<A> {
    /// The slice's state before the range read; `None` if this replica can't serve the query in the node's layout.
    pub fn query_terms(&self, (ring, node): (&Ring, NodeId), query: &OwnerQuery) -> Option<QueryTerms> {
        let recovery_state = self.recovery_state_for((ring, node), query.scope())?;
        let skips = query.request.mode == Some(QueryMode::SkipDead);
        let skipped = if skips { self.dead_ranges_of(query) } else { Vec::new() };
        Some(QueryTerms { origin: self.origin(), recovery_state, clock: self.clock(query.slice()), skipped })
    }

    /// Reads a range from the store's memory, unless most such reads fail: each opens every memtable and level.
    pub fn peek_range(&mut self, store: &dyn ReplicaStore, range: &Range) -> Option<RangeRead> {
        if self.range_peeks.skips_next() {
            return None;
        }
        let read = store.peek_range(range);
        self.range_peeks.ended(read.is_some());
        read
    }

    /// The first dead ranges of a query. A record lies between two, unless it was purged, so a read meets no more.
    fn dead_ranges_of(&self, query: &OwnerQuery) -> Vec<KeyRange> {
        self.pipeline.dead.within(&query.stored, query.request.reverse, query.limit() + DEAD_RUN_MIN + 1)
    }

    /// How the replica's records count in a read; `None` if they don't.
    pub(super) fn recovery_state_for(&self, (ring, node): (&Ring, NodeId), scope: ReadScope) -> Option<RecoveryState> {
        let ReadScope { slice, bucket, stage, is_linearizable } = scope;
        // The records of a deleted bucket may be discarded already.
        if self.failure().is_some() || ring.is_deleted(bucket) {
            return None;
        }
        if !is_linearizable {
            return ring.placement(slice).owners().contains(&node).then_some(RecoveryState::Recovered);
        }
        let serves = check_stage(ring, node, slice, stage).is_ok() && self.promises().serves(slice, stage);
        serves.then(|| self.promises().recovery_state(slice))
    }

    /// The reply for a range that was read after `terms`; `None` if the replica has lost a record or the slice meanwhile.
    pub fn answer_query(
        &self,
        (ring, node): (&Ring, NodeId),
        query: &OwnerQuery,
        terms: QueryTerms,
        read: RangeRead,
    ) -> Option<ReplicaQueried> {
        let recovery_state = self.recovery_state_for((ring, node), query.scope())?;
        if terms.origin.nonce() != self.origin().nonce() {
            return None;
        }
        let (entries, is_whole) =
            if query.reads_a_local_index() { local_entries(read)? } else { self.record_entries(query, read)? };
        // A range that is dead after the read has no tombstone that was written during the read.
        let reports = query.request.mode == Some(QueryMode::ReportDead);
        let mut dead = Vec::new();
        for (from, until) in if reports { self.dead_ranges_of(query) } else { terms.skipped } {
            dead.push((StoredKey::parse(from).ok()?.key(), StoredKey::parse(until).ok()?.key()));
        }
        Some(ReplicaQueried {
            view: ring.layout().view(),
            // A store that has recovered during the read may have lacked records.
            recovery_state: if recovery_state == RecoveryState::Recovered {
                terms.recovery_state
            } else {
                recovery_state
            },
            clock: terms.clock,
            entries,
            is_whole,
            dead: (!dead.is_empty()).then_some(dead),
        })
    }

    /// The entries of a reply for a read of records, and whether they end the range.
    fn record_entries(&self, query: &OwnerQuery, read: RangeRead) -> Option<(Vec<QueryEntry>, bool)> {
        let (mut entries, mut values) = (Vec::with_capacity(read.entries.len()), 0);
        for (key, record) in read.entries {
            if values == query.limit() {
                return Some((entries, false));
            }
            let key = StoredKey::parse(key).ok()?;
            let header = Record::check(&record).ok().and(RecordHeader::of(&record));
            let Some(header) = header else {
                entries.push(QueryEntry { key: key.key(), state: None, record: Bytes::new() });
                continue;
            };
            let is_tombstone = header.live_len.is_none();
            if is_tombstone && read.whole && failpoints::is_planted(PlantedBug::QueryWithoutTombstones) {
                continue;
            }
            values += usize::from(!is_tombstone);
            let state = self.state_for_reads(&key, &record, query.is_linearizable);
            let record = if query.request.wants_values || is_tombstone { record } else { Bytes::new() };
            entries.push(QueryEntry { key: key.key(), state, record });
        }
        Some((entries, read.whole))
    }

    /// The [state](QueryEntry::state) of an intact record that a range read has found.
    pub(super) fn state_for_reads(&self, key: &StoredKey, record: &Bytes, is_linearizable: bool) -> Option<u64> {
        // The store shows records before their sync, so the state of a key with an uncommitted change is unknown.
        let counts = self.pipeline.queued(key).is_none()
            && (!is_linearizable || self.counts_as_vote(key.slice(), Ballot::of(record), Record::is_vote(record)));
        if counts { state_of(record, is_linearizable) } else { None }
    }

    /// Begins to check which parts of a range are dead. The caller reads the check's range, and then calls
    /// [`Self::end_dead_range_check`]. `None` if the request has no tombstone within its range.
    pub fn begin_dead_range_check(
        &mut self,
        ring: &Ring,
        bucket: &Arc<Bucket>,
        mut request: TombstonesConfirm,
    ) -> Option<DeadRangeCheck> {
        request.tombstones.retain(|(key, _)| request.from <= *key && *key < request.until);
        request.tombstones.sort_unstable();
        let first = ring.target(bucket, &request.from).stored;
        let (keys, states): (Vec<_>, Vec<_>) =
            request.tombstones.iter().map(|(key, state)| (stored_beside(&first, key), *state)).unzip();
        let (mut from, mut until) = (first.as_bytes().clone(), stored_beside(&first, &request.until));
        // The check reaches no further than the nearest dead ranges. Beyond them, an owner that seldom serves queries
        // may have any number of tombstones that it has got too late for their confirmation.
        let dead = &self.pipeline.dead;
        if let Some((_, end)) = dead.within(&(from.clone(), keys.first()?.clone()), true, 1).pop() {
            from = end;
        }
        if let Some((start, _)) = dead.within(&(successor(keys.last()?), until.clone()), false, 1).pop() {
            until = start;
        }
        // The range may have the values of a whole page between its tombstones.
        let limit = keys.len() + LIST_LIMIT_MAX as usize;
        let range = Range {
            skipped: dead.within(&(from.clone(), until.clone()), false, limit),
            ..Range::of_records(from.clone(), until.clone(), limit, 2 * QUERY_PAGE_BYTES)
        };
        let id = self.pipeline.ticket().0;
        self.pipeline.dead.begin_check(id, (from, until));
        Some(DeadRangeCheck { id, keys, states, is_linearizable: bucket.is_linearizable(), range })
    }

    pub fn end_dead_range_check(&mut self, check: DeadRangeCheck, read: RangeRead) {
        let until = match read.entries.last() {
            Some((last, _)) if !read.whole => successor(last),
            _ => check.range.until.clone(),
        };
        let others = read.entries.into_iter().filter(|(key, record)| !check.confirms(key, record));
        self.pipeline.dead.end_check(check.id, &until, &check.keys, others.map(|(key, _)| key).collect());
    }
}

/// The entries of a reply for a read of a local index, and whether they end the range. A removal counts as its entry.
fn local_entries(read: RangeRead) -> Option<(Vec<QueryEntry>, bool)> {
    let mut entries = Vec::with_capacity(read.entries.len());
    for (stored, _) in &read.entries {
        entries.push(QueryEntry { key: LocalEntry::parse(stored)?.entry, state: None, record: Bytes::new() });
    }
    entries.dedup();
    Some((entries, read.whole))
}

/// The stored form of a key, or of a bound, of the same partition key as `known`.
fn stored_beside(known: &StoredKey, key: &[u8]) -> Bytes {
    StoredKey::new(known.slice(), known.hash(), known.bucket(), key).as_bytes().clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::Dot;

    #[test]
    fn a_check_confirms_only_the_tombstone_that_the_query_has_found() {
        let [found, later] = [1, 2].map(|counter| {
            let mut record = Record::new();
            record.see(Dot { origin: Origin(1), counter });
            record.encode()
        });
        let (keys, states) = (vec![Bytes::from("key")], Vec::from_iter(state_of(&found, false)));
        let range = Range::of_records("a".into(), "z".into(), 9, 9);
        let check = DeadRangeCheck { id: 1, keys, states, is_linearizable: false, range };
        assert!(check.confirms(&"key".into(), &found));
        assert!(!check.confirms(&"key".into(), &later) && !check.confirms(&"other".into(), &found));
    }
}
