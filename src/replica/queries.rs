//! The replica's part of a query: how the records of a range read count (TRANSACTIONS.md, "Queries").
//!
//! A range read bypasses the replica, so the replica notes the slice's state before the read, and checks it afterwards.

use std::sync::Arc;

use bytes::Bytes;

use super::acceptor::check_stage;
use super::machine::Replica;
use crate::bucket::Bucket;
use crate::failpoints::{self, PlantedBug};
use crate::gc::SliceClock;
use crate::limits::{LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use crate::message::query::{QueryEntry, ReplicaQueried, ReplicaQuery};
use crate::node::NodeId;
use crate::register::{Ballot, RecoveryState};
use crate::ring::Ring;
use crate::store::{Range, RangeRead, SliceId, StoredKey};
use crate::version::{Origin, Record, RecordHeader};

/// The state of a slice before a range read.
#[derive(Clone, Debug)]
pub struct QueryTerms {
    origin: Origin,
    recovery_state: RecoveryState,
    clock: SliceClock,
}

/// One owner's read for a query.
#[derive(Clone, Debug)]
pub struct OwnerQuery {
    request: ReplicaQuery,
    /// The stored form of the least key.
    first: StoredKey,
    is_linearizable: bool,
}

impl OwnerQuery {
    pub fn new(ring: &Ring, bucket: &Arc<Bucket>, request: ReplicaQuery) -> Self {
        let first = ring.target(bucket, &request.from).stored;
        Self { request, first, is_linearizable: bucket.is_linearizable() }
    }

    pub fn slice(&self) -> SliceId {
        self.first.slice()
    }

    pub fn range(&self) -> Range {
        let from = self.first.as_bytes().clone();
        let until = StoredKey::new(self.slice(), self.first.hash(), self.request.bucket, &self.request.until);
        let until = until.as_bytes().clone().max(from.clone());
        let limit = self.request.limit.clamp(1, LIST_LIMIT_MAX) as usize;
        Range { is_reversed: self.request.reverse, ..Range::of_records(from, until, limit, QUERY_PAGE_BYTES) }
    }
}

impl<A: Clone> Replica<A> {
    /// The slice's state before the range read; `None` if this replica can't serve the query in the node's layout.
    pub fn query_terms(&self, (ring, node): (&Ring, NodeId), query: &OwnerQuery) -> Option<QueryTerms> {
        let recovery_state = self.recovery_state_for((ring, node), query)?;
        Some(QueryTerms { origin: self.origin(), recovery_state, clock: self.clock(query.slice()) })
    }

    fn recovery_state_for(&self, (ring, node): (&Ring, NodeId), query: &OwnerQuery) -> Option<RecoveryState> {
        let (slice, stage) = (query.slice(), query.request.stage);
        // The records of a deleted bucket may be discarded already.
        if self.failure().is_some() || ring.is_deleted(query.request.bucket) {
            return None;
        }
        if !query.is_linearizable {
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
        let recovery_state = self.recovery_state_for((ring, node), query)?;
        if terms.origin.nonce() != self.origin().nonce() {
            return None;
        }
        let mut entries = Vec::with_capacity(read.entries.len());
        for (key, record) in read.entries {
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
            let state = if self.pipeline.queued(&key).is_some() {
                // The state is unknown: the key has an uncommitted change, and the store shows records before their
                // sync.
                None
            } else if query.is_linearizable {
                let ballot = Ballot::of(&record);
                self.counts_as_vote(query.slice(), ballot, Record::is_vote(&record)).then_some(ballot.0)
            } else {
                Some(u128::from_be_bytes(header.digest.0) as u64)
            };
            let record = if query.request.wants_values || is_tombstone { record } else { Bytes::new() };
            entries.push(QueryEntry { key: key.key(), state, record });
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
            is_whole: read.whole,
        })
    }
}
