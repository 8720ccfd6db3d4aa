//! Fallbacks: when a coordinator turns to them, and when it does not.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::SliceClock;
use cartwheel::coordination::{ClientRequest, Coordinator, Effect, KeyRequest, Known, Missed};
use cartwheel::limits::REPLICA_CREDITS;
use cartwheel::message::client::RequestError;
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{Action, Delivery, RecordReply, ReplicaReply};
use cartwheel::ring::layout::View;
use cartwheel::ring::{Ring, Target};
use cartwheel::store::ReplicaError;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, Dot, Origin};

use crate::coordinators::{KEY, coordinator, get, owners, put, record, request, ring};
use crate::hints::prepared;

const START: Moment = Moment::from_micros(1);

fn start(machine: &mut Coordinator<()>, request: ClientRequest<()>, now: Moment) -> Vec<Effect<()>> {
    let mut effects = Vec::new();
    machine.start(request, now, WallTime(1), &mut effects);
    effects
}

/// Reads that the local replica has answered: each waits for the other owners.
fn read_until_credits_are_spent(machine: &mut Coordinator<()>) {
    for _ in 0..REPLICA_CREDITS {
        let effects = start(machine, request(get()), START);
        if let [Effect::Execute(read)] = &effects[..] {
            let absent = ReplicaReply::Got(RecordReply::Absent);
            machine.on_local(read.operation, absent, START, &mut Vec::new());
        }
    }
}

/// A fallback would say that the key does not exist.
#[test]
fn overloaded_owners_are_not_replaced_by_fallbacks() {
    let ring = ring(5, ConflictRule::Siblings);
    let mut machine = coordinator(owners(&ring)[0], &ring);
    read_until_credits_are_spent(&mut machine);
    for key_request in [get(), put()] {
        let effects = start(&mut machine, request(key_request), START);
        let refused = [Effect::Reply((), Err(RequestError::overloaded()))];
        assert_eq!(format!("{effects:?}"), format!("{refused:?}"));
    }
}

/// The coordinator of the first owner in a cluster of three, a while after a read that some of the others
/// have not answered, and the time.
fn with_silent_owners(silent: &[usize]) -> (Coordinator<()>, Vec<NodeId>, Moment) {
    let ring = ring(3, ConflictRule::Siblings);
    let (owners, view) = (owners(&ring), ring.layout().view());
    let mut machine = coordinator(owners[0], &ring);
    let (id, _) = begin(&mut machine, get(), START);
    for replies in [1, 2].into_iter().filter(|owner| !silent.contains(owner)) {
        let absent = RecordReply::Absent;
        machine.on_got(owners[replies], view, id, absent, START, &mut Vec::new());
    }
    let sweeps = (1..=15).map(|sweep| START.after(Duration::from_millis(100 * sweep)));
    let last = sweeps.inspect(|now| machine.sweep(*now, &mut Vec::new()));
    let now = last.last().expect("fifteen");
    (machine, owners, now)
}

/// Starts a request, which the local replica answers at once. Returns what follows.
fn begin(machine: &mut Coordinator<()>, key_request: KeyRequest, now: Moment) -> (OperationId, Vec<Effect<()>>) {
    let reply = match &key_request {
        KeyRequest::Get(_) => ReplicaReply::Got(RecordReply::Absent),
        _ => ReplicaReply::Prepared(Box::new(prepared())),
    };
    let effects = start(machine, request(key_request), now);
    let [Effect::Execute(command)] = &effects[..] else { panic!("{effects:?}") };
    let (id, mut effects) = (command.operation, Vec::new());
    machine.on_local(id, reply, now, &mut effects);
    (id, effects)
}

/// The owners that get a request.
fn asked(effects: &[Effect<()>]) -> Vec<NodeId> {
    let asked = effects.iter().map(|effect| match effect {
        Effect::Get(owner, _) | Effect::Put(owner, _) => *owner,
        other => panic!("{other:?}"),
    });
    asked.collect()
}

/// A disk that stalls looks the same, and a refusal helps nobody.
#[test]
fn unresponsive_owners_are_asked_when_no_other_node_can_reply() {
    for key_request in [get(), put()] {
        let (mut machine, owners, now) = with_silent_owners(&[1, 2]);
        let (_, effects) = begin(&mut machine, key_request, now);
        assert_eq!(asked(&effects), owners[1..]);
    }
}

