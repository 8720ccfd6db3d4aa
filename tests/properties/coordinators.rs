//! A coordinator alone, and requests for it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::config::ReadFanout;
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, KeyRequest};
use cartwheel::message::client::{Get, Operation, Put, QuorumOptions};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Layout, LayoutMember};
use cartwheel::time::Moment;
use cartwheel::version::{ConflictRule, ContextSecret, Dot, Extras, Origin, Record, RequestId, Stamp, Value, Version};

pub const KEY: Bytes = Bytes::from_static(b"cart:1001");

/// So many nodes, and a bucket that three of them keep.
pub fn ring(nodes: u64, rule: ConflictRule) -> Arc<Ring> {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let layout = Layout::first((1..=nodes).map(member).collect(), 4);
    let bucket = Bucket { conflict: rule, ..Bucket::default_bucket(3) };
    Arc::new(Ring::new(Arc::new(layout), [bucket]))
}

/// The owners of the key.
pub fn owners(ring: &Ring) -> Vec<NodeId> {
    let target = ring.locate("default", &KEY).expect("the default bucket");
    target.owners().to_vec()
}

pub fn secret() -> ContextSecret {
    ContextSecret::new([7; 16])
}

/// A node's coordinator, whose links are all up, and whose reads ask every owner.
pub fn coordinator(node: NodeId, ring: &Arc<Ring>) -> Coordinator<()> {
    coordinator_with(ReadFanout::All, node, ring)
}

/// The same with another fanout of reads.
pub fn coordinator_with(read_fanout: ReadFanout, node: NodeId, ring: &Arc<Ring>) -> Coordinator<()> {
    let options = CoordinatorOptions {
        attempt_age_max: Duration::from_secs(60),
        read_fanout,
        hedge_min: Duration::from_millis(1),
        hedge_max: Duration::from_millis(10),
        silent_after: Duration::from_secs(1),
        slow_after: Duration::from_millis(50),
    };
    let mut coordinator = Coordinator::new(node, ShardId(0), 1, Arc::clone(ring), secret(), options);
    let members = ring.layout().members().iter().map(|member| member.node);
    for peer in members.filter(|peer| *peer != node) {
        coordinator.on_peer_up(peer);
    }
    coordinator
}

/// A client's request, with a minute left.
pub fn request(key_request: KeyRequest) -> ClientRequest<()> {
    ClientRequest {
        client: (),
        key_request,
        deadline: Moment::from_micros(60_000_000),
        repeated: false,
        forwarded_by: None,
        is_relayed: false,
    }
}

pub fn put() -> KeyRequest {
    KeyRequest::Put(Put {
        bucket: "default".to_owned(),
        key: KEY,
        operation: Operation::store(Bytes::from_static(b"milk"), Bytes::new()),
        request: RequestId::new(1),
        options: QuorumOptions::default(),
        issued: None,
        expiry: None,
    })
}

pub fn get() -> KeyRequest {
    KeyRequest::Get(Get {
        bucket: "default".to_owned(),
        key: KEY,
        context: Bytes::new(),
        options: QuorumOptions::default(),
        part: None,
    })
}

/// A record with one value, whose dot is the first of this origin.
pub fn record(origin: u64) -> Record {
    let mut record = Record::new();
    let version = Version {
        aliases: Vec::new(),
        extras: Extras::default(),
        repeated: false,
        dot: Dot { origin: Origin(origin), counter: 1 },
        request: RequestId::new(u128::from(origin)),
        stamp: Stamp::ZERO,
        value: Value::Live { bytes: Bytes::from_static(b"milk"), attributes: None },
    };
    record.write(version, ConflictRule::Siblings);
    record
}
