//! The replica's part of a listing: the leaves that the owner reads, and how its records count (REPLICATION.md,
//! "Listings").
//!
//! A range read bypasses the replica, so the replica notes the slice's state before the read, and checks it afterwards.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::list_messages::{LeafSums, ListRole, ReplicaList, ReplicaListed};
use super::machine::Replica;
use super::queries::ReadScope;
use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::{LEAVES, LeafSum, TreeNode, leaf_of};
use crate::consensus::register::RecoveryState;
use crate::failpoints::{self, PlantedBug};
use crate::limits::QUERY_PAGE_BYTES;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::store::{SliceId, StoredKey};
use crate::version::{Origin, Record};

/// A longer record is left to a get, whose memory counts for its client. Every item of a table is shorter.
const RECORD_LEN_MAX: usize = QUERY_PAGE_BYTES / 2;

/// The state of a slice before a listing reads it.
#[derive(Clone, Debug)]
pub struct ListStart {
    /// For each leaf, the bits of the buckets for which it must be read.
    pub buckets: Vec<u32>,
    /// For the reply.
    pub sums: LeafSums,
    pub clock: Option<SliceClock>,
    /// The replica's origin, if its records count for reads.
    origin: Option<Origin>,
}

impl ListStart {
    /// For a replica that is starting: all leaves are read, and no record counts.
    pub fn unknown() -> Self {
        Self { buckets: vec![u32::MAX; LEAVES.into()], sums: Vec::new(), clock: None, origin: None }
    }
}

impl<A: Clone> Replica<A> {
    pub fn begin_listing(&self, (ring, node): (&Ring, NodeId), slice: SliceId, list: &ReplicaList) -> ListStart {
        let origin = self.counts_for_reads((ring, node), slice, list).then(|| self.origin());
        let mut start = ListStart { buckets: self.buckets(slice), sums: Vec::new(), clock: None, origin };
        // Equal sums prove equal registers, but not that they are votes (CONSENSUS.md, "Reads", rule 3).
        let needs_votes = list.wants_values() && ring.bucket_of(list.bucket).is_none_or(|own| own.is_linearizable());
        start.clock = needs_votes.then(|| self.clock(slice));
        if needs_votes || self.failure().is_some() {
            return start;
        }
        let Some(terms) = &list.terms else {
            return start;
        };
        let bits = ring.layout().partition_bits();
        let sum_of = self.committed_sums(slice, bits);
        match &terms.role {
            ListRole::First => {
                let first = StoredKey::parse(list.after.clone()).map_or(0, |after| leaf_of(after.hash(), bits));
                let leaves = (0..).zip(&start.buckets).skip(first.into());
                // Nearly every leaf with the bucket's bit has one of its records.
                let leaves = leaves.filter(|(_, bits)| *bits & list.bucket.bit() != 0).take(list.limit as usize + 1);
                start.sums = leaves.filter_map(|(leaf, _)| Some((leaf, sum_of(leaf)?))).collect();
            }
            ListRole::Confirms(sums) => {
                for &(leaf, sum) in sums {
                    if sum_of(leaf) == Some(sum) || failpoints::is_planted(PlantedBug::ConfirmOtherSums) {
                        start.sums.push((leaf, sum));
                        if let Some(bits) = start.buckets.get_mut(usize::from(leaf)) {
                            *bits = 0;
                        }
                    }
                }
            }
        }
        start
    }

    /// Completes a reply that was read after `start`: adds the state of each of its `records`, and keeps only the
    /// records and sums that the sender can use.
    pub fn end_listing(
        &self,
        (ring, node): (&Ring, NodeId),
        (slice, list): (SliceId, &ReplicaList),
        start: &ListStart,
        listed: &mut ReplicaListed,
    ) {
        let has_lost = start.origin.is_none_or(|origin| origin.nonce() != self.origin().nonce());
        let counts = !has_lost && self.counts_for_reads((ring, node), slice, list);
        let is_linearizable = ring.bucket_of(list.bucket).is_none_or(|bucket| bucket.is_linearizable());
        for ((key, is_live), record) in listed.keys.iter().zip(&mut listed.records) {
            let mut state = None;
            if counts
                && (*is_live || is_linearizable)
                && Record::check(record).is_ok()
                && let Ok(key) = StoredKey::parse(key.clone())
            {
                state = self.state_for_reads(&key, record, is_linearizable);
            }
            let is_wanted = if *is_live { state.is_some() && list.is_to_first() } else { is_linearizable };
            if !is_wanted || record.len() > RECORD_LEN_MAX {
                *record = Bytes::new();
            }
            listed.states.push(state);
        }
        if listed.records.iter().all(Bytes::is_empty) {
            listed.records.clear();
        }
        if list.is_to_first() && !listed.sums.is_empty() {
            // The read may have seen a later delete, and an owner with the earlier sum would not show its value.
            let sum_of = self.committed_sums(slice, ring.layout().partition_bits());
            listed.sums.retain(|(leaf, sum)| sum_of(*leaf) == Some(*sum));
        }
    }

    fn counts_for_reads(&self, (ring, node): (&Ring, NodeId), slice: SliceId, list: &ReplicaList) -> bool {
        let (Some(terms), Some(bucket)) = (&list.terms, ring.bucket_of(list.bucket)) else {
            return false;
        };
        let scope =
            ReadScope { slice, bucket: bucket.id, stage: terms.stage, is_linearizable: bucket.is_linearizable() };
        self.recovery_state_for((ring, node), scope) == Some(RecoveryState::Recovered)
    }

    /// The sum of a leaf, unless it is unknown or includes a change that is not committed.
    fn committed_sums(&self, slice: SliceId, partition_bits: u8) -> impl Fn(u16) -> Option<LeafSum> {
        let keys = self.pipeline.uncommitted_keys().filter(|key| key.slice() == slice);
        let changing = BTreeSet::from_iter(keys.map(|key| leaf_of(key.hash(), partition_bits)));
        let has_bulk_change = self.pipeline.has_bulk_change();
        move |leaf| {
            if has_bulk_change || leaf >= LEAVES || changing.contains(&leaf) {
                return None;
            }
            Some(LeafSum(self.pipeline.trees.sum(TreeNode::leaf(slice, leaf))?.short()))
        }
    }
}
