//! Expiry, conditions, sets, counters and scans.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::message::client::{Condition, Delete, Put, RequestError, Scan, Scanned, Update};

use super::data::{delete, put};
use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [conditions(), updates(), scans()].into_iter().flatten().collect()
}

fn conditions() -> Vec<Example> {
    vec![
        request(
            "if absent, for half an hour",
            Put { ttl_ms: Some(1_800_000), condition: Some(Condition::Absent), ..put() },
        ),
        request("if unchanged", Delete { condition: Some(Condition::Unchanged), ..delete() }),
    ]
}

fn updates() -> Vec<Example> {
    let of = |update| Put { update: Some(update), ..put() };
    vec![
        request("add to a set", of(Update::Add)),
        request("merge the increments of a lost node", of(Update::MergeIncrements)),
        request("expire at a time", Put { expires_ms: Some(1_700_000_000_000), ..put() }),
        request("subtract from a counter", Put { value: Bytes::new(), ..of(Update::Increment(-3)) }),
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
        ("ConditionFailed", RequestError::ConditionFailed { exists: true }),
        ("WrongType", RequestError::WrongType { value_type: ValueType::Set, operation: "increment".to_owned() }),
        ("CounterOverflow", RequestError::CounterOverflow { total: i64::MAX.to_string(), delta: 1 }),
        (
            "SetFull",
            RequestError::SetFull { elements: 1001, elements_max: 1000, bytes: 4004, bytes_max: 16 * 1024 * 1024 },
        ),
        ("IncrementInDoubt", RequestError::IncrementInDoubt),
        ("TimeUnverified", RequestError::TimeUnverified),
        ("Restoring", RequestError::Restoring { backup: "20260101T120000.000Z-4711".to_owned() }),
        ("BadReply", RequestError::BadReply { cause: "invalid type".to_owned() }),
        ("NotOrdered", RequestError::NotOrdered { name: "default".to_owned() }),
    ]
}
