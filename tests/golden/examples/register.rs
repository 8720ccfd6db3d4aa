//! Linearizable buckets.

use cartwheel::consensus::messages::register::{
    AcceptReason, AcceptWithOutcomes, AcceptorBatch, AcceptorItem, AcceptorReplies, AcceptorReply, AcceptorRequest,
    DedupHistoryPage, DedupHistoryPull, EvictedOutcome, OutcomePull, PromisesRaise, PromisesRaised, RecoveredPromises,
    SlicesLost,
};
use cartwheel::consensus::register::{Ballot, RecoveryState, Round, Stage};
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{Condition, Delete, Operation, Put, PutDone};
use cartwheel::node::OperationId;
use cartwheel::ring::layout::View;
use cartwheel::store::Address;
use cartwheel::store::ReplicaError;
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;
use cartwheel::version::Stamp;

use super::data::{delete, put};
use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let operation = OperationId::default();
    let address = Address { bucket: BucketId(7), key: "lock".into() };
    let item =
        |request| AcceptorItem { operation, address: address.clone(), stage: Stage(3), request, knows_deletion: None };
    let rounds = vec![(SliceId { partition: PartitionId(5), keyspace: Keyspace(3) }, Round(9))];
    let counted = PutDone {
        context: "context".into(),
        explain: None,
        found: 0,
        total: Some(10),
        version: Some(7),
        replies: None,
    };
    vec![
        request("if the version is 7", Delete { condition: Some(Condition::Version(7)), ..delete() }),
        request("if the value is milk", Delete { condition: Some(Condition::Value("milk".into())), ..delete() }),
        request("increment up to 10", Put { operation: Operation::IncrementWithin { delta: 1, bound: 10 }, ..put() }),
        reply::<Put>("with a version", counted),
        request(
            "every request",
            AcceptorBatch { view: View::default(), sent: WallTime(1), items: requests().map(item).into() },
        ),
        request(
            "an Accept with an outcome",
            AcceptorBatch { view: View::default(), sent: WallTime(1), items: vec![item(accept_with_outcomes())] },
        ),
        reply::<AcceptorBatch>(
            "every reply",
            AcceptorReplies { items: replies().map(|reply| (operation, reply)).into() },
        ),
        request(
            "the promise of a key",
            AcceptorBatch { view: View::default(), sent: WallTime(1), items: key_requests().map(item).into() },
        ),
        reply::<AcceptorBatch>(
            "the promise of a key",
            AcceptorReplies { items: key_replies().map(|reply| (operation, reply)).into() },
        ),
        request("of one item", DedupHistoryPull { slice: rounds[0].0, key_hash: [1, 2], head: vec![7; 33].into() }),
        reply::<DedupHistoryPull>(
            "one entry",
            Some(DedupHistoryPage { entries: vec![6; 33].into(), forgotten: Stamp(5) }),
        ),
        request("of one write", OutcomePull { slice: rounds[0].0, id: [1, 2] }),
        reply::<OutcomePull>("cached", Some(evicted_outcome())),
        request("one slice", SlicesLost { slices: [rounds[0].0].into() }),
        reply::<SlicesLost>("saved", ()),
        request("one slice", PromisesRaise { stage: Stage(3), rounds: rounds.clone() }),
        reply::<PromisesRaise>(
            "one slice",
            PromisesRaised { rounds: rounds.clone(), has_lost: false, recovered: None },
        ),
        reply::<PromisesRaise>(
            "recovered",
            PromisesRaised {
                rounds: rounds.clone(),
                has_lost: false,
                recovered: Some(RecoveredPromises { rounds, origins: vec![cartwheel::version::Origin(7)] }),
            },
        ),
    ]
}

fn evicted_outcome() -> EvictedOutcome {
    EvictedOutcome { id: [1, 2], stamp: Stamp(5), outcome: "outcome".into() }
}

fn accept_with_outcomes() -> AcceptorRequest {
    let outcomes = vec![evicted_outcome()];
    let accept = AcceptWithOutcomes { record: "record".into(), reason: AcceptReason::Write, outcomes };
    AcceptorRequest::AcceptWithOutcomes(Box::new(accept))
}

fn requests() -> [AcceptorRequest; 8] {
    use AcceptorRequest::*;
    [
        Probe,
        Begin(Round(9)),
        Prepare(Round(9)),
        Pull(Round(9), Ballot(4)),
        Accept("record".into(), AcceptReason::Write),
        Read,
        Fetch,
        Accept("record".into(), AcceptReason::WriteBack),
    ]
}

fn replies() -> [AcceptorReply; 5] {
    [
        AcceptorReply::Granted(RecoveryState::Recovered, Round(9)),
        AcceptorReply::Granted(RecoveryState::Lost, Round(9)),
        AcceptorReply::Holds {
            recovery_state: RecoveryState::Unrecovered,
            ballot: Ballot(4),
            is_vote: true,
            record: "record".into(),
            time: WallTime(1_700_000_000_000),
        },
        AcceptorReply::Refused(Round(10)),
        AcceptorReply::Failed(ReplicaError::NotOwner),
    ]
}

fn key_requests() -> [AcceptorRequest; 2] {
    use cartwheel::consensus::messages::register::{AttemptOfWrite, KeyPromise, KeyRelease};
    let operation = cartwheel::node::OperationId { shard: 1, start: 2, slot: 3, reuses: 4 };
    let attempt = AttemptOfWrite { node: cartwheel::node::NodeId(2), operation };
    let request = cartwheel::version::RequestId::new(7);
    let promise = KeyPromise {
        attempt,
        stamp: Stamp(5),
        time: WallTime(9),
        clock_error_ms: 1000,
        request,
        retried_since: Some(WallTime(8)),
        needs_space: true,
    };
    [
        AcceptorRequest::PromiseKey(Box::new(promise)),
        AcceptorRequest::ReleaseKey(Box::new(KeyRelease { attempt, may_have_written: true })),
    ]
}

fn key_replies() -> [AcceptorReply; 3] {
    [AcceptorReply::KeyPromised, AcceptorReply::KeyPromisedAgain, AcceptorReply::KeyRefused(Stamp(5))]
}

#[test]
fn every_request_and_reply_of_an_acceptor_has_an_example() {
    super::variants::assert_all_shown(&[&requests()[..], &[accept_with_outcomes()], &key_requests()].concat());
    super::variants::assert_all_shown(&[&replies()[..], &key_replies()].concat());
}
