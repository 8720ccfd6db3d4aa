//! Records whose checksum is wrong, and what their replica forgets with them (rule 1).

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::node::NodeId;
use cartwheel::replica::{Action, Delivery, RecordReply, ReplicaReply};
use cartwheel::store::ReplicaError;
use cartwheel::store::StoredKey;
use cartwheel::version::{History, Origin, Record};

use crate::coordinators::record;
use crate::lone_replica::{World, key};

/// The reply to a read of a corrupt record.
fn unreadable() -> ReplicaReply {
    ReplicaReply::Got(RecordReply::Failed(ReplicaError::Corrupt))
}

/// The reply to a put over one.
fn refused() -> ReplicaReply {
    ReplicaReply::Stored(Err(ReplicaError::Corrupt))
}

fn origins_after_reads(world: &mut World, key: &StoredKey, reads: usize) -> u64 {
    let before = world.replica.counters().origins;
    for _ in 0..reads {
        assert_eq!(world.execute(key, Action::Read(None)), [unreadable()]);
    }
    world.replica.counters().origins - before
}

/// Each origin stays in every record that is written meanwhile: a client that polls a corrupt
/// key would make the contexts of others longer than they may be.
#[test]
fn a_corrupt_record_causes_one_new_origin_however_often_it_is_read() {
    let mut world = World::new();
    world.spoil(&key(b"milk"));
    world.spoil(&key(b"eggs"));
    assert_eq!(origins_after_reads(&mut world, &key(b"milk"), 100), 1);
    assert_eq!(origins_after_reads(&mut world, &key(b"eggs"), 100), 1);
    assert_eq!(origins_after_reads(&mut world, &key(b"milk"), 100), 0);
}

/// A, B and C own a key. v is acknowledged on A and C, A's record is corrupt, and B, which lacks v,
/// sends a blind u to A: did A take it, a strict read of A and B would agree on u and miss v.
#[test]
fn a_corrupt_record_refuses_puts_and_reads_until_it_is_repaired() {
    let mut world = World::new();
    let milk = key(b"milk");
    world.spoil(&milk);
    let put = Action::Merge(Record::new().encode());
    assert_eq!(world.execute(&milk, put.clone()), [refused()]);
    assert_eq!(world.execute(&milk, Action::Read(None)), [unreadable()]);
    let repair = Action::Repair(Record::new().encode());
    assert_eq!(world.execute(&milk, repair), [ReplicaReply::Stored(Ok(()))]);
    assert_eq!(world.execute(&milk, put), [ReplicaReply::Stored(Ok(()))]);
}

/// A fallback has no peers to repair it, so it would refuse its part for ever. What the record held is in
/// the places of others.
#[test]
fn a_put_replaces_the_corrupt_record_of_a_fallback_and_leaves_a_hint() {
    let (mut world, milk, owner) = (World::new(), key(b"milk"), NodeId(3));
    world.spoil(&milk);
    let incoming = record(1).encode();
    let put = Action::Merge(incoming.clone());
    let stored = [ReplicaReply::Stored(Ok(()))];
    assert_eq!(world.stand_in(owner, &milk, put), stored);
    let kept = ReplicaReply::Got(RecordReply::Record(incoming));
    assert_eq!(world.execute(&milk, Action::Read(None)), [kept]);
    assert!(world.has_hint(owner, &milk));
}

#[test]
fn a_fallback_drops_a_corrupt_record_after_handoff_to_all_owners() {
    let (mut world, milk, owner) = (World::new(), key(b"milk"), NodeId(3));
    let put = Action::Merge(record(1).encode());
    world.stand_in(owner, &milk, put);
    world.spoil(&milk);
    let delivery =
        |on_fallback| Delivery { record: Bytes::new(), held_by: vec![owner], missed_by: Vec::new(), on_fallback };
    world.execute(&milk, Action::Delivered(Box::new(delivery(false))));
    assert_eq!(world.execute(&milk, Action::Read(None)), [unreadable()]);
    world.execute(&milk, Action::Delivered(Box::new(delivery(true))));
    let absent = ReplicaReply::Got(RecordReply::Absent);
    assert_eq!(world.execute(&milk, Action::Read(None)), [absent]);
    assert!(!world.has_hint(owner, &milk));
}

#[test]
fn a_record_that_is_corrupted_again_after_repair_causes_another_origin() {
    let mut world = World::new();
    let milk = key(b"milk");
    for _ in 0..3 {
        world.spoil(&milk);
        assert_eq!(origins_after_reads(&mut world, &milk, 9), 1);
        let replies = world.execute(&milk, Action::Repair(Record::new().encode()));
        assert_eq!(replies, [ReplicaReply::Stored(Ok(()))]);
    }
}

/// What waited for the same load takes its turn: a put before the repair is refused, and one after
/// it joins what the repair has queued.
#[test]
fn requests_queued_on_an_unreadable_record_fail_until_a_repair() {
    let mut world = World::new();
    let milk = key(b"milk");
    let put = || Action::Merge(Record::new().encode());
    let repair = Action::Repair(Record::new().encode());
    let actions = vec![put(), Action::Read(None), repair, put()];
    let replies = world.unreadable(&milk, actions);
    let stored = ReplicaReply::Stored(Ok(()));
    assert_eq!(replies, [refused(), unreadable(), stored.clone(), stored]);
}

/// It is fine on the disk, and only what is certain to cover it may replace it.
#[test]
fn a_refused_put_leaves_an_unreadable_record_unchanged() {
    let mut world = World::new();
    let milk = key(b"milk");
    let record = record(1).encode();
    let kept = world.execute(&milk, Action::Merge(record.clone()));
    assert_eq!(kept, [ReplicaReply::Stored(Ok(()))]);
    let mut other = Record::new();
    let mut seen = History::new();
    seen.cover(Origin(1), 7);
    other.cover(&seen);
    let replies = world.unreadable(&milk, vec![Action::Merge(other.encode())]);
    assert_eq!(replies, [refused()]);
    let got = ReplicaReply::Got(RecordReply::Record(record));
    assert_eq!(world.execute(&milk, Action::Read(None)), [got]);
}

#[test]
fn a_corrupt_record_invalidates_its_merkle_tree_hash_at_once() {
    let (mut world, key) = (World::new(), key(b"cart"));
    world.spoil(&key);
    world.execute(&key, Action::Rewrite);
    assert_eq!(world.replica.sums(&[TreeNode::root(key.slice())]), [None]);
}
