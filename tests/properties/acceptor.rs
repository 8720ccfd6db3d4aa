//! The rules of an acceptor whose counterexamples take too many steps for a random schedule.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::consensus::messages::register::{AcceptReason, AcceptorReply, AcceptorRequest};
use cartwheel::consensus::register::{
    Ballot, Change, DedupPolicy, FencePurpose, Fenced, Operation, Proposal, Proposed, Round, Stage,
};
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::Expiry;
use cartwheel::replica::{Action, ReplicaReply};
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::Stamp;

use crate::lone_replica::World;

const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
const STAGE: Stage = Stage(3);

fn key() -> StoredKey {
    StoredKey::new(SLICE, KeyHash(0), BucketId(0), b"key")
}

fn ask(world: &mut World, request: AcceptorRequest) -> AcceptorReply {
    let Some(ReplicaReply::Acceptor(reply)) = world.execute(&key(), Action::Acceptor(STAGE, request)).pop() else {
        panic!("no reply");
    };
    reply
}

/// The record of a put in round 1; `None` if the replica refuses to propose.
fn propose(world: &mut World) -> Option<Bytes> {
    let change = Change::Store { value: "value".into(), attributes: None, expiry: Expiry::Never };
    let operations = vec![Operation { change, stamp: Stamp(1), ..Operation::get() }];
    let proposal = Proposal {
        round: Round(1),
        operations,
        pulled: Some(Bytes::new()),
        must_write: true,
        time: WallTime(1),
        lease_start: WallTime(1),
        renews_expiry: false,
        skew_ms: 0,
        attempt_age_ms: 1,
        dedup: DedupPolicy::of_keys(1),
        out_of_space: None,
        table: None,
        history: 0,
        history_use: Default::default(),
    };
    let ReplicaReply::Proposed(proposed) = world.execute(&key(), Action::Propose(STAGE, Box::new(proposal))).remove(0)
    else {
        return None;
    };
    if let Proposed::Written(record, ..) = *proposed { Some(record) } else { None }
}

fn proposer() -> (World, Bytes) {
    let mut world = World::seeded(1 << 40);
    ask(&mut world, AcceptorRequest::Begin(Round(1)));
    let record = propose(&mut world).expect("the round is its own");
    (world, record)
}

fn fence(world: &mut World, purpose: FencePurpose, round: u64) {
    let fenced = Fenced { slice: SLICE, stage: STAGE, round: Round(round), peers: BTreeSet::new() };
    world.replica.fenced((world.replica.origin(), purpose), vec![fenced], Moment::default(), &mut Vec::new());
}

fn has_vote(world: &mut World) -> bool {
    matches!(ask(world, AcceptorRequest::Read), AcceptorReply::Holds { is_vote: true, .. })
}

#[test]
fn an_acceptor_that_has_replied_to_a_pull_refuses_earlier_rounds() {
    let mut world = World::new();
    ask(&mut world, AcceptorRequest::Pull(Round(2), Ballot::NONE));
    assert_eq!(
        ask(&mut world, AcceptorRequest::Accept(proposer().1, AcceptReason::Write)),
        AcceptorReply::Refused(Round(2))
    );
}

#[test]
fn an_accept_is_a_vote_only_after_the_recovery_fence_and_until_the_next_transfer() {
    let mut world = World::new();
    let accept = AcceptorRequest::Accept(proposer().1, AcceptReason::Write);
    ask(&mut world, accept.clone());
    fence(&mut world, FencePurpose::Recovery, 1);
    assert!(!has_vote(&mut world));
    ask(&mut world, accept);
    assert!(has_vote(&mut world));
    fence(&mut world, FencePurpose::Transfer, 2);
    assert!(!has_vote(&mut world));
}

#[test]
fn a_copy_is_a_tentative_vote_only_before_the_fence_and_until_a_later_promise() {
    let mut promised = World::new();
    let mut fenced = World::new();
    for world in [&mut promised, &mut fenced] {
        ask(world, AcceptorRequest::Accept(proposer().1, AcceptReason::Write));
        assert!(has_vote(world));
    }
    ask(&mut promised, AcceptorRequest::Prepare(Round(2)));
    assert!(!has_vote(&mut promised));
    fence(&mut fenced, FencePurpose::Recovery, 1);
    assert!(!has_vote(&mut fenced));
}

#[test]
fn a_replica_proposes_only_in_a_round_that_it_has_begun_since_it_last_lost_a_record() {
    let mut world = World::new();
    ask(&mut world, AcceptorRequest::Prepare(Round(1)));
    assert_eq!(propose(&mut world), None);

    let (mut world, _) = proposer();
    assert!(propose(&mut world).is_some());
    let other = StoredKey::new(SLICE, KeyHash(1), BucketId(0), b"other");
    world.unreadable(&other, vec![Action::Read(None)]);
    assert_eq!(propose(&mut world), None);
}
