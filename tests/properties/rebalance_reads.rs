//! Reads of a key that moves from the nodes 1, 2, 3 to 1, 2, 4. A put that has failed is on 1 and 3, and the next read
//! may ask 2 and 4.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::config::ReadFanout;
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, Effect, KeyRequest};
use cartwheel::message::client::{Get, QuorumOptions};
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Epoch, Layout, LayoutMember, Phase, View};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ContextSecret, History, Origin, Record};

const NOW: Moment = Moment::from_micros(0);
const COPYING: View = View { epoch: 2, phase: Phase::Copying };

fn ring(phase: Phase, strict: bool) -> Arc<Ring> {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let first = Layout::first((1..=4).map(member).collect(), 0);
    let next = Epoch { number: 2, owners: vec![[1, 2, 4].map(NodeId).into()], ..first.state().epoch.clone() };
    let layout = Layout::new(first.state().next(next).in_phase(phase));
    Arc::new(Ring::new(Arc::new(layout), [Bucket { strict, ..Bucket::default_bucket(3) }]))
}

/// Node 1, which does not reach node 2.
fn coordinator(ring: Arc<Ring>) -> Coordinator<()> {
    let long = Duration::from_secs(1);
    let options = CoordinatorOptions {
        attempt_age_max: Duration::from_secs(60),
        read_fanout: ReadFanout::Quorum,
        hedge_min: long,
        hedge_max: long,
        silent_after: long,
        slow_after: long,
    };
    let mut coordinator = Coordinator::new(NodeId(1), ShardId(0), 0, ring, ContextSecret::new([7; 16]), options);
    coordinator.on_peer_up(NodeId(3));
    coordinator.on_peer_up(NodeId(4));
    coordinator
}

fn start(coordinator: &mut Coordinator<()>) -> OperationId {
    let get = Get {
        bucket: "default".to_owned(),
        key: "cart".into(),
        context: Bytes::new(),
        options: QuorumOptions::default(),
        part: None,
    };
    let request = ClientRequest {
        client: (),
        key_request: KeyRequest::Get(get),
        deadline: NOW.after(Duration::from_secs(5)),
        repeated: false,
        forwarded_by: None,
        is_relayed: false,
    };
    let mut effects = Vec::new();
    coordinator.start(request, NOW, WallTime(0), &mut effects);
    match &effects[..] {
        [Effect::Execute(command)] => command.operation,
        effects => panic!("{effects:?}"),
    }
}

/// The effects once the nodes 1 and 3 have shown the same record.
fn agree(coordinator: &mut Coordinator<()>) -> Vec<Effect<()>> {
    let id = read_locally(coordinator);
    confirm(coordinator, id)
}

fn read_locally(coordinator: &mut Coordinator<()>) -> OperationId {
    let id = start(coordinator);
    let (mut record, mut history) = (Record::new(), History::new());
    history.cover(Origin(1), 1);
    record.cover(&history);
    coordinator.on_local(id, ReplicaReply::Got(RecordReply::Record(record.encode())), NOW, &mut Vec::new());
    id
}

fn confirm(coordinator: &mut Coordinator<()>, id: OperationId) -> Vec<Effect<()>> {
    let mut effects = Vec::new();
    coordinator.on_got(NodeId(3), COPYING, id, RecordReply::Same, NOW, &mut effects);
    effects
}

fn is_shown(effects: &[Effect<()>]) -> bool {
    effects.iter().any(|effect| matches!(effect, Effect::Reply((), Ok(_))))
}

#[test]
fn a_strict_read_in_a_rebalance_waits_for_read_repair_of_the_new_owners() {
    let mut coordinator = coordinator(ring(Phase::Copying, true));
    let mut effects = agree(&mut coordinator);
    let [Effect::Put(NodeId(4), put)] = &effects[..] else {
        panic!("{effects:?}");
    };
    coordinator.on_stored(NodeId(4), COPYING, put.operation, Ok(()), NOW, &mut effects);
    assert!(is_shown(&effects));
}

#[test]
fn a_strict_read_under_an_older_phase_counts_no_owner_that_was_transferred() {
    assert!(!is_shown(&agree(&mut coordinator(ring(Phase::Announced, true)))));
}

#[test]
fn a_sloppy_read_waits_for_no_new_owner() {
    for phase in [Phase::Announced, Phase::Copying] {
        assert!(is_shown(&agree(&mut coordinator(ring(phase, false)))));
    }
}

#[test]
fn read_repair_goes_to_each_new_owner_that_could_complete_the_quorum() {
    let mut coordinator = coordinator(ring(Phase::Copying, true));
    let id = read_locally(&mut coordinator);
    coordinator.on_peer_up(NodeId(2));
    let effects = confirm(&mut coordinator, id);
    std::assert_matches!(effects[..], [Effect::Put(NodeId(2), _), Effect::Put(NodeId(4), _)], "{effects:?}");
}
