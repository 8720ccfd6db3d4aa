//! One round of a query: which owners to ask, and what their replies say of each key.

use std::sync::Arc;

use bytes::Bytes;

use super::item::got_of;
use crate::bucket::Bucket;
use crate::consensus::register::{RecoveryState, Voters};
use crate::coordination::listing::ListingQuorum;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::Ranking;
use crate::message::client::{Got, RequestError};
use crate::node::NodeId;
use crate::replica::query_messages::{QueryEntry, QueryMode, ReplicaQueried, ReplicaQuery, state_of};
use crate::ring::Ring;
use crate::ring::layout::View;
use crate::time::WallTime;
use crate::version::{ContextSecret, Record, RecordHeader};

#[derive(Debug)]
pub struct QueryRound {
    bucket: Arc<Bucket>,
    node: NodeId,
    view: View,
    request: ReplicaQuery,
    quorum: Quorum,
    owners: usize,
    unasked: Vec<NodeId>,
    in_flight: Vec<NodeId>,
    replies: Vec<(NodeId, ReplicaQueried)>,
    /// Whether an owner that is up has refused, and so may have a record that no reply has.
    is_opposed: bool,
}

#[derive(Debug)]
enum Quorum {
    Registers(Voters),
    Replicas(ListingQuorum),
}

impl Quorum {
    fn is_met_by(&self, nodes: &[NodeId]) -> bool {
        match self {
            Self::Registers(voters) => voters.is_quorum(voters.places(|owner| nodes.contains(&owner))),
            Self::Replicas(quorum) => quorum.is_met_by(nodes.iter().copied()),
        }
    }
}

/// The keys of a round, in the order of the query.
#[derive(Debug)]
pub struct Found {
    /// Each key that has a record.
    pub keys: Vec<(Bytes, Reading)>,
    pub end: RoundEnd,
}

/// What the replies say of a key.
#[derive(Debug)]
pub enum Reading {
    /// What a get would return.
    Known(Got),
    /// A confirmed tombstone with this state.
    Tombstone(u64),
    NeedsGet,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoundEnd {
    /// The replies cover the whole range.
    Whole,
    /// The last key that all replies cover.
    After(Bytes),
    /// The round ends before this key: one owner has sent its tombstone, and another has skipped the key.
    BeforeUnconfirmed(Bytes),
}

impl QueryRound {
    pub(super) fn new(ring: &Ring, bucket: &Arc<Bucket>, node: NodeId, request: ReplicaQuery) -> Self {
        let (layout, slice) = (ring.layout(), ring.target(bucket, &request.from).stored.slice());
        let (quorum, mut owners) = if bucket.is_linearizable() {
            let voters = Voters::of(layout, slice);
            let owners = Vec::from_iter(voters.all().iter().map(|place| voters.node(place)));
            (Quorum::Registers(voters), owners)
        } else {
            let quorum = ListingQuorum::new(layout, bucket, slice.partition, node);
            let owners = quorum.owners.clone();
            (Quorum::Replicas(quorum), owners)
        };
        owners.sort_by_key(|owner| (*owner != node, layout.are_in_different_zones(node, *owner)));
        Self {
            bucket: Arc::clone(bucket),
            node,
            view: layout.view(),
            request,
            quorum,
            owners: owners.len(),
            unasked: owners,
            in_flight: Vec::new(),
            replies: Vec::new(),
            is_opposed: false,
        }
    }

    /// The owners to tell of confirmed tombstones: those that have replied, and the other healthy ones.
    pub fn owners_to_tell(&self, ranking: &Ranking) -> Vec<NodeId> {
        let others = self.unasked.iter().chain(&self.in_flight).filter(|owner| ranking.is_healthy(**owner));
        self.replies.iter().map(|(owner, _)| owner).chain(others).copied().collect()
    }

