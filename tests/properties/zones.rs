//! Zones: whom a coordinator asks, and whom it waits for.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::config::ReadFanout;
use cartwheel::coordination::{ClientRequest, Coordinator, Effect, KeyRequest};
use cartwheel::message::client::{Get, Put, QuorumOptions, RequestError};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{Prepared, RecordReply, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::claim::Candidate;
use cartwheel::ring::layout::{Epoch, Layout, LayoutState, Phase};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator_with, get, owners, put, record, request, ring};

const NOW: Moment = Moment::from_micros(1);

/// Six nodes. Two owners of the key are in one zone, and the third is in the other.
struct Zoned {
    ring: Arc<Ring>,
    pair: [NodeId; 2],
    single: NodeId,
}

fn zoned() -> Zoned {
    let plain = ring(6, ConflictRule::Siblings);
    let [first, single, second] = owners(&plain)[..] else {
        panic!("three owners");
    };
    let candidate = |node: u64| Candidate {
        node: NodeId(node),
        capacity: 1,
        zone: ["north", "south"][usize::from(node.is_multiple_of(2))].to_owned(),
    };
    let state = plain.layout().state();
    let epoch = Epoch { candidates: (1..=6).map(candidate).collect(), ..state.epoch.clone() };
    let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
    Zoned { ring: Arc::new(plain.with_layout(layout)), pair: [first, second], single }
}

fn with(key_request: KeyRequest, kind: QuorumKind) -> ClientRequest<()> {
    let options = QuorumOptions { r: kind, w: kind, ..QuorumOptions::default() };
    request(match key_request {
        KeyRequest::Get(get) => KeyRequest::Get(Get { options, ..get }),
        KeyRequest::Put(put) => KeyRequest::Put(Put { options, ..put }),
        KeyRequest::Delete(_) => unreachable!("no test deletes"),
    })
}

/// Starts a request at an owner. Returns the id of the operation.
fn start(coordinator: &mut Coordinator<()>, request: ClientRequest<()>) -> OperationId {
    let mut effects = Vec::new();
    coordinator.start(request, NOW, WallTime(1), &mut effects);
    match &effects[..] {
        [Effect::Execute(command)] => command.operation,
        other => panic!("not started: {other:?}"),
    }
}

/// The owners that a read asks once the local replica has replied.
fn asked(at: NodeId, ring: &Arc<Ring>, fanout: ReadFanout, kind: QuorumKind) -> Vec<NodeId> {
    let mut coordinator = coordinator_with(fanout, at, ring);
    let id = start(&mut coordinator, with(get(), kind));
    let (absent, mut effects) = (ReplicaReply::Got(RecordReply::Absent), Vec::new());
    coordinator.on_local(id, absent, NOW, &mut effects);
    let asked = effects.iter().filter_map(|effect| match effect {
        Effect::Get(node, _) => Some(*node),
        _ => None,
    });
    asked.collect()
}

#[test]
fn a_read_prefers_its_own_zone_and_a_local_quorum_asks_no_other_zone() {
    let Zoned { ring, pair, single } = zoned();
    let ([one, other], enough) = (pair, ReadFanout::Quorum);
    let two = QuorumKind::Count(2);
    assert_eq!(asked(one, &ring, enough, two), [other]);
    assert_eq!(asked(other, &ring, enough, two), [one]);
    for fanout in [enough, ReadFanout::All] {
        assert_eq!(asked(one, &ring, fanout, QuorumKind::Local), [other]);
        assert_eq!(asked(single, &ring, fanout, QuorumKind::Local), []);
    }
    assert_eq!(asked(single, &ring, enough, QuorumKind::Each), pair);
}

