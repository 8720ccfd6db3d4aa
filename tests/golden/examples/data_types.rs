//! Expiry, conditions, sets, counters and scans.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::message::client::{
    Condition, Delete, Expiry, Get, MapUpdate, Operation, Part, Put, PutDone, RequestError, Scan, Scanned, Store,
};

use super::data::{delete, get, put};
use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [conditions(), updates(), scans()].into_iter().flatten().collect()
}

fn conditions() -> Vec<Example> {
    vec![
        request(
            "if absent, for half an hour",
            Put {
                expiry: Some(Expiry::After(1_800_000)),
                operation: Operation::Store(Store {
                    value: "milk".into(),
                    condition: Some(Condition::Absent),
                    ..Store::default()
                }),
                ..put()
            },
        ),
        request("if unchanged", Delete { condition: Some(Condition::Unchanged), ..delete() }),
    ]
}

fn updates() -> Vec<Example> {
    let of = |operation| Put { operation, ..put() };
    let elements = || vec![Bytes::from("milk"), Bytes::from("tea")];
    let done =
        PutDone { context: "context".into(), explain: None, found: 0, total: None, version: None, replies: None };
    vec![
        request("add to a set", of(Operation::Add(elements()))),
        reply::<Put>("one element was there", PutDone { found: 1, ..done.clone() }),
        request("merge the increments of a lost node", of(Operation::MergeIncrements("milk".into()))),
        request("expire at a time", Put { expiry: Some(Expiry::At(1_700_000_000_000)), ..put() }),
        request(
            "run Redis commands",
            of(Operation::Commands { calls: Bytes::from_static(b"\x91\x91\xc4\x04incr"), version: Some(7) }),
        ),
        request("never expire", Put { expiry: Some(Expiry::Never), ..put() }),
        request("subtract from a counter", of(Operation::Increment(-3))),
        reply::<Put>("the total", PutDone { total: Some(-3), ..done }),
        request("the context alone", Get { part: Some(Part::Head), ..get() }),
        request(
            "update a map",
            of(Operation::UpdateMap(MapUpdate {
                content_types: None,
                values: vec![("note".to_owned(), "ring twice".into())],
                increments: vec![("milk".to_owned(), 2)],
                removed: "context".into(),
            })),
        ),
        request("two elements", Get { part: Some(Part::Elements(elements())), ..get() }),
    ]
}

fn scans() -> Vec<Example> {
    let scan = Scan {
        bucket: "files".to_owned(),
        prefix: Bytes::from_static(b"photos/"),
        start: Bytes::from_static(b"photos/2020"),
        end: Bytes::from_static(b"photos/z"),
        reverse: true,
        delimiter: Bytes::from_static(b"/"),
        cursor: Bytes::from_static(b"a cursor"),
        limit: 1000,
    };
    let page = Scanned {
        keys: vec![Bytes::from_static(b"photos/index")],
        prefixes: vec![Bytes::from_static(b"photos/2021/")],
        next: Bytes::from_static(b"next"),
        incomplete: vec![0, 255],
    };
    vec![request("with every bound", scan), reply::<Scan>("a key and a common prefix", page)]
}

pub fn errors() -> Vec<(&'static str, RequestError)> {
    vec![
        (
            "ConditionFailed",
            RequestError::ConditionFailed { exists: true, version: Some(7), value: Some("milk".into()) },
        ),
        ("BoundExceeded", RequestError::BoundExceeded { total: 10, delta: 1, bound: 10 }),
        ("NotAnInteger", RequestError::NotAnInteger),
        ("RetryTooLate", RequestError::RetryTooLate),
        ("NotLinearizable", RequestError::NotLinearizable { name: "carts".to_owned() }),
        ("WrongType", RequestError::WrongType { value_type: ValueType::Set, operation: "increment".to_owned() }),
        ("CounterOverflow", RequestError::CounterOverflow { total: i64::MAX.to_string(), delta: 1 }),
        (
            "SetFull",
            RequestError::SetFull { elements: 1001, elements_max: 1000, bytes: 4004, bytes_max: 16 * 1024 * 1024 },
        ),
        ("VersionInactive", RequestError::VersionInactive { feature: "Watch".to_owned(), required: 2, active: 1 }),
        ("IncrementInDoubt", RequestError::IncrementInDoubt),
        ("TimeUnverified", RequestError::TimeUnverified),
        ("Restoring", RequestError::Restoring { backup: "20260101T120000.000Z-4711".to_owned() }),
        ("BadReply", RequestError::BadReply { cause: "invalid type".to_owned() }),
        ("NotInHistory", RequestError::NotInHistory { name: "orders".to_owned(), cause: "it has none".to_owned() }),
        ("NoFeed", RequestError::NoFeed { name: "default".to_owned() }),
        ("StaleCursor", RequestError::StaleCursor { cause: "is damaged".to_owned() }),
        ("NotOrdered", RequestError::NotOrdered { name: "default".to_owned() }),
    ]
}
