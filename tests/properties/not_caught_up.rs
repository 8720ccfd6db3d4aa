//! Reads whose owners have not seen all that the client's context covers.

use cartwheel::config::ReadFanout;
use cartwheel::coordination::{Coordinator, Effect, KeyRequest};
use cartwheel::key::BucketId;
use cartwheel::message::client::{Get, QuorumOptions, RequestError};
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, RecordReply, ReplicaReply};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{KEY, coordinator, coordinator_with, owners, record, request, ring, secret};

const NOW: Moment = Moment::from_micros(1);

/// A read by a client that has seen a value.
fn get_of_the_seen(r: u8) -> KeyRequest {
    KeyRequest::Get(Get {
        bucket: "default".to_owned(),
        key: KEY,
        context: record(1).context().seal(&secret(), BucketId(0), &KEY),
        options: QuorumOptions { r: r.into(), ..QuorumOptions::default() },
        part: None,
    })
}

/// Such a read with r = 1 at an owner that has no record, and says whether it has processed the write.
fn read_behind(has_processed: bool) -> (Coordinator<()>, OperationId, Vec<Effect<()>>) {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator(owners(&ring)[0], &ring);
    let get = get_of_the_seen(1);
    let mut effects = Vec::new();
    coordinator.start(request(get), NOW, WallTime(1), &mut effects);
    let Some(Effect::Execute(read)) = effects.drain(..).next() else {
        panic!("it reads its own record first");
    };
    let absent = ReplicaReply::Got(RecordReply::Absent);
    coordinator.on_local(read.operation, absent, NOW, &mut effects);
    let last = effects.pop();
    let Some(Effect::Execute(command)) = last else { panic!("it asks its clock: {last:?}") };
    let dots = record(1).dots().collect();
    assert_eq!(format!("{:?}", command.action), format!("{:?}", Action::HasProcessed(dots)));
    effects.clear();
    let processed = ReplicaReply::Processed(has_processed);
    coordinator.on_local(read.operation, processed, NOW, &mut effects);
    (coordinator, read.operation, effects)
}

/// All owners have purged the tombstone.
#[test]
fn a_read_is_answered_if_the_slice_clock_covers_the_client_context() {
    let (mut coordinator, id, mut effects) = read_behind(true);
    let last = effects.pop();
    let Some(Effect::Execute(again)) = last else { panic!("it reads its record again: {last:?}") };
    assert_eq!(format!("{:?}", again.action), "Read(None)");
    effects.clear();
    let absent = ReplicaReply::Got(RecordReply::Absent);
    coordinator.on_local(id, absent, NOW, &mut effects);
    let replies = effects.iter().filter(|effect| matches!(effect, Effect::Reply((), Ok(_))));
    assert_eq!(replies.count(), 1, "{effects:?}");
}

#[test]
fn a_read_ahead_of_unresponsive_owners_fails_with_not_caught_up() {
    let (mut coordinator, _, mut effects) = read_behind(false);
    effects.clear();
    coordinator.sweep(request(crate::coordinators::get()).deadline, &mut effects);
    let [Effect::Reply((), Err(error))] = &effects[..] else {
        panic!("one answer: {effects:?}");
    };
    assert_eq!(*error, RequestError::NotCaughtUp { asked: 1 });
}

#[test]
fn a_read_is_answered_as_soon_as_one_owner_has_caught_up() {
    let (mut coordinator, id, _) = read_behind(false);
    let ring = ring(3, ConflictRule::Siblings);
    let mut effects = Vec::new();
    let found = RecordReply::Record(record(1).encode());
    let (owner, view) = (owners(&ring)[1], ring.layout().view());
    coordinator.on_got(owner, view, id, found, NOW, &mut effects);
    coordinator.on_local(id, ReplicaReply::Stored(Ok(())), NOW, &mut effects);
    let answers = effects.iter().filter(|effect| matches!(effect, Effect::Reply((), Ok(_))));
    assert_eq!(answers.count(), 1, "{effects:?}");
}

/// They may hold what owners have missed while they were away, though enough owners reply now.
#[test]
fn a_read_behind_its_context_asks_fallbacks_if_the_last_owner_is_down() {
    let ring = ring(5, ConflictRule::Siblings);
    let (owners, view) = (owners(&ring), ring.layout().view());
    let mut coordinator = coordinator_with(ReadFanout::Quorum, owners[0], &ring);
    let mut effects = Vec::new();
    coordinator.on_peer_down(owners[1], NOW, &mut effects);
    coordinator.start(request(get_of_the_seen(2)), NOW, WallTime(1), &mut effects);
    let Some(Effect::Execute(read)) = effects.drain(..).next() else {
        panic!("it reads its own record first");
    };
    let id = read.operation;
    let absent = || ReplicaReply::Got(RecordReply::Absent);
    coordinator.on_local(id, absent(), NOW, &mut effects);
    effects.clear();
    coordinator.on_got(owners[2], view, id, RecordReply::Absent, NOW, &mut effects);
    effects.clear();
    coordinator.on_local(id, ReplicaReply::Processed(false), NOW, &mut effects);
    let asked = effects.iter().map(|effect| match effect {
        Effect::Get(node, _) => !owners.contains(node),
        other => panic!("{other:?}"),
    });
    assert_eq!(asked.collect::<Vec<_>>(), [true, true], "both fallbacks");
}
