//! Reads with the summary of another owner's record. These replicas have no cache.

use cartwheel::replica::{Action, RecordReply, ReplicaReply, Summary};
use cartwheel::version::Record;

use crate::coordinators::record;
use crate::lone_replica::{World, command, key};

const SAME: ReplicaReply = ReplicaReply::Got(RecordReply::Same);

fn merge(origin: u64) -> Action {
    Action::Merge(record(origin).encode())
}

/// An owner with the writes of these origins. All keys are in one leaf.
fn owner(writes: &[(&[u8], u64)]) -> World {
    let mut world = World::new();
    for (name, origin) in writes {
        world.execute(&key(name), merge(*origin));
    }
    world
}

fn summary_of_milk(coordinator: &mut World) -> Summary {
    let replies = coordinator.execute(&key(b"milk"), Action::ReadWithLeaf);
    let (record, leaf) = match &replies[..] {
        [ReplicaReply::GotWithLeaf(record, leaf)] => (record, Some(*leaf)),
        [ReplicaReply::Got(RecordReply::Record(record))] => (record, None),
        _ => panic!("{replies:?}"),
    };
    let digest = Record::digest_of(record).expect("it is whole");
    Summary { digest, leaf }
}

/// The loads and the replies of a read at the other owner.
fn compare(coordinator: &mut World, other: &mut World) -> (usize, Vec<ReplicaReply>) {
    let read = Action::Read(Some(summary_of_milk(coordinator)));
    other.cold_burst([command(&key(b"milk"), read)])
}

#[test]
fn an_equal_merkle_leaf_confirms_a_digest_read_without_a_disk_read() {
    let coordinator = &mut owner(&[(b"milk", 1), (b"eggs", 2)]);
    let other = &mut owner(&[(b"eggs", 2), (b"milk", 1)]);
    assert_eq!(compare(coordinator, other), (0, vec![SAME]));
}

#[test]
fn a_digest_read_goes_to_disk_if_the_record_is_newer_or_absent() {
    let coordinator = &mut owner(&[(b"milk", 1)]);
    for mut other in [owner(&[(b"milk", 1), (b"milk", 2)]), owner(&[(b"eggs", 2)])] {
        assert_eq!(compare(coordinator, &mut other), (1, vec![]));
    }
}

#[test]
fn the_digest_decides_where_only_another_key_of_the_leaf_differs() {
    let summary = summary_of_milk(&mut owner(&[(b"milk", 1)]));
    let mut other = owner(&[(b"milk", 1), (b"eggs", 2)]);
    assert_eq!(other.execute(&key(b"milk"), Action::Read(Some(summary))), [SAME]);
}

/// A leaf changes when a record is queued, and a power cut could still take that record.
#[test]
fn a_digest_read_confirms_a_queued_record_only_after_it_is_written() {
    let read = Action::Read(Some(summary_of_milk(&mut owner(&[(b"milk", 1)]))));
    let mut other = World::new();
    let replies = other.burst(&key(b"milk"), vec![merge(1), read]);
    assert_eq!(replies, [ReplicaReply::Stored(Ok(())), SAME]);
}

/// With the later sum, an owner that has both writes would confirm the older record.
#[test]
fn a_read_returns_the_merkle_leaf_hash_as_of_that_read() {
    let before = summary_of_milk(&mut owner(&[(b"milk", 1)]));
    let burst = vec![merge(1), Action::ReadWithLeaf, merge(2)];
    let replies = World::new().burst(&key(b"milk"), burst);
    let read = ReplicaReply::GotWithLeaf(record(1).encode(), before.leaf.unwrap());
    assert!(replies.contains(&read), "{replies:?}");
}

#[test]
fn unknown_merkle_leaf_hashes_never_match() {
    let [mut coordinator, mut other] = [1, 2].map(|origin| {
        let mut world = owner(&[(b"milk", origin)]);
        world.spoil(&key(b"eggs"));
        world.execute(&key(b"eggs"), Action::Read(None));
        world
    });
    assert_eq!(summary_of_milk(&mut coordinator).leaf, None);
    assert_eq!(compare(&mut coordinator, &mut other), (1, vec![]));
}
