//! Three owners with real records, and the driver of a query at node 1.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::anti_entropy::gc::SliceClock;
use crate::bucket::Bucket;
use crate::consensus::messages::transaction::KeyAddress;
use crate::consensus::register::RecoveryState;
use crate::coordination::query::{Found, QueryPage, QueryRound};
use crate::coordination::transaction::tests::registers::{ORIGIN, Registers};
use crate::gossip::failure::{Rank, Ranking};
use crate::key::BucketId;
use crate::message::client::{Got, ItemAction, Queried, Query, RequestError, Sibling};
use crate::node::NodeId;
use crate::replica::query_messages::{
    DEAD_RUN_MIN, QueryEntry, QueryMode, ReplicaQueried, ReplicaQuery, TombstonesConfirm, state_of,
};
use crate::ring::Ring;
use crate::ring::layout::{Layout, LayoutMember};
use crate::store::KeyRange;
use crate::version::{
    ConflictRule, ContextSecret, Dot, Extras, Record, RecordHeader, RequestId, Stamp, Value, Version,
};

/// The id has the tag of a partitioned bucket.
pub(super) const BUCKET: BucketId = BucketId(0xC000_0001);

pub(super) const ALL: &[u64] = &[1, 2, 3];

pub(super) const RULES: [ConflictRule; 2] = [ConflictRule::Siblings, ConflictRule::Linearizable];

pub(super) struct Owners {
    pub(super) ring: Ring,
    rule: ConflictRule,
    /// The source of the records of a linearizable bucket.
    pub(super) registers: Registers,
    /// The records of each node.
    stores: BTreeMap<u64, BTreeMap<Bytes, Bytes>>,
    /// The slice clock of all owners.
    pub(super) clock: SliceClock,
    /// The newest value of each key, which a get returns.
    newest: BTreeMap<Bytes, Option<Bytes>>,
    writes: u64,
    /// The keys that the queries have read by a get.
    pub(super) gets: Vec<Bytes>,
    pub(super) batches_of_gets: usize,
    pub(super) rounds: usize,
    /// The dead ranges of each node, which the tests set.
    pub(super) dead: BTreeMap<u64, Vec<KeyRange>>,
    /// The node whose records count for no read.
    pub(super) has_copies: Option<u64>,
    /// What the queries have told the owners.
    pub(super) confirmed: Vec<TombstonesConfirm>,
}

pub(super) fn address(key: &str) -> KeyAddress {
    KeyAddress { bucket: BUCKET, key: Bytes::copy_from_slice(key.as_bytes()) }
}

/// A query of the whole partition key `p`.
pub(super) fn query(limit: u32) -> Query {
    Query { bucket: "default".to_owned(), partition_key: "p".into(), limit, ..Query::default() }
}

/// A ranking in which a query avoids this node.
pub(super) fn avoiding(node: u64) -> Ranking {
    Ranking { ranks: BTreeMap::from([(NodeId(node), Rank::Sick)]), ..Ranking::default() }
}

impl Owners {
    pub(super) fn new(rule: ConflictRule) -> Self {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let bucket = Bucket { id: BUCKET, conflict: rule, partitioned: true, ..Bucket::default_bucket(3) };
        Self {
            ring: Ring::new(Arc::new(Layout::first((1..=3).map(member).collect(), 2)), [bucket]),
            rule,
            registers: Registers::default(),
            stores: BTreeMap::from([(1, BTreeMap::new()), (2, BTreeMap::new()), (3, BTreeMap::new())]),
            clock: SliceClock::default(),
            newest: BTreeMap::new(),
            writes: 0,
            gets: Vec::new(),
            batches_of_gets: 0,
            rounds: 0,
            dead: BTreeMap::new(),
            has_copies: None,
            confirmed: Vec::new(),
        }
    }

    pub(super) fn put(&mut self, key: &str, value: &str, nodes: &[u64]) {
        self.write(key, Some(Bytes::copy_from_slice(value.as_bytes())), nodes);
    }

    pub(super) fn delete(&mut self, key: &str, nodes: &[u64]) {
        self.write(key, None, nodes);
    }