/// The owners that have to store a write before its client gets a reply, if they do so in this order.
fn awaited(request: ClientRequest<()>, at: NodeId, ring: &Arc<Ring>, order: &[NodeId]) -> usize {
    let mut coordinator = coordinator_with(ReadFanout::Quorum, at, ring);
    let id = start(&mut coordinator, request);
    let (record, mut effects) = (record(1), Vec::new());
    let prepared = Prepared {
        record: record.encode(),
        dot: None,
        context: record.context(),
        repeated: false,
        result: Default::default(),
    };
    let prepared = ReplicaReply::Prepared(Box::new(prepared));
    coordinator.on_local(id, prepared, NOW, &mut effects);
    let view = ring.layout().view();
    let is_reply = |effect: &Effect<()>| matches!(effect, Effect::Reply((), Ok(_)));
    let stored = order.iter().position(|owner| {
        if *owner == at {
            coordinator.on_local(id, ReplicaReply::Stored(Ok(())), NOW, &mut effects)
        } else {
            coordinator.on_stored(*owner, view, id, Ok(()), NOW, &mut effects)
        }
        effects.iter().any(is_reply)
    });
    stored.expect("a reply") + 1
}

/// Five nodes that own all, without zones, two of which were given up in the open change.
fn without_two(phase: Phase) -> Arc<Ring> {
    let plain = ring(5, ConflictRule::Siblings);
    let former = plain.layout().state().epoch.clone();
    let is_left = |node: NodeId| node.0 > 2;
    let mut epoch = former.clone();
    epoch.number = 2;
    epoch.members.retain(|member| is_left(member.node));
    let owners = epoch.owners.iter_mut();
    owners.for_each(|owners| owners.retain(|node| is_left(*node)));
    let layout = Layout::new(LayoutState { epoch, phase, former: Some(former) });
    let bucket = Bucket::default_bucket(5);
    Arc::new(Ring::new(Arc::new(layout), [bucket]))
}

/// Two lost ones and one that is left may have acknowledged a write by themselves.
#[test]
fn force_removed_owners_do_not_shrink_a_quorum() {
    let ring = without_two(Phase::Announced);
    let [at, others @ ..] = &owners(&ring)[..] else {
        panic!("three owners are left");
    };
    for kind in [QuorumKind::Count(3), QuorumKind::Local, QuorumKind::Each] {
        assert_eq!(asked(*at, &ring, ReadFanout::Quorum, kind), others, "{kind}");
    }
}

#[test]
fn a_write_waits_for_a_majority_in_its_own_zone_or_in_each() {
    let Zoned { ring, pair, single } = zoned();
    let [one, other] = pair;
    let awaited = |kind, order: [NodeId; 3]| awaited(with(put(), kind), one, &ring, &order);
    assert_eq!(awaited(QuorumKind::Count(2), [one, single, other]), 2);
    assert_eq!(awaited(QuorumKind::Local, [one, single, other]), 3);
    assert_eq!(awaited(QuorumKind::Local, [one, other, single]), 2);
    assert_eq!(awaited(QuorumKind::Each, [one, other, single]), 3);
}

#[test]
fn a_forwarded_local_quorum_counts_in_the_zone_of_the_forwarding_node() {
    let Zoned { ring, pair, single } = zoned();
    let owners = owners(&ring);
    let neighbour = |of: NodeId| {
        let mut nodes = (1..=6).map(NodeId);
        nodes.find(|node| node.0 % 2 == of.0 % 2 && !owners.contains(node))
    };
    let forwarded = |by| ClientRequest { forwarded_by: neighbour(by), ..with(put(), QuorumKind::Local) };
    let [one, other] = pair;
    let order = [single, one, other];
    assert_eq!(awaited(forwarded(single), one, &ring, &order), 1);
    assert_eq!(awaited(forwarded(one), single, &ring, &order), 3);
}

#[test]
fn a_zone_without_enough_owners_up_is_refused_with_its_numbers() {
    let Zoned { ring, pair, single } = zoned();
    let mut coordinator = coordinator_with(ReadFanout::Quorum, pair[0], &ring);
    let mut effects = Vec::new();
    coordinator.on_peer_down(single, NOW, &mut effects);
    let each = with(put(), QuorumKind::Each);
    coordinator.start(each, NOW, WallTime(1), &mut effects);
    let expected = RequestError::OwnersDown { required: 1, up: 0, owners: 1 };
    std::assert_matches!(&effects[..], [Effect::Reply((), Err(error))] if *error == expected,
        "no fallback counts for it: {effects:?}");
    start(&mut coordinator, with(put(), QuorumKind::Local));
}
