//! What a coordinator counts.

use cartwheel::coordination::{Coordinator, Effect, KeyRequest};
use cartwheel::counters::{OutcomeCounters, OverloadCounters};
use cartwheel::limits::{FORWARD_CREDITS, OPERATIONS_MAX};
use cartwheel::message::client::{Delete, QuorumOptions};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, RequestId};

use crate::coordinators::{KEY, coordinator, get, owners, put, record, request, ring};

const NOW: Moment = Moment::from_micros(0);

/// Starts a request, and returns what it causes.
fn start(coordinator: &mut Coordinator<()>, key_request: KeyRequest) -> Vec<Effect<()>> {
    let mut effects = Vec::new();
    coordinator.start(request(key_request), NOW, WallTime(1), &mut effects);
    effects
}

fn delete_without_context() -> KeyRequest {
    KeyRequest::Delete(Delete {
        issued: None,
        bucket: "default".to_owned(),
        key: KEY,
        context: bytes::Bytes::new(),
        request: RequestId::new(1),
        options: QuorumOptions::default(),
        condition: None,
    })
}

/// The operation of the first command for the local replica.
fn operation(effects: &[Effect<()>]) -> OperationId {
    match effects {
        [Effect::Execute(command)] => command.operation,
        other => panic!("one command: {other:?}"),
    }
}

#[test]
fn a_request_counts_for_its_kind_unless_another_node_has_forwarded_it() {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator(owners(&ring)[0], &ring);
    start(&mut coordinator, delete_without_context());
    let forwarded =
        cartwheel::coordination::ClientRequest { forwarded_by: Some(NodeId(9)), ..request(delete_without_context()) };
    coordinator.start(forwarded, NOW, WallTime(1), &mut Vec::new());
    let refused = OutcomeCounters { refused: 1, ..OutcomeCounters::default() };
    let requests = coordinator.counters().requests;
    assert_eq!((requests.delete, requests.forwarded), (refused, refused));
    assert_eq!(requests.all().answered(), 2);
}

#[test]
fn a_read_counts_its_siblings_and_its_read_repairs() {
    let ring = ring(3, ConflictRule::Siblings);
    let (owners, view) = (owners(&ring), ring.layout().view());
    let mut coordinator = coordinator(owners[0], &ring);
    let id = operation(&start(&mut coordinator, get()));
    let found = |origin| RecordReply::Record(record(origin).encode());
    let mut effects = Vec::new();
    coordinator.on_local(id, ReplicaReply::Got(found(1)), NOW, &mut effects);
    coordinator.on_got(owners[1], view, id, found(2), NOW, &mut effects);
    let counters = coordinator.counters();
    assert_eq!((counters.read_repairs, counters.requests.get.ok), (2, 0));
    coordinator.on_local(id, ReplicaReply::Stored(Ok(())), NOW, &mut effects);
    coordinator.on_stored(owners[1], view, id, Ok(()), NOW, &mut effects);
    let counters = coordinator.counters();
    assert_eq!((counters.read_repairs, counters.requests.get.ok), (2, 1));
    let siblings = counters.siblings;
    assert_eq!((siblings.reads[2], siblings.values), (1, 2));
}

#[test]
fn overload_refusals_are_counted_by_class() {
    let ring = ring(5, ConflictRule::Siblings);
    let owners = owners(&ring);
    let stranger = (1..=5).map(NodeId).find(|node| !owners.contains(node));
    let mut stranger = coordinator(stranger.expect("two own nothing"), &ring);
    for _ in 0..3 * FORWARD_CREDITS + 1 {
        start(&mut stranger, put());
    }
    let counters = stranger.counters();
    let forward = OverloadCounters { forward: 1, ..OverloadCounters::default() };
    assert_eq!(counters.overloads, forward);
    assert_eq!(counters.requests.put.overloaded, 1);

    let mut owner = coordinator(owners[0], &ring);
    for _ in 0..=OPERATIONS_MAX {
        start(&mut owner, get());
    }
    assert_eq!(owner.counters().overloads.client, 1);
    assert_eq!(owner.counters().requests.get.overloaded, 1);
}
