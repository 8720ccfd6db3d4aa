//! Partitioned buckets and their queries.

use bytes::Bytes;
use cartwheel::anti_entropy::gc::SliceClock;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::register::{RecoveryState, Stage};
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    BucketCreate, BucketDescription, Got, Queried, QueriedItem, Query, RequestError, Sibling,
};
use cartwheel::replica::query_messages::{QueryEntry, QueryMode, ReplicaQueried, ReplicaQuery, TombstonesConfirm};
use cartwheel::ring::layout::{Phase, View};
use cartwheel::version::{Dot, Origin};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [buckets(), of_clients(), of_nodes()].into_iter().flatten().collect()
}

pub fn errors() -> Vec<(&'static str, RequestError)> {
    vec![
        ("NotPartitioned", RequestError::NotPartitioned { name: "default".to_owned() }),
        ("BadPartitionKey", RequestError::BadPartitionKey { name: "orders".to_owned() }),
    ]
}

fn buckets() -> Vec<Example> {
    let bucket = Bucket { name: "orders".to_owned(), partitioned: true, ..Bucket::default_bucket(3) };
    let created = Bucket { id: BucketId(0xC000_0007), ..bucket.clone() };
    vec![
        request("partitioned", BucketCreate { bucket, request: 4713 }),
        reply::<BucketCreate>("partitioned", BucketDescription { bucket: created }),
    ]
}

fn of_clients() -> Vec<Example> {
    let all = Query { bucket: "orders".to_owned(), partition_key: "alice".into(), limit: 1000, ..Query::default() };
    let bounded = Query {
        prefix: "order-".into(),
        start: "order-2".into(),
        end: "order-9".into(),
        reverse: true,
        cursor: "a cursor".into(),
        limit: 2,
        ..all.clone()
    };
    let items = vec![item("alice/order-7", "milk"), item("alice/order-3", "tea")];
    vec![
        request("all items", all.clone()),
        request("with every bound", bounded),
        reply::<Query>("two items with more behind them", Queried { items, next: "next".into(), is_progress: None }),
        reply::<Query>("an empty last page", Queried::default()),
        request("that accepts progress", Query { accepts_progress: Some(true), ..all }),
        reply::<Query>("progress", Queried { items: Vec::new(), next: "next".into(), is_progress: Some(true) }),
    ]
}

fn item(key: &'static str, value: &'static str) -> QueriedItem {
    let values = vec![Sibling { value: value.into(), attributes: None, expires_ms: None }];
    let got = Got { values, context: "a sealed context".into(), explain: None, from_fallbacks: false, version: None };
    QueriedItem { key: key.into(), got }
}

fn of_nodes() -> Vec<Example> {
    let query = ReplicaQuery {
        bucket: BucketId(0xC000_0007),
        stage: Stage(3),
        from: "alice/".into(),
        until: "alice0".into(),
        reverse: false,
        limit: 1000,
        wants_values: true,
        mode: None,
    };
    let mut clock = SliceClock::default();
    clock.cover(Dot { origin: Origin(7), counter: 9 });
    let queried = ReplicaQueried {
        view: View { epoch: 1, phase: Phase::Stable },
        recovery_state: RecoveryState::Recovered,
        clock,
        entries: vec![
            QueryEntry { key: "alice/order-3".into(), state: Some(4), record: "record".into() },
            QueryEntry { key: "alice/order-7".into(), state: None, record: Bytes::new() },
        ],
        is_whole: true,
        dead: None,
    };
    let dead = vec![("alice/".into(), "alice/order-3".into())];
    let tombstones = vec![("alice/order-2".into(), 4)];
    let confirm =
        TombstonesConfirm { bucket: query.bucket, from: "alice/".into(), until: "alice/p".into(), tombstones };
    vec![
        request("a whole partition key", query.clone()),
        reply::<ReplicaQuery>("a record, and a corrupt one", queried.clone()),
        request("that skips", ReplicaQuery { mode: Some(QueryMode::SkipDead), ..query.clone() }),
        request("that reports", ReplicaQuery { mode: Some(QueryMode::ReportDead), ..query.clone() }),
        request("of a local index", ReplicaQuery { mode: Some(QueryMode::LocalIndex), ..query }),
        reply::<ReplicaQuery>("with a dead range", ReplicaQueried { dead: Some(dead), ..queried }),
        request("one tombstone", confirm),
        reply::<TombstonesConfirm>("done", ()),
    ]
}