    /// The requests to send now: as many as a quorum needs, healthy owners first, or all that are left if the round is late.
    pub fn requests(&mut self, ranking: &Ranking, is_late: bool) -> Vec<(NodeId, ReplicaQuery)> {
        self.unasked.sort_by_key(|owner| !ranking.is_healthy(*owner));
        let is_first = self.unasked.len() == self.owners;
        let mut requests = Vec::new();
        while !self.unasked.is_empty() {
            let mut expected = self.nodes_with(RecoveryState::Recovered);
            expected.extend(&self.in_flight);
            if !is_late && self.quorum.is_met_by(&expected) {
                break;
            }
            let owner = self.unasked.remove(0);
            // At first only one owner sends values. Later requests ask for them too, since that owner may fail.
            let wants_values = !is_first || requests.is_empty();
            self.in_flight.push(owner);
            requests.push((owner, ReplicaQuery { wants_values, ..self.request.clone() }));
        }
        requests
    }

    pub fn answered(&mut self, owner: NodeId, reply: ReplicaQueried) {
        // A former owner may lack later writes. The acceptor of a register has checked the stage instead.
        if !self.bucket.is_linearizable() && !self.view.counts_for_reads(reply.view) {
            return self.refused(owner);
        }
        self.in_flight.retain(|asked| *asked != owner);
        self.replies.push((owner, reply));
    }

    /// Notes an owner that is up, and has sent no keys.
    pub fn refused(&mut self, owner: NodeId) {
        self.is_opposed = true;
        self.disconnected(owner);
    }

    pub fn disconnected(&mut self, owner: NodeId) {
        self.in_flight.retain(|asked| *asked != owner);
    }

    /// Treats the owners that have not replied as down, if the others form a quorum. Otherwise keeps waiting, since a
    /// retry would need the same owners.
    pub fn stop_awaiting(&mut self) {
        let mut counted = self.nodes_with(RecoveryState::Recovered);
        counted.extend(self.nodes_with(RecoveryState::Unrecovered));
        if self.quorum.is_met_by(&counted) {
            self.in_flight.clear();
        }
    }

    fn nodes_with(&self, recovery_state: RecoveryState) -> Vec<NodeId> {
        self.replies.iter().filter(|(_, reply)| reply.recovery_state == recovery_state).map(|(node, _)| *node).collect()
    }

    /// The keys, or the error of a round without a quorum; `None` while replies are awaited. As in a get, a store that has
    /// not recovered counts only if every owner that is not down has replied (CONSENSUS.md, "Quorums").
    pub fn decide(&mut self, now: WallTime, secret: &ContextSecret) -> Option<Result<Found, RequestError>> {
        let mut counted = self.nodes_with(RecoveryState::Recovered);
        if self.quorum.is_met_by(&counted) {
            self.replies.retain(|(_, reply)| reply.recovery_state == RecoveryState::Recovered);
            return Some(Ok(self.found(now, secret)));
        }
        if !self.in_flight.is_empty() || !self.unasked.is_empty() {
            return None;
        }
        counted.extend(self.nodes_with(RecoveryState::Unrecovered));
        if self.is_opposed || !self.quorum.is_met_by(&counted) {
            let (replied, owners) = (counted.len(), self.owners);
            let cause =
                format!("{replied} of the {owners} owners of the partition key have replied, which is no quorum");
            return Some(Err(RequestError::NotServing { node: self.node, cause }));
        }
        Some(Ok(self.found(now, secret)))
    }