    fn write(&mut self, key: &str, value: Option<Bytes>, nodes: &[u64]) {
        self.newest.insert(address(key).key, value.clone());
        let record = if self.rule == ConflictRule::Linearizable {
            let action = value.map_or(ItemAction::Delete, |value| ItemAction::Store { value, attributes: None });
            self.registers.write(&address(key), action).unwrap();
            self.registers.record(&address(key))
        } else {
            self.next_record(value)
        };
        self.store(key, &record, nodes);
    }

    /// A record that replaces all earlier records, outside linearizable buckets.
    fn next_record(&mut self, value: Option<Bytes>) -> Bytes {
        self.writes += 1;
        let (mut record, dot) = (Record::new(), Dot { origin: ORIGIN, counter: self.writes });
        record.see(dot);
        if let Some(bytes) = value {
            let version = Version {
                dot,
                aliases: Vec::new(),
                repeated: false,
                request: RequestId::new(u128::from(self.writes)),
                stamp: Stamp::ZERO,
                value: Value::Live { bytes, attributes: None },
                extras: Extras::default(),
            };
            record.write(version, self.rule);
        }
        record.encode()
    }

    pub(super) fn store(&mut self, key: &str, record: &Bytes, nodes: &[u64]) {
        for node in nodes {
            self.stores.get_mut(node).unwrap().insert(address(key).key, record.clone());
        }
    }

    pub(super) fn reply(&self, owner: NodeId, request: &ReplicaQuery) -> ReplicaQueried {
        let (mut entries, dead) = (Vec::new(), self.dead.get(&owner.0).cloned().unwrap_or_default());
        for (key, record) in self.stores[&owner.0].range(request.from.clone()..request.until.clone()) {
            let header = RecordHeader::of(record).unwrap();
            if request.mode == Some(QueryMode::SkipDead) && dead.iter().any(|(from, until)| from <= key && key < until)
            {
                continue;
            }
            let state = if self.has_copies == Some(owner.0) {
                None
            } else {
                state_of(record, self.rule == ConflictRule::Linearizable)
            };
            let record = if request.wants_values || header.live_len.is_none() { record.clone() } else { Bytes::new() };
            entries.push(QueryEntry { key: key.clone(), state, record });
        }
        if request.reverse {
            entries.reverse();
        }
        let is_whole = entries.len() <= request.limit as usize;
        entries.truncate(request.limit as usize);
        let view = self.ring.layout().view();
        ReplicaQueried {
            view,
            recovery_state: RecoveryState::Recovered,
            clock: self.clock.clone(),
            entries,
            is_whole,
            dead: Some(dead),
        }
    }

    pub(super) fn first_round(&self, query: Query) -> QueryRound {
        QueryPage::begin(&self.ring, query, DEAD_RUN_MIN).unwrap().next_round(&self.ring, NodeId(1)).unwrap().unwrap()
    }

    pub(super) fn decide(&self, round: &mut QueryRound) -> Option<Result<Found, RequestError>> {
        round.decide(self.registers.now(), &ContextSecret::new([7; 16]))
    }

    /// Runs a round in which the nodes 1 and 2 reply, and node 1 sends the values.
    pub(super) fn ask(&self, mut round: QueryRound) -> Found {
        for (owner, request) in round.requests(&avoiding(3), false) {
            round.answered(owner, self.reply(owner, &request));
        }
        self.decide(&mut round).unwrap().unwrap()
    }

    pub(super) fn page(&mut self, query: Query) -> Queried {
        let mut page = QueryPage::begin(&self.ring, query, DEAD_RUN_MIN).unwrap();
        while let Some(round) = page.next_round(&self.ring, NodeId(1)).unwrap() {
            self.rounds += 1;
            assert!(self.rounds < 10_000, "the page does not end");
            page.add_round(self.ask(round));
            while !page.gets().is_empty() {
                let replies = page.gets().iter().map(|key| self.get(key)).collect();
                page.add_gets(replies);
                self.batches_of_gets += 1;
            }
            self.confirmed.extend(page.take_confirmed());
        }
        page.finish()
    }

    fn get(&mut self, key: &Bytes) -> Got {
        self.gets.push(key.clone());
        let mut values = Vec::new();
        if let Some(Some(value)) = self.newest.get(key) {
            values.push(Sibling { value: value.clone(), attributes: None, expires_ms: None });
        }
        Got { values, context: Bytes::new(), explain: None, from_fallbacks: false, version: None }
    }
}
