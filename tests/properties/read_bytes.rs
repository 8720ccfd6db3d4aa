//! Small requests for large records: what they bring is bounded, too.

use bytes::Bytes;
use cartwheel::coordination::Effect;
use cartwheel::limits::{BURST_ANSWER_BYTES_MAX, LOADS_MAX, OPERATION_BYTES_MAX, RECORD_LEN_MAX};
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, RecordReply, ReplicaReply};
use cartwheel::store::ReplicaError;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, Dot, Extras, Origin, Record, RequestId, Stamp, Value, Version};

use crate::coordinators::{coordinator, get, owners, request, ring};
use crate::lone_replica::{World, key};

const NOW: Moment = Moment::from_micros(0);

fn full_record() -> Bytes {
    record(RECORD_LEN_MAX)
}

fn record(len: usize) -> Bytes {
    let mut record = Record::new();
    let version = Version {
        aliases: Vec::new(),
        extras: Extras::default(),
        repeated: false,
        dot: Dot { origin: Origin(1), counter: 1 },
        request: RequestId::new(1),
        stamp: Stamp::ZERO,
        value: Value::Live { bytes: Bytes::from(vec![7; len]), attributes: None },
    };
    record.write(version, ConflictRule::Siblings);
    record.encode()
}

#[test]
fn reads_of_a_large_record_queue_up_to_a_byte_limit_and_are_then_refused() {
    let mut world = World::new();
    let record = full_record();
    world.execute(&key(b"milk"), Action::Merge(record.clone()));
    // One is read at once, and so many bytes wait.
    let fit = 1 + BURST_ANSWER_BYTES_MAX / record.len();
    for _ in 0..2 {
        let reads = vec![Action::Read(None); fit + 3];
        let mut replies = world.burst(&key(b"milk"), reads);
        while world.replica.has_postponed() {
            replies.extend(world.next_burst());
        }
        let all = ReplicaReply::Got(RecordReply::Record(record.clone()));
        let overloaded = ReplicaReply::Got(RecordReply::Failed(ReplicaError::Overloaded));
        let count = |wanted| replies.iter().filter(|reply| **reply == wanted).count();
        assert_eq!((count(all), count(overloaded)), (fit, 3));
    }
}

#[test]
fn a_small_read_waits_for_one_large_read_and_not_for_the_whole_queue() {
    let mut world = World::new();
    let (large, small) = (full_record(), record(1));
    world.execute(&key(b"large"), Action::Merge(large.clone()));
    world.execute(&key(b"small"), Action::Merge(small.clone()));
    let got = |record: &Bytes| ReplicaReply::Got(RecordReply::Record(record.clone()));
    let first = world.burst(&key(b"large"), vec![Action::Read(None); 5]);
    assert_eq!(first, [got(&large)]);
    // It comes while four large ones wait, and each burst has room for one.
    let second = world.execute(&key(b"small"), Action::Read(None));
    assert_eq!(second, [got(&small)]);
    for _ in 0..4 {
        assert!(world.replica.has_postponed());
        assert_eq!(world.next_burst(), [got(&large)]);
    }
    assert!(!world.replica.has_postponed());
}

/// The queue of the disk's readers has room for that, so that no shard ever waits for it.
#[test]
fn a_shard_refuses_disk_reads_beyond_its_limit() {
    let keys: Vec<_> = (0..LOADS_MAX + 3).map(|at| key(&at.to_be_bytes())).collect();
    let (loads, refused) = World::new().cold_reads(&keys);
    assert_eq!(loads, LOADS_MAX);
    let overloaded = ReplicaReply::Got(RecordReply::Failed(ReplicaError::Overloaded));
    assert_eq!(refused, vec![overloaded; 3]);
}

/// A coordinator with so many reads under way, each with its own replica's record.
#[test]
fn records_count_against_the_read_budget_until_the_client_is_answered() {
    let ring = ring(3, ConflictRule::Siblings);
    let own = owners(&ring)[0];
    let mut coordinator = coordinator(own, &ring);
    let record = full_record();
    let mut effects = Vec::new();
    let mut started: Vec<OperationId> = Vec::new();
    for _ in 0..OPERATION_BYTES_MAX / record.len() + 1 {
        coordinator.start(request(get()), NOW, WallTime(0), &mut effects);
        let Some(Effect::Execute(local)) = effects.drain(..).next() else {
            panic!("it reads its own record first");
        };
        started.push(local.operation);
        let got = ReplicaReply::Got(RecordReply::Record(record.clone()));
        coordinator.on_local(local.operation, got, NOW, &mut effects);
        effects.clear();
    }
    coordinator.start(request(get()), NOW, WallTime(0), &mut effects);
    let refused = effects.drain(..).next();
    let Some(Effect::Reply((), Err(RequestError::Overloaded { .. }))) = refused else {
        panic!("too much is held: {refused:?}");
    };
    for operation in started {
        let same = RecordReply::Same;
        let (owner, view) = (owners(&ring)[1], ring.layout().view());
        coordinator.on_got(owner, view, operation, same, NOW, &mut effects);
        let Some(Effect::Reply((), Ok(ClientReply::Got(got)))) = effects.drain(..).next() else {
            panic!("two have answered");
        };
        assert_eq!(got.values.len(), 1);
    }
    coordinator.start(request(get()), NOW, WallTime(0), &mut effects);
    std::assert_matches!(effects[..], [Effect::Execute(_)], "room again");
}

/// To ask the other owners for whole records would bring as much.
#[test]
fn a_coordinator_returns_overloaded_if_its_local_replica_is_overloaded() {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator(owners(&ring)[0], &ring);
    let mut effects = Vec::new();
    coordinator.start(request(get()), NOW, WallTime(0), &mut effects);
    let Some(Effect::Execute(local)) = effects.drain(..).next() else {
        panic!("it reads its own record first");
    };
    let failed = ReplicaReply::Got(RecordReply::Failed(ReplicaError::Overloaded));
    coordinator.on_local(local.operation, failed, NOW, &mut effects);
    let [Effect::Reply((), Err(RequestError::Overloaded { .. }))] = effects[..] else {
        panic!("{effects:?}");
    };
}