    /// Merges the sorted replies key by key, up to the earliest end of a truncated reply.
    fn found(&self, now: WallTime, secret: &ContextSecret) -> Found {
        let reverse = self.request.reverse;
        let first_of = |one: &'_ Bytes, other: &'_ Bytes| if reverse { other.cmp(one) } else { one.cmp(other) };
        let cut_replies = self.replies.iter().filter(|(_, reply)| !reply.is_whole);
        let ends = cut_replies.filter_map(|(_, reply)| Some(&reply.entries.last()?.key));
        let reached = ends.min_by(|one, other| first_of(one, other)).cloned();
        let mut rests = Vec::from_iter(self.replies.iter().map(|(_, reply)| &reply.entries[..]));
        let (mut keys, mut entries) = (Vec::new(), Vec::with_capacity(rests.len()));
        loop {
            let heads = rests.iter().filter_map(|rest| Some(&rest.first()?.key));
            let Some(key) = heads.min_by(|one, other| first_of(one, other)) else {
                break;
            };
            if reached.as_ref().is_some_and(|reached| first_of(key, reached).is_gt()) {
                break;
            }
            entries.clear();
            for rest in &mut rests {
                let has_key = rest.first().is_some_and(|entry| entry.key == key);
                entries.push(if has_key { rest.split_off_first() } else { None });
            }
            let Some(reading) = self.reading(key, &entries, now, secret) else {
                return Found { keys, end: RoundEnd::BeforeUnconfirmed(key.clone()) };
            };
            keys.push((key.clone(), reading));
        }
        Found { keys, end: reached.map_or(RoundEnd::Whole, RoundEnd::After) }
    }

    /// `entries` has the key's entry in each reply. `None` if only a round that skips nothing can confirm a tombstone.
    fn reading(
        &self,
        key: &Bytes,
        entries: &[Option<&QueryEntry>],
        now: WallTime,
        secret: &ContextSecret,
    ) -> Option<Reading> {
        let Some(full) = entries.iter().flatten().find(|entry| !entry.record.is_empty()) else {
            return Some(Reading::NeedsGet);
        };
        let tombstone = tombstone_in(&full.record);
        let state = state_of(&full.record, self.bucket.is_linearizable());
        let skips = self.request.mode == Some(QueryMode::SkipDead);
        // Whether all replies have the same vote; the same record or none; and whether one has the record as confirmed.
        let (mut agree, mut have_no_other, mut is_confirmed) = (true, true, false);
        for ((_, reply), entry) in self.replies.iter().zip(entries) {
            match (entry, &tombstone) {
                _ if reply.recovery_state == RecoveryState::Lost => {}
                (Some(entry), None) => agree &= entry.state.is_some() && entry.state == full.state,
                (None, None) => agree = false,
                (Some(entry), Some(_)) => {
                    agree &= entry.state.is_some() && entry.state == full.state;
                    have_no_other &=
                        !entry.record.is_empty() && state_of(&entry.record, self.bucket.is_linearizable()) == state;
                    is_confirmed |= !skips && entry.state.is_some() && is_dead_in(reply, key);
                }
                (None, Some(_)) if skips && is_dead_in(reply, key) => {
                    if !failpoints::is_planted(PlantedBug::TrustAnotherOwnersDeadRange) {
                        return None;
                    }
                }
                // This owner has purged the tombstone. A get would write it again, and so keep it for ever.
                (None, Some(tombstone)) => agree &= tombstone.is_purgeable(|dot| reply.clock.covers(dot)),
            }
        }
        if !(agree || is_confirmed && have_no_other || failpoints::is_planted(PlantedBug::QueryOneOwner)) {
            return Some(Reading::NeedsGet);
        }
        if let (Some(_), Some(state)) = (tombstone, state) {
            return Some(Reading::Tombstone(state));
        }
        Some(got_of(&self.bucket, key, &full.record, now, secret).map_or(Reading::NeedsGet, Reading::Known))
    }
}

/// The decoded record, if it has neither a value nor an intent.
fn tombstone_in(record: &Bytes) -> Option<Record> {
    if RecordHeader::of(record)?.live_len.is_some() {
        return None;
    }
    Record::decode(record).ok().filter(Record::is_tombstone)
}

fn is_dead_in(reply: &ReplicaQueried, key: &Bytes) -> bool {
    let dead = reply.dead.as_deref().unwrap_or_default();
    let next = dead.partition_point(|(_, until)| until <= key);
    dead.get(next).is_some_and(|(from, _)| from <= key)
}
