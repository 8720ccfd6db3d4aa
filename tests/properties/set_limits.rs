//! The limits of a set, for retried adds and at an owner that has missed writes.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::limits::RECORD_LEN_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::replica::{Action, ClientWrite, ReplicaReply, Terms, Update};
use cartwheel::time::WallTime;
use cartwheel::version::crdt::set;
use cartwheel::version::{Context, Record, RequestId};

use crate::lone_replica::{World, key};

/// An add to a set of at most two elements, after a read that has found this record.
fn add(request: u128, elements: &[&Bytes], found: Record) -> ClientWrite {
    let elements = Vec::from_iter(elements.iter().copied().cloned());
    let terms = Terms { update: Some(Update::Add), elements, value_type: ValueType::Set, found, ..Terms::default() };
    ClientWrite {
        issued: None,
        request: RequestId::new(request),
        repeated: false,
        context: Context::default(),
        value: Some((Bytes::new(), None)),
        siblings_max: 2,
        now: WallTime(1),
        terms: Some(Box::new(terms)),
        time: WallTime::UNKNOWN,
    }
}

fn remove(request: u128, element: &Bytes, read: &Record) -> ClientWrite {
    ClientWrite {
        context: set::observed(std::slice::from_ref(element), read),
        value: None,
        terms: Some(Box::new(Terms { value_type: ValueType::Set, ..Terms::default() })),
        ..add(request, &[], Record::new())
    }
}

fn apply(owner: &mut World, write: ClientWrite) -> Result<Record, RequestError> {
    match &owner.execute(&key(b"cart"), Action::Write(Box::new(write)))[..] {
        [ReplicaReply::Prepared(written), ..] => Ok(Record::decode(&written.record).expect("a valid record")),
        [ReplicaReply::Refused(error)] => Err(RequestError::clone(error)),
        replies => panic!("{replies:?}"),
    }
}

#[test]
fn the_retry_of_an_applied_add_needs_no_room() {
    let [eggs, milk, tea] = &["eggs", "milk", "tea"].map(Bytes::from);
    let mut owner = World::new();
    let first = add(1, &[eggs, milk], Record::new());
    let record = apply(&mut owner, first.clone()).unwrap();
    apply(&mut owner, remove(2, eggs, &record)).unwrap();
    let record = apply(&mut owner, add(3, &[tea], Record::new())).unwrap();

    // Another owner, which has no memory of the finished request.
    let mut other = World::seeded(1 << 40);
    other.execute(&key(b"cart"), Action::Merge(record.encode()));
    let record = apply(&mut other, ClientWrite { repeated: true, ..first }).unwrap();
    assert_eq!(Vec::from_iter(set::elements(&record, WallTime::UNKNOWN).into_keys()), [milk, tea]);
    let refused = apply(&mut other, add(4, &[eggs], Record::new()));
    std::assert_matches!(refused, Err(RequestError::SetFull { elements: 3, elements_max: 2, .. }));
}

#[test]
fn an_add_must_fit_into_the_record_of_a_stale_owner() {
    let (large, tea) = (&Bytes::from(vec![0; RECORD_LEN_MAX]), &Bytes::from("tea"));
    let (mut stale, mut current) = (World::seeded(1), World::seeded(1 << 40));
    let record = apply(&mut stale, add(1, &[large], Record::new())).unwrap();
    current.execute(&key(b"cart"), Action::Merge(record.encode()));
    let emptied = apply(&mut current, remove(2, large, &record)).unwrap();

    let refusal = apply(&mut stale, add(3, &[tea], emptied.clone())).err();
    std::assert_matches!(refusal, Some(RequestError::SetFull { .. }), "no SetFull");
    stale.execute(&key(b"cart"), Action::Merge(emptied.encode()));
    apply(&mut stale, add(3, &[tea], emptied)).unwrap();
}
