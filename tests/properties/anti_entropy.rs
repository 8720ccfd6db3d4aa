//! An owner sums up its fingerprints, and spares its peer the values that this has processed. Its twin names all
//! fingerprints and sends whatever differs: after each exchange both have the same values, and in the end all records
//! are equal.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::{SliceClock, SliceClocks};
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::anti_entropy::repair::{Contents, ContentsRead, Detail, Doubtful, PullRounds, Pulling, RecordsReply};
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::replica::{Action, ClientWrite, PulledRecord, RecordReply, ReplicaReply};
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::time::WallTime;
use cartwheel::version::{Context, Record, RequestId, Value};
use proptest::prelude::*;

use crate::lone_replica::World;

const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(2) };

const BITS: u8 = 3;

/// Five in a leaf.
const KEYS: u64 = 10;

#[derive(Clone, Debug)]
enum Step {
    /// An owner coordinates a write, with what it has as the context or with none.
    Write { at: usize, key: u64, is_blind: bool, is_delete: bool },
    /// An owner gets a record when it is written, or later.
    Send { to: usize, key: u64 },
    /// An owner compares itself with the other one.
    Exchange { to: usize },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let write = (0..2_usize, 0..KEYS, any::<bool>(), any::<bool>());
    let write = write.prop_map(|(at, key, is_blind, is_delete)| Step::Write { at, key, is_blind, is_delete });
    let send = (0..2_usize, 0..KEYS).prop_map(|(to, key)| Step::Send { to, key });
    let exchange = (0..2_usize).prop_map(|to| Step::Exchange { to });
    prop::collection::vec(prop_oneof![3 => write, 1 => send, 2 => exchange], 1..40)
}

fn key(number: u64) -> StoredKey {
    let name = number.to_be_bytes();
    StoredKey::new(SLICE, KeyHash((number / 5) << 51 | number), BucketId(0), &name)
}

/// Two owners of a slice.
struct Owners {
    owners: [World; 2],
    spares: bool,
    writes: u128,
    /// The records that were sent in exchanges.
    sent: usize,
    /// The bytes of fingerprints that were.
    named: usize,
}

