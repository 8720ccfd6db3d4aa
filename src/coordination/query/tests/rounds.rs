//! The owners that a round asks, and the replies that count.

use bytes::Bytes;

use super::owners::*;
use crate::consensus::register::RecoveryState;
use crate::coordination::query::{QueryRound, Reading, RoundEnd};
use crate::message::client::{Query, RequestError};
use crate::node::NodeId;
use crate::replica::query_messages::{ReplicaQueried, ReplicaQuery};
use crate::version::ConflictRule;

/// The node of each request, and whether it is asked for the values.
fn asked(requests: &[(NodeId, ReplicaQuery)]) -> Vec<(u64, bool)> {
    requests.iter().map(|(owner, request)| (owner.0, request.wants_values)).collect()
}

/// A round that has the reply of node 1 and awaits node 2, with the reply that node 2 would send.
fn awaiting_node_2(owners: &Owners) -> (QueryRound, ReplicaQueried) {
    let mut round = owners.first_round(query(10));
    let requests = round.requests(&avoiding(3), false);
    round.answered(NodeId(1), owners.reply(NodeId(1), &requests[0].1));
    (round, owners.reply(NodeId(2), &requests[1].1))
}

#[test]
fn a_round_asks_a_quorum_of_healthy_owners_and_the_other_owners_once_it_is_late() {
    for rule in RULES {
        for (sick, healthy) in [(2, 3), (3, 2)] {
            let mut round = Owners::new(rule).first_round(query(10));
            assert_eq!(asked(&round.requests(&avoiding(sick), false)), [(1, true), (healthy, false)]);
            assert!(round.requests(&avoiding(sick), false).is_empty());
            assert_eq!(asked(&round.requests(&avoiding(sick), true)), [(sick, true)]);
        }
    }
}

#[test]
fn a_round_ends_with_the_reply_that_completes_its_quorum() {
    for rule in RULES {
        let owners = Owners::new(rule);
        let (mut round, reply) = awaiting_node_2(&owners);
        round.requests(&avoiding(3), true);
        assert!(owners.decide(&mut round).is_none());
        round.answered(NodeId(2), reply);
        std::assert_matches!(owners.decide(&mut round), Some(Ok(_)));
    }
}

#[test]
fn a_round_replaces_a_disconnected_owner_and_fails_without_a_quorum() {
    for rule in RULES {
        let owners = Owners::new(rule);
        let (mut round, _) = awaiting_node_2(&owners);
        round.disconnected(NodeId(2));
        assert_eq!(asked(&round.requests(&avoiding(3), false)), [(3, true)]);
        round.stop_awaiting();
        assert!(owners.decide(&mut round).is_none());
        round.disconnected(NodeId(3));
        std::assert_matches!(owners.decide(&mut round), Some(Err(RequestError::NotServing { .. })));
    }
}

#[test]
fn an_unrecovered_store_counts_only_if_the_remaining_owner_is_down() {
    for is_down in [false, true] {
        let owners = Owners::new(ConflictRule::Linearizable);
        let (mut round, reply) = awaiting_node_2(&owners);
        round.answered(NodeId(2), ReplicaQueried { recovery_state: RecoveryState::Unrecovered, ..reply });
        assert_eq!(asked(&round.requests(&avoiding(3), false)), [(3, true)]);
        assert!(owners.decide(&mut round).is_none());
        if is_down {
            round.stop_awaiting();
        } else {
            round.refused(NodeId(3));
        }
        assert_eq!(owners.decide(&mut round).unwrap().is_ok(), is_down);
    }
}

#[test]
fn the_reply_of_an_owner_in_a_much_later_layout_does_not_count() {
    let owners = Owners::new(ConflictRule::Siblings);
    let (mut round, mut reply) = awaiting_node_2(&owners);
    reply.view.epoch += 2;
    round.answered(NodeId(2), reply);
    assert!(owners.decide(&mut round).is_none());
    assert_eq!(asked(&round.requests(&avoiding(3), false)), [(3, true)]);
}

#[test]
fn a_round_ends_at_the_last_key_that_all_replies_cover() {
    for rule in RULES {
        let mut owners = Owners::new(rule);
        owners.put("p/a", "value", ALL);
        for (key, node) in [("p/b", 1), ("p/c", 1), ("p/d", 2), ("p/e", 2)] {
            owners.put(key, "value", &[node, 3]);
        }
        for (reverse, expected) in [(false, ["p/a", "p/b"]), (true, ["p/e", "p/d"])] {
            let found = owners.ask(owners.first_round(Query { reverse, ..query(2) }));
            let keys: Vec<Bytes> = found.keys.into_iter().map(|(key, _)| key).collect();
            assert_eq!(keys, expected);
            assert_eq!(found.end, RoundEnd::After(Bytes::from(expected[1])));
        }
    }
}

#[test]
fn a_key_needs_a_get_if_no_owner_has_a_record_that_counts() {
    for rule in RULES {
        let mut owners = Owners::new(rule);
        owners.put("p/a", "value", ALL);
        let mut round = owners.first_round(query(10));
        for (owner, request) in round.requests(&avoiding(3), false) {
            let mut reply = owners.reply(owner, &request);
            reply.entries[0].state = None;
            round.answered(owner, reply);
        }
        std::assert_matches!(owners.decide(&mut round).unwrap().unwrap().keys[..], [(_, Reading::NeedsGet)]);
    }
}
