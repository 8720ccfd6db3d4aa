//! Redis commands at a proposer: their cluster version, and quotas. `scripts/test-next-version` sends a command of an
//! invented version.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::admission::usage::OutOfSpace;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::messages::register::AcceptorRequest;
use cartwheel::consensus::register::{
    self, Change, DedupPolicy, Port, PortRules, PortWrite, Proposal, Proposed, Round, Stage, WriteUse,
};
use cartwheel::coordination::{Effect, KeyRequest};
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{Operation, Put, RequestError};
use cartwheel::node::NodeId;
use cartwheel::replica::{Action, ReplicaReply};
use cartwheel::ring::layout::Layout;
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, RequestId, Stamp};
use cartwheel_actors::runtime::{Clock, MonotonicClock};
use cartwheel_redis::{Call, KeyCommand};

use crate::coordinators::{coordinator, put, request, ring};
use crate::lone_replica::World;

fn rules() -> Arc<dyn PortRules> {
    let clock: Arc<dyn Clock> = Arc::new(MonotonicClock::new());
    cartwheel_resp::command_rules(&clock)
}

/// The error with which a coordinator refuses an `INCR` at once, while this cluster version is active.
fn refusal_of_incr(version: u16) -> Option<RequestError> {
    let first = ring(3, ConflictRule::Linearizable);
    let state = first.layout().state();
    let epoch = state.epoch.revised(|metadata| metadata.version = version);
    let ring = Arc::new(first.with_layout(Layout::new(state.next(epoch))));
    let incr = KeyCommand::named(b"incr").expect("a command").call(Vec::new()).expect("no arguments");
    let operation = Operation::Commands { calls: Call::encode_all([incr].iter()), version: None };
    let KeyRequest::Put(put) = put() else { unreachable!() };
    let mut effects = Vec::new();
    let request = request(KeyRequest::Put(Put { operation, ..put }));
    let mut coordinator = coordinator(NodeId(1), &ring);
    coordinator.ports.redis = Some(rules());
    coordinator.start(request, Moment::from_micros(0), WallTime(1_800_000_000_000), &mut effects);
    match effects.pop() {
        Some(Effect::Reply((), Err(error))) => Some(error),
        _ => None,
    }
}

#[test]
fn a_redis_command_is_refused_until_its_version_is_active() {
    let inactive = RequestError::VersionInactive { feature: "incr".to_owned(), required: 3, active: 2 };
    assert_eq!(refusal_of_incr(2), Some(inactive));
    assert!(!matches!(refusal_of_incr(3), Some(RequestError::VersionInactive { .. })));
}

fn key() -> StoredKey {
    StoredKey::new(SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }, KeyHash(0), BucketId(0), b"key")
}

/// Proposes a command such as `"SET value"`, which omits its key.
fn propose(world: &mut World, request: u128, command: &'static str, out_of_space: Option<OutOfSpace>) -> Proposed {
    let mut words = command.split(' ').map(Bytes::from);
    let call = KeyCommand::named(&words.next().expect("a name"))
        .expect("a command")
        .call(words.collect())
        .expect("its arguments");
    let (port, request) =
        (Port { bucket: Arc::new(Bucket::default_bucket(3)), rules: rules() }, RequestId::new(request));
    let write =
        PortWrite { port, key: "key".into(), body: Call::encode_all([call].iter()), usage: WriteUse::Write, request };
    let now = WallTime(1_800_000_000_000);
    let (change, stamp) = (Change::Port(write.into()), Stamp::next(now, Stamp::ZERO));
    let proposal = Proposal {
        round: Round(1),
        operations: vec![register::Operation { change, request, stamp, ..register::Operation::get() }],
        pulled: Some(Bytes::new()),
        must_write: false,
        time: now,
        lease_start: now,
        renews_expiry: false,
        skew_ms: 0,
        attempt_age_ms: 60_000,
        dedup: DedupPolicy::of_keys(60_000),
        out_of_space,
        table: None,
        history: 0,
        history_use: Default::default(),
    };
    match world.execute(&key(), Action::Propose(Stage(3), Box::new(proposal))).remove(0) {
        ReplicaReply::Proposed(proposed) => *proposed,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_lack_of_space_refuses_commands_by_their_effect_and_a_refused_command_changes_nothing() {
    let out_of_space = Some(OutOfSpace::Quota { name: "cache".to_owned(), bytes: 2, quota_bytes: 1 });
    for (first, second, is_taken) in [
        ("SET value", "GETEX EX 100", true),
        ("SET value", "SET other", true),
        ("SET value", "SET longer NX", true),
        ("SET value", "APPEND s", false),
        ("SET 8", "INCR", true),
        ("SET 9", "INCR", false),
        ("DEL", "SET ", false),
        ("HSET a 1 b 2", "HDEL a", true),
        ("HSET a 1 b 2", "HSET a 3", true),
        ("HSET a 1 b 2", "HSET c 3", false),
    ] {
        let mut world = World::seeded(1 << 40);
        world.execute(&key(), Action::Acceptor(Stage(3), AcceptorRequest::Begin(Round(1))));
        propose(&mut world, 1, first, None);
        match propose(&mut world, 2, second, out_of_space.clone()) {
            Proposed::Unchanged(_, outcomes) => assert_eq!(outcomes[0].is_ok(), is_taken, "{second} after {first}"),
            Proposed::Written(_, outcomes, _) => assert!(is_taken && outcomes[0].is_ok(), "{second} after {first}"),
            Proposed::NeedsPull(_) => panic!("the proposal has its pull"),
        }
    }
}
