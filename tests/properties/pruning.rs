//! Pruning: a record that the floor covers loses its dedup ids, and the counters of old origins.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::{SliceClock, SliceClocks};
use cartwheel::limits::COUNTERS_KEPT_MAX;
use cartwheel::replica::{Action, ClientWrite, RecordReply, ReplicaReply};
use cartwheel::time::WallTime;
use cartwheel::version::{Context, Dot, Origin, Record, RequestId};

use crate::lone_replica::{World, key};

fn record(world: &mut World) -> Record {
    match &world.execute(&key(b"cart"), Action::Read(None))[..] {
        [ReplicaReply::Got(RecordReply::Record(record))] => Record::decode(record).expect("it is a record"),
        _ => Record::new(),
    }
}

/// Replaces the value, and returns the context of the reply.
fn put(world: &mut World, request: u128) -> Context {
    let context = record(world).context();
    put_with(world, request, context)
}

fn put_with(world: &mut World, request: u128, context: Context) -> Context {
    let write = ClientWrite {
        issued: None,
        request: RequestId::new(request),
        repeated: false,
        context,
        value: Some((Bytes::from_static(b"milk"), None)),
        siblings_max: 100,
        now: WallTime(0),
        terms: None,
        time: WallTime::UNKNOWN,
    };
    match &world.execute(&key(b"cart"), Action::Write(Box::new(write)))[..] {
        [ReplicaReply::Prepared(prepared), ..] => prepared.context.clone(),
        replies => panic!("{replies:?}"),
    }
}

fn merge(world: &mut World, record: &Record) {
    world.execute(&key(b"cart"), Action::Merge(record.encode()));
}

/// Raises clock and floor to all that the record has seen.
fn raise_watermark(world: &mut World) -> Arc<SliceClock> {
    let (slice, mut clock) = (key(b"cart").slice(), SliceClock::default());
    for (origin, counter) in record(world).history().covered() {
        clock.cover(Dot { origin, counter });
    }
    let clock = Arc::new(clock);
    world.join(slice, Arc::clone(&clock));
    *world.replica.gc_watermark_mut() = Arc::new(SliceClocks::from([(slice, Arc::clone(&clock))]));
    clock
}

#[test]
fn only_writes_above_the_gc_watermark_leave_dedup_ids() {
    let mut world = World::new();
    put(&mut world, 1);
    assert_eq!(put(&mut world, 2).dedup_ids.len(), 1);
    raise_watermark(&mut world);
    assert!(put(&mut world, 3).dedup_ids.is_empty());
    assert!(record(&mut world).dedup_ids().is_empty());
    put(&mut world, 4);
    assert!(record(&mut world).dedup_ids().contains(RequestId::new(3)));
}

#[test]
fn each_owner_drops_dedup_ids_by_its_own_gc_watermark() {
    let [mut coordinator, mut ahead, mut behind] = [0, 1 << 32, 2 << 32].map(World::seeded);
    put(&mut coordinator, 1);
    merge(&mut ahead, &record(&mut coordinator));
    merge(&mut behind, &record(&mut coordinator));
    raise_watermark(&mut coordinator);
    raise_watermark(&mut ahead);
    put(&mut coordinator, 2);
    for (mut owner, dedup_ids) in [(ahead, 0), (behind, 1)] {
        merge(&mut owner, &record(&mut coordinator));
        assert_eq!(record(&mut owner).dedup_ids().len(), dedup_ids);
    }
}

#[test]
fn the_scrub_removes_dedup_ids_unless_the_record_has_changed() {
    let mut world = World::new();
    put(&mut world, 1);
    let old = raise_watermark(&mut world);
    put(&mut world, 2);
    put(&mut world, 3);
    world.execute(&key(b"cart"), Action::Purge(old));
    let before = record(&mut world);
    assert_eq!(before.dedup_ids().len(), 1);
    let floor = raise_watermark(&mut world);
    world.execute(&key(b"cart"), Action::Purge(floor));
    assert_eq!(record(&mut world), before.without_dedup_ids());
    assert!(put_with(&mut world, 4, before.context()).dedup_ids.is_empty());
    assert!(record(&mut world).dedup_ids().is_empty());
}

#[test]
fn pruning_shortens_a_context_of_ten_thousand_origins() {
    let (mut world, mut seen) = (World::new(), Record::new());
    for origin in (1..=10_000).map(Origin) {
        seen.see(Dot { origin, counter: 1 });
    }
    merge(&mut world, &seen);
    assert!(put(&mut world, 1).history.len() > 10_000);
    raise_watermark(&mut world);
    assert!(put(&mut world, 2).history.len() <= COUNTERS_KEPT_MAX);
    assert_eq!(record(&mut world).context().history.len(), 1);
}
