use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::bucket::Bucket;
use crate::config::ReadFanout;
use crate::coordination::{ClientRequest, Coordinator, CoordinatorOptions, KeyRequest};
use crate::gossip::failure::Rank;
use crate::message::client::{Get, Operation, Put, QuorumOptions};
use crate::node::{OperationId, ShardId};
use crate::ring::Ring;
use crate::ring::layout::{Layout, LayoutMember};
use crate::time::WallTime;
use crate::version::{ContextSecret, RequestId};
use crate::version::{Issued, Stamp};

const NOW: Moment = Moment::from_micros(0);

/// Node 5 of five, where node 1, 2 and 3 own every key.
fn coordinator() -> Coordinator<()> {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let layout = Layout::first((1..=5).map(member).collect(), 0);
    let ring = Ring::new(Arc::new(layout), [Bucket::default_bucket(3)]);
    let options = CoordinatorOptions {
        attempt_age_max: Duration::from_secs(60),
        read_fanout: ReadFanout::Quorum,
        hedge_min: Duration::from_millis(5),
        hedge_max: Duration::from_millis(100),
        silent_after: Duration::from_secs(1),
        slow_after: Duration::from_millis(50),
    };
    let secret = ContextSecret::new([7; 16]);
    let mut coordinator = Coordinator::new(NodeId(5), ShardId(0), 0, Arc::new(ring), secret, options);
    (1..=4).for_each(|peer| coordinator.on_peer_up(NodeId(peer)));
    coordinator
}

fn get() -> ClientRequest<()> {
    let get = Get {
        bucket: "default".to_owned(),
        key: Bytes::from_static(b"cart"),
        context: Bytes::new(),
        options: QuorumOptions::default(),
        part: None,
    };
    ClientRequest { key_request: KeyRequest::Get(get), ..put() }
}

fn put() -> ClientRequest<()> {
    let put = Put {
        bucket: "default".to_owned(),
        key: Bytes::from_static(b"cart"),
        operation: Operation::store(Bytes::from_static(b"value"), Bytes::new()),
        request: RequestId::new(1),
        options: QuorumOptions::default(),
        issued: None,
        expiry: None,
    };
    ClientRequest {
        client: (),
        key_request: KeyRequest::Put(put),
        deadline: NOW.after(Duration::from_secs(5)),
        repeated: false,
        forwarded_by: None,
        is_relayed: false,
    }
}

fn asked(effects: &mut Vec<Effect<()>>) -> (NodeId, OperationId) {
    match effects.pop() {
        Some(Effect::Forward(node, item)) => (node, item.operation),
        other => panic!("no forward: {other:?}"),
    }
}

#[test]
fn a_forwarded_write_refused_after_failover_has_an_unknown_outcome() {
    let mut coordinator = coordinator();
    let mut effects = Vec::new();
    coordinator.start(put(), NOW, WallTime(0), &mut effects);
    let (first, _) = asked(&mut effects);
    coordinator.on_peer_down(first, NOW, &mut effects);
    let (second, id) = asked(&mut effects);
    let refusal = Err(RequestError::NotStored { node: second });
    coordinator.on_forwarded(second, id, refusal, NOW, &mut effects);
    match effects.pop() {
        Some(Effect::Reply((), Err(error))) => {
            assert!(error.is_ambiguous(), "{error}");
        }
        other => panic!("no answer: {other:?}"),
    }
}

#[test]
fn a_read_forwarded_to_a_frozen_owner_is_hedged_to_the_next() {
    let mut coordinator = coordinator();
    let mut effects = Vec::new();
    coordinator.start(get(), NOW, WallTime(0), &mut effects);
    let (first, id) = asked(&mut effects);
    let later = NOW.after(Duration::from_millis(200));
    coordinator.sweep(later, &mut effects);
    let (second, _) = asked(&mut effects);
    assert_ne!(first, second);
    for owner in [second, first] {
        assert_eq!(coordinator.operations(), 1);
        let answer = Ok(ClientReply::Encoded(Bytes::from_static(b"answer")));
        coordinator.on_forwarded(owner, id, answer, later, &mut effects);
    }
    std::assert_matches!(effects[..], [Effect::Reply((), Ok(_))]);
    assert_eq!(coordinator.operations(), 0);
}

#[test]
fn a_forwarded_write_is_not_hedged_but_the_next_write_skips_the_silent_owner() {
    let mut coordinator = coordinator();
    let mut effects = Vec::new();
    coordinator.start(put(), NOW, WallTime(0), &mut effects);
    let (first, _) = asked(&mut effects);
    let later = NOW.after(Duration::from_millis(200));
    coordinator.sweep(later, &mut effects);
    assert!(effects.is_empty(), "{effects:?}");
    coordinator.start(put(), later, WallTime(0), &mut effects);
    assert_ne!(asked(&mut effects).0, first);
}

#[test]
fn a_forwarded_write_returns_the_refusal_of_the_only_owner_asked() {
    let mut coordinator = coordinator();
    let mut effects = Vec::new();
    coordinator.start(put(), NOW, WallTime(0), &mut effects);
    let (node, id) = asked(&mut effects);
    let refusal = RequestError::NotStored { node };
    coordinator.on_forwarded(node, id, Err(refusal.clone()), NOW, &mut effects);
    match effects.pop() {
        Some(Effect::Reply((), Err(error))) => assert_eq!(error, refusal),
        other => panic!("no answer: {other:?}"),
    }
}

#[test]
fn a_write_moves_away_from_a_sick_owner_whose_reply_counts_only_if_the_next_owner_refuses() {
    let done = |by: &'static str| Ok(ClientReply::Encoded(Bytes::from(by)));
    for (second_reply, wanted) in [(done("second"), "second"), (Err(RequestError::overloaded()), "first")] {
        let mut coordinator = coordinator();
        let mut effects = Vec::new();
        let mut put = put();
        put.key_request.issue(Issued { stamp: Stamp::ZERO, is_final: false }, None);
        coordinator.start(put, NOW, WallTime(0), &mut effects);
        let (first, id) = asked(&mut effects);
        Arc::make_mut(coordinator.ranking_mut()).ranks.insert(first, Rank::Sick);
        let later = NOW.after(Duration::from_millis(60));
        coordinator.sweep(later, &mut effects);
        std::assert_matches!(&effects[..], [Effect::Forward(_, item)] if item.repeated, "{effects:?}");
        let (second, _) = asked(&mut effects);
        coordinator.on_forwarded(first, id, done("first"), later, &mut effects);
        assert!(effects.is_empty(), "{effects:?}");
        coordinator.on_forwarded(second, id, second_reply, later, &mut effects);
        std::assert_matches!(&effects[..], [Effect::Reply((), Ok(ClientReply::Encoded(by)))] if by == wanted,
            "{effects:?}");
        assert_eq!(coordinator.operations(), 0);
    }
}