#[test]
fn an_unresponsive_owner_is_asked_once_the_others_have_failed() {
    for key_request in [get(), put()] {
        let (mut machine, owners, now) = with_silent_owners(&[1]);
        let (_, mut effects) = begin(&mut machine, key_request, now);
        assert_eq!(asked(&effects), [owners[2]]);
        effects.clear();
        machine.on_peer_down(owners[2], now, &mut effects);
        assert_eq!(asked(&effects), [owners[1]]);
    }
}

#[test]
fn read_repair_writes_to_an_unresponsive_owner_once_the_others_have_failed() {
    let (mut machine, owners, now) = with_silent_owners(&[1]);
    let (id, mut effects) = begin(&mut machine, get(), now);
    effects.clear();
    let view = ring(3, ConflictRule::Siblings).layout().view();
    let found = RecordReply::Record(record(1).encode());
    machine.on_got(owners[2], view, id, found, now, &mut effects);
    std::assert_matches!(effects[..], [Effect::Execute(_)], "{effects:?}");
    effects.clear();
    let refused = ReplicaReply::Stored(Err(ReplicaError::Overloaded));
    machine.on_local(id, refused, now, &mut effects);
    assert_eq!(asked(&effects), [owners[1]]);
}

fn outsider(ring: &Ring) -> NodeId {
    let owners = owners(ring);
    let mut others = (1..=5).map(NodeId).filter(|node| !owners.contains(node));
    others.next().expect("five nodes and three owners")
}

fn forwarded(key_request: KeyRequest) -> ClientRequest<()> {
    ClientRequest { forwarded_by: Some(NodeId(9)), ..request(key_request) }
}

/// Only the link between the sender and the owners is down.
#[test]
fn a_coordinating_fallback_reads_from_reachable_owners_instead_of_itself() {
    let ring = ring(5, ConflictRule::Siblings);
    let mut machine = coordinator(outsider(&ring), &ring);
    let effects = start(&mut machine, forwarded(get()), START);
    assert!(!effects.is_empty());
    for effect in effects {
        let Effect::Get(owner, item) = effect else { panic!("{effect:?}") };
        assert!(owners(&ring).contains(&owner) && !item.fallback);
    }
}

#[test]
fn a_fallback_stores_its_own_write_with_a_hint() {
    let ring = ring(5, ConflictRule::Siblings);
    let mut machine = coordinator(outsider(&ring), &ring);
    let down = owners(&ring)[1];
    machine.on_peer_down(down, START, &mut Vec::new());
    let effects = start(&mut machine, forwarded(put()), START);
    let [Effect::Execute(write)] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(write.stands_in_for, Some(down));
}

fn missed(owner: NodeId, target: Target) -> Missed {
    Missed { owner, target, known: None }
}

/// The owners that a former owner sends the record of a key, if the first owner has processed so many writes of
/// its origin, and the others have the record.
fn puts_of_a_drain(counter: u64, epoch: u64) -> usize {
    let (ring, own) = (ring(5, ConflictRule::Siblings), record(1));
    let (former, mut effects) = (outsider(&ring), Vec::new());
    let mut machine = coordinator(former, &ring);
    let target = ring.locate("default", &KEY).expect("the default bucket");
    let mut clock = SliceClock::default();
    clock.cover(Dot { origin: Origin(1), counter });
    let clocks = |clock: &SliceClock| [(target.stored.slice(), clock.clone().into())].into();
    let mut all = SliceClock::default();
    all.cover(Dot { origin: Origin(1), counter: 1 });
    let clocks = target.owners().iter().copied().zip([clocks(&clock), clocks(&all), clocks(&all)]);
    let known = Known { view: View { epoch, ..ring.layout().view() }, clocks: Arc::new(clocks.collect()) };
    let missed = Missed { known: Some(known), ..missed(former, target) };
    let deadline = START.after(Duration::from_secs(1));
    machine.hand_off((), missed, START, deadline, &mut effects);
    let [Effect::Execute(read)] = &effects[..] else { panic!("{effects:?}") };
    let (id, read) = (read.operation, RecordReply::Record(own.encode()));
    effects.clear();
    machine.on_local(id, ReplicaReply::Got(read), START, &mut effects);
    if let [Effect::Execute(command)] = &effects[..] {
        let Action::Delivered(delivery) = &command.action else { panic!("{command:?}") };
        assert_eq!(delivery.record, own.encode());
        assert!(delivery.on_fallback && delivery.missed_by.is_empty());
        return 0;
    }
    effects.iter().filter(|effect| matches!(effect, Effect::Put(..))).count()
}

