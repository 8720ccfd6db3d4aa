//! Hints (REPLICATION.md, "Hints"): which failures leave one, how it is delivered, and when it goes.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::coordination::{Coordinator, Effect, Missed};
use cartwheel::hints::{HintBounds, HintCounts, HintQuota};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::ReplicaReply::Stored;
use cartwheel::replica::{Action, Command, Delivery, Prepared, RecordReply, ReplicaReply};
use cartwheel::ring::layout::View;
use cartwheel::store::Durability;
use cartwheel::store::ReplicaError;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, Context};

use crate::coordinators::{KEY, coordinator, owners, put, record, request, ring};
use crate::lone_replica::{World, key};

const NOW: Moment = Moment::from_micros(0);

/// A newer record may have been missed as well, and its hint is the same entry.
#[test]
fn a_hint_is_removed_only_if_the_delivered_record_is_still_current() {
    let (mut world, milk, owner) = (World::new(), key(b"milk"), NodeId(3));
    let delivered = record(1).encode();
    let hints = Action::RecordHints(vec![owner, NodeId(4)]);
    world.execute(&milk, Action::Merge(delivered.clone()));
    assert_eq!(world.execute(&milk, hints), [Stored(Ok(()))]);
    world.execute(&milk, Action::Merge(record(2).encode()));
    let remove = |delivered| Action::Delivered(Box::new(delivery(owner, delivered)));
    world.execute(&milk, remove(delivered));
    assert!(world.has_hint(owner, &milk));
    let [ReplicaReply::Got(RecordReply::Record(newest))] = &world.execute(&milk, Action::Read(None))[..] else {
        panic!("the record of both")
    };
    world.execute(&milk, remove(newest.clone()));
    assert!(!world.has_hint(owner, &milk));
    assert!(world.has_hint(NodeId(4), &milk), "one owner at a time");
}

/// The delivery of a record by another owner.
fn delivery(owner: NodeId, record: Bytes) -> Delivery {
    Delivery { record, held_by: vec![owner], missed_by: Vec::new(), on_fallback: false }
}

/// Only owners compare their records, so nothing but a hint brings a fallback's record to its owner.
#[test]
fn over_the_hint_quota_an_owner_marks_dirty_slices_and_a_fallback_refuses() {
    let (mut world, milk, owner) = (World::new(), key(b"milk"), NodeId(3));
    let bounds = HintBounds { of_owner: 0, in_all: 0 };
    let none = HintQuota::new(bounds, &HintCounts::default(), 1);
    world.replica.update_hints(WallTime(1), &Arc::new(none));
    world.execute(&milk, Action::Merge(record(1).encode()));
    let missed = || Action::RecordHints(vec![owner]);
    assert_eq!(world.execute(&milk, missed()), [Stored(Ok(()))]);
    assert!(!world.has_hint(owner, &milk) && world.has_mark(owner, &milk));
    let (eggs, bread) = (key(b"eggs"), key(b"bread"));
    let merge = Action::Merge(record(1).encode());
    let refused = Stored(Err(ReplicaError::HintsFull));
    assert_eq!(world.stand_in(owner, &eggs, merge), [refused]);
    assert!(!world.has_hint(owner, &eggs));
    world.stand_in(NodeId(4), &bread, missed());
    assert!(world.has_hint(owner, &bread), "of a write that it coordinated");
    let counters = world.replica.counters();
    assert_eq!((counters.hints, counters.hints_refused), (1, 2));
}

/// A coordinator, and the operations that it has sent to its replica and to the other owners.
struct Coordination {
    machine: Coordinator<()>,
    owners: Vec<NodeId>,
    view: View,
    effects: Vec<Effect<()>>,
}

impl Coordination {
    fn new() -> Self {
        let ring = ring(3, ConflictRule::Siblings);
        let owners = owners(&ring);
        Self { machine: coordinator(owners[0], &ring), view: ring.layout().view(), owners, effects: Vec::new() }
    }

    /// Puts a record that is stored locally, and returns the operation.
    fn put(&mut self) -> OperationId {
        let (request, wall) = (request(put()), WallTime(1));
        self.machine.start(request, NOW, wall, &mut self.effects);
        let [command] = &self.commands()[..] else { panic!("one write") };
        let id = command.operation;
        self.local(id, ReplicaReply::Prepared(Box::new(prepared())));
        self.local(id, Stored(Ok(())));
        id
    }