impl Owners {
    fn new(spares: bool) -> Self {
        Self { owners: [World::seeded(0), World::seeded(1 << 32)], spares, writes: 0, sent: 0, named: 0 }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Write { at, key, is_blind, is_delete } => self.write(at, key, is_blind, is_delete),
            Step::Send { to, key: number } => {
                let record = self.record(1 - to, number).encode();
                self.owners[to].execute(&key(number), Action::Merge(record));
            }
            Step::Exchange { to } => self.exchange(to),
        }
    }

    fn write(&mut self, at: usize, number: u64, is_blind: bool, is_delete: bool) {
        self.writes += 1;
        let value = Bytes::from(self.writes.to_string());
        let write = ClientWrite {
            issued: None,
            request: RequestId::new(self.writes << 64),
            repeated: false,
            context: if is_blind && !is_delete { Context::default() } else { self.record(at, number).context() },
            value: (!is_delete).then_some((value, None)),
            siblings_max: 100,
            now: WallTime(0),
            terms: None,
            time: WallTime::UNKNOWN,
        };
        self.owners[at].execute(&key(number), Action::Write(Box::new(write)));
    }

    fn record(&mut self, at: usize, number: u64) -> Record {
        let replies = self.owners[at].execute(&key(number), Action::Read(None));
        match &replies[..] {
            [ReplicaReply::Got(RecordReply::Record(record))] => Record::decode(record).expect("it is a record"),
            [ReplicaReply::Got(RecordReply::Absent)] => Record::new(),
            other => panic!("{other:?}"),
        }
    }

    /// The values of all keys at both owners.
    fn values(&mut self) -> Vec<BTreeSet<Bytes>> {
        let places = (0..2).flat_map(|at| (0..KEYS).map(move |key| (at, key)));
        let records: Vec<_> = places.map(|(at, key)| self.record(at, key)).collect();
        let values = records.iter().map(|record| {
            let values = record.versions().iter().map(|version| &version.value);
            let values = values.filter_map(|value| match value {
                Value::Live { bytes, .. } => Some(bytes.clone()),
                Value::Tombstone | Value::Reset(_) => None,
            });
            values.collect()
        });
        values.collect()
    }

    /// An owner pulls what it lacks, and then joins the clock that the other one had.
    fn exchange(&mut self, to: usize) {
        let clock = |owner: &World| Arc::new(owner.replica.clock(SLICE));
        let clocks = [&self.owners[to], &self.owners[1 - to]].map(clock);
        let nodes: Vec<_> = (0..2).map(|leaf| TreeNode::leaf(SLICE, leaf)).collect();
        if self.spares {
            let mut rounds = PullRounds::new(&nodes);
            while let Some((detail, nodes)) = rounds.next_round() {
                rounds.ended(self.pull(to, nodes, detail, &clocks));
            }
        } else {
            self.pull(to, nodes, Detail::Everything, &clocks);
        }
        let [_, theirs] = clocks;
        self.owners[to].join(SLICE, theirs);
    }

    fn pull(
        &mut self,
        to: usize,
        nodes: Vec<TreeNode>,
        detail: Detail,
        [own, theirs]: &[Arc<SliceClock>; 2],
    ) -> Doubtful {
        let mut pulling = Pulling::new(0);
        for node in nodes {
            let contents = ContentsRead::new(node, BITS, Arc::clone(theirs));
            let contents = contents.telling(detail, Arc::clone(own));
            pulling.add(self.contents(to, contents));
        }
        while let Some(pull) = pulling.next() {
            let fingerprints = pull.nodes.iter().map(|node| node.fingerprints.len());
            self.named += fingerprints.sum::<usize>();
            let mut reply = RecordsReply::new(pull, BITS, Arc::<SliceClocks>::default());
            while let Some(range) = reply.range() {
                reply.read(self.owners[1 - to].range(&range));
            }
            let reply = reply.finish(0);
            pulling.take(&reply, BITS).expect("the peer is the same");
            self.sent += reply.records.len();
            for (key, record) in reply.records {
                self.merge(to, &StoredKey::parse(key).expect("it is a key"), record, theirs);
            }
        }
        let doubtful = pulling.doubtful(BITS);
        let nothing = Record::new().encode();
        for key in &doubtful.obsolete {
            self.merge(to, key, nothing.clone(), theirs);
        }
        doubtful
    }

    fn contents(&self, at: usize, mut contents: ContentsRead) -> Contents {
        loop {
            let read = self.owners[at].range(&contents.range());
            if let Some(contents) = contents.read(&read) {
                return contents;
            }
        }
    }

    fn merge(&mut self, to: usize, key: &StoredKey, record: Bytes, theirs: &Arc<SliceClock>) {
        let clock = Arc::clone(theirs);
        let exchanged = Action::Exchange(Box::new(PulledRecord { record, clock }));
        self.owners[to].execute(key, exchanged);
    }

    /// Whether both owners have the same records.
    fn agree(&mut self) -> bool {
        (0..KEYS).all(|key| {
            let [one, other] = [0, 1].map(|at| self.record(at, key).without_dedup_ids());
            one == other
        })
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn anti_entropy_gives_the_same_values_when_it_omits_processed_writes(steps in steps()) {
        let [mut sparing, mut twin] = [true, false].map(Owners::new);
        for step in &steps {
            sparing.step(step);
            twin.step(step);
            prop_assert_eq!(sparing.values(), twin.values(), "after {:?}", step);
        }
        for _ in 0..3 {
            [0, 1].into_iter().for_each(|to| sparing.exchange(to));
        }
        prop_assert!(sparing.agree());
        [0, 1].into_iter().for_each(|to| twin.exchange(to));
        prop_assert_eq!(sparing.values(), twin.values());
    }
}

/// An owner was away while the values of all keys were replaced.
#[test]
fn anti_entropy_sends_no_superseded_records_from_a_stale_owner() {
    let mut owners = Owners::new(true);
    for is_old in [true, false] {
        (0..KEYS).for_each(|key| owners.write(0, key, false, false));
        if is_old {
            owners.exchange(1);
            owners.exchange(0);
        }
    }
    owners.sent = 0;
    owners.exchange(0);
    assert_eq!(owners.sent, 0);
    owners.exchange(1);
    assert_eq!(owners.sent, KEYS as usize);
    assert!(owners.agree());
}

#[test]
fn anti_entropy_finds_a_single_differing_record_without_fingerprints() {
    let mut owners = Owners::new(true);
    (0..KEYS).for_each(|key| owners.write(0, key, false, false));
    [1, 0].into_iter().for_each(|to| owners.exchange(to));
    owners.write(0, 3, false, false);
    (owners.sent, owners.named) = (0, 0);
    owners.exchange(1);
    assert_eq!((owners.sent, owners.named), (1, 0));
    assert!(owners.agree());
}