#[test]
fn cleanup_hands_off_only_records_that_a_current_owner_may_lack() {
    let epoch = ring(5, ConflictRule::Siblings).layout().view().epoch;
    assert_eq!(puts_of_a_drain(1, epoch), 0, "all have processed the write");
    assert_eq!(puts_of_a_drain(0, epoch), 1, "one has not");
    assert_eq!(puts_of_a_drain(1, epoch + 1), 3, "others may be owners");
}

/// The record went when every owner had it, and the hint came later.
#[test]
fn a_hint_without_a_record_is_removed() {
    let ring = ring(5, ConflictRule::Siblings);
    let mut machine = coordinator(outsider(&ring), &ring);
    let target = ring.locate("default", &KEY).expect("the default bucket");
    let (owner, mut effects) = (owners(&ring)[0], Vec::new());
    let deadline = START.after(Duration::from_secs(1));
    machine.hand_off((), missed(owner, target), START, deadline, &mut effects);
    let [Effect::Execute(read)] = &effects[..] else { panic!("{effects:?}") };
    let (id, absent) = (read.operation, ReplicaReply::Got(RecordReply::Absent));
    effects.clear();
    machine.on_local(id, absent, START, &mut effects);
    let [Effect::Execute(command)] = &effects[..] else { panic!("{effects:?}") };
    let Action::Delivered(delivery) = &command.action else { panic!("{command:?}") };
    assert_eq!((&delivery.record, &delivery.held_by), (&Bytes::new(), &vec![owner]));
}

/// A fallback whose record is corrupt, once the owners have sent theirs.
fn corrupt_delivery(ring: &Arc<Ring>, replies: [RecordReply; 3]) -> (Coordinator<()>, OperationId, Vec<Effect<()>>) {
    let (mut machine, owners) = (coordinator(outsider(ring), ring), owners(ring));
    let target = ring.locate("default", &KEY).expect("the default bucket");
    let (mut effects, deadline) = (Vec::new(), START.after(Duration::from_secs(1)));
    machine.hand_off((), missed(owners[0], target), START, deadline, &mut effects);
    let [Effect::Execute(read)] = &effects[..] else { panic!("{effects:?}") };
    let (id, corrupt) = (read.operation, RecordReply::Failed(ReplicaError::Corrupt));
    machine.on_local(id, ReplicaReply::Got(corrupt), START, &mut effects);
    for (owner, reply) in owners.iter().zip(replies) {
        machine.on_got(*owner, ring.layout().view(), id, reply, START, &mut effects);
    }
    (machine, id, effects)
}

#[test]
fn a_corrupt_record_stays_on_its_fallback_if_no_owner_has_the_key() {
    let ring = ring(5, ConflictRule::Siblings);
    let absent = [RecordReply::Absent, RecordReply::Absent, RecordReply::Absent];
    let (_, _, effects) = corrupt_delivery(&ring, absent);
    let last = effects.last();
    let failed = matches!(last, Some(Effect::HandedOff((), Err(ReplicaError::Corrupt))));
    assert!(failed, "{last:?}");
}

/// Other copies of what it has lost are on owners, or have hints of their own.
#[test]
fn a_fallback_with_a_corrupt_record_delivers_the_merge_of_the_owners() {
    let ring = ring(5, ConflictRule::Siblings);
    let (owners, view, known) = (owners(&ring), ring.layout().view(), record(1).encode());
    let replies = [RecordReply::Record(known.clone()), RecordReply::Absent, RecordReply::Absent];
    let (mut machine, id, mut effects) = corrupt_delivery(&ring, replies);
    let sent = effects.iter().filter_map(|effect| match effect {
        Effect::Put(owner, item) => Some((*owner, item.record.clone())),
        _ => None,
    });
    let to_all = owners.iter().map(|owner| (*owner, known.clone()));
    assert_eq!(sent.collect::<Vec<_>>(), to_all.collect::<Vec<_>>());
    for owner in &owners {
        machine.on_stored(*owner, view, id, Ok(()), START, &mut effects);
    }
    let Some(Effect::Execute(command)) = effects.last() else { panic!("{effects:?}") };
    let removal = Delivery { record: Bytes::new(), held_by: owners, missed_by: Vec::new(), on_fallback: true };
    let Action::Delivered(delivery) = &command.action else { panic!("{command:?}") };
    assert_eq!(**delivery, removal);
}