    fn local(&mut self, id: OperationId, reply: ReplicaReply) {
        self.machine.on_local(id, reply, NOW, &mut self.effects);
    }

    fn stored(&mut self, owner: usize, id: OperationId, outcome: Result<(), ReplicaError>) {
        let (from, view) = (self.owners[owner], self.view);
        self.machine.on_stored(from, view, id, outcome, NOW, &mut self.effects);
    }

    /// The commands for the local replica since the last call.
    fn commands(&mut self) -> Vec<Command<()>> {
        let command = |effect| match effect {
            Effect::Execute(command) => Some(*command),
            _ => None,
        };
        self.effects.drain(..).filter_map(command).collect()
    }
}

pub fn prepared() -> Prepared {
    Prepared {
        record: record(1).encode(),
        dot: None,
        context: Context::default(),
        repeated: false,
        result: Default::default(),
    }
}

#[test]
fn an_owner_that_missed_a_put_gets_a_hint_and_an_overloaded_one_gets_none() {
    for (error, hinted) in [
        (ReplicaError::Unreachable, true),
        (ReplicaError::Restarted, true),
        (ReplicaError::UnknownBucket, true),
        (ReplicaError::Overloaded, false),
    ] {
        let mut coordination = Coordination::new();
        let id = coordination.put();
        coordination.stored(1, id, Ok(()));
        assert_eq!(coordination.commands().len(), 0, "one owner is still asked");
        coordination.stored(2, id, Err(error));
        let commands = coordination.commands();
        let missed = commands.iter().map(|command| match &command.action {
            Action::RecordHints(owners) => owners.clone(),
            other => panic!("{other:?}"),
        });
        let missed: Vec<_> = missed.flatten().collect();
        let expected = hinted.then_some(coordination.owners[2]);
        assert_eq!(missed, Vec::from_iter(expected));
        if hinted {
            coordination.local(id, Stored(Ok(())));
        }
        assert_eq!(coordination.machine.operations(), 0);
    }
}

#[test]
fn a_hint_that_a_restarted_replica_has_lost_is_recorded_again() {
    let mut coordination = Coordination::new();
    let id = coordination.put();
    coordination.stored(1, id, Ok(()));
    coordination.stored(2, id, Err(ReplicaError::Unreachable));
    assert_eq!(coordination.commands().len(), 1);
    let effects = &mut coordination.effects;
    coordination.machine.on_replica_restarted(NOW, effects);
    let commands = coordination.commands();
    std::assert_matches!(&commands[0].action, Action::RecordHints(owners) if owners.len() == 1);
}

#[test]
fn a_hint_is_removed_once_its_owner_has_synced_the_record() {
    let mut coordination = Coordination::new();
    let ring = ring(3, ConflictRule::Siblings);
    let target = ring.locate("default", &KEY).expect("the default bucket");
    let missed = Missed { owner: coordination.owners[2], target, known: None };
    let (effects, deadline) = (&mut coordination.effects, Moment::from_micros(1));
    coordination.machine.hand_off((), missed, NOW, deadline, effects);
    let id = coordination.commands()[0].operation;
    let delivered: Bytes = record(1).encode();
    let read = RecordReply::Record(delivered.clone());
    coordination.local(id, ReplicaReply::Got(read));
    let [Effect::Put(owner, item)] = &coordination.effects[..] else {
        panic!("a put alone: {:?}", coordination.effects)
    };
    assert_eq!((*owner, item.synced), (coordination.owners[2], true));
    coordination.effects.clear();
    coordination.stored(2, id, Ok(()));
    let commands = coordination.commands();
    let Action::Delivered(delivered_to) = &commands[0].action else { panic!("{:?}", commands[0].action) };
    assert_eq!(**delivered_to, delivery(coordination.owners[2], delivered));
    assert_eq!(commands[0].durability, Durability::Synced);
    coordination.local(id, Stored(Ok(())));
    let [Effect::HandedOff((), Ok(_))] = coordination.effects[..] else { panic!("{:?}", coordination.effects) };
    assert_eq!(coordination.machine.operations(), 0);
}
