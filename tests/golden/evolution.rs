//! What a peer of another version sends: more fields, fewer fields, unknown errors.

use bytes::Bytes;
use cartwheel::message::client::{ErrorKind, RequestError};
use cartwheel::message::hello::VersionRange;
use cartwheel::message::{Kind, decode};
use rmpv::Value;

use crate::examples::{self, Example, Part};

fn encoded(value: &Value) -> Bytes {
    let mut body = Vec::new();
    rmpv::encode::write_value(&mut body, value).expect("memory takes it");
    body.into()
}

fn value_of(example: &Example) -> Value {
    rmpv::decode::read_value(&mut &example.bytes[..]).expect("MessagePack")
}

#[test]
fn an_unknown_field_is_ignored_in_every_message_of_clients() {
    let mut checked = 0;
    for example in examples::all() {
        // The outcomes of a batch, and lists of admin replies, are plain arrays.
        let is_outcomes = (20..=22).contains(&example.kind.0) && example.part == Part::Reply;
        let mut value = value_of(&example);
        let unknown = Value::Array(vec!["of a newer version".into()]);
        match (&mut value, example.kind.0) {
            (Value::Map(fields), 1 | 31..64) => fields.push(("unheard_of".into(), unknown)),
            (Value::Array(fields), 16..31) if !is_outcomes => fields.push(unknown),
            _ => continue,
        }
        assert_eq!((example.is_the_same)(&encoded(&value)), Ok(true), "{}", example.label);
        checked += 1;
    }
    assert!(checked > 60, "{checked}");
}

#[test]
fn an_optional_field_at_the_end_may_be_left_out() {
    let is_get = |example: &Example| example.kind == Kind(16) && example.part == Part::Reply;
    let example = examples::all().into_iter().find(is_get).unwrap();
    let mut fields = value_of(&example).as_array().unwrap().clone();
    assert_eq!(fields.pop(), Some(false.into()));
    assert_eq!((example.is_the_same)(&encoded(&fields.into())), Ok(true));
}

#[test]
fn an_unknown_error_keeps_its_kind_and_its_message() {
    let detail = Value::Map(vec![("QuotaSpent".into(), vec![Value::from(7)].into())]);
    let body = encoded(&vec!["Retry".into(), "the quota is spent".into(), detail].into());
    let error: RequestError = decode(Kind(0), &body).unwrap();
    assert_eq!((error.kind(), error.to_string()), (ErrorKind::Retry, "the quota is spent".to_owned()));
}

#[test]
fn the_newest_common_version_is_chosen() {
    let range = |min, max| VersionRange { min, max };
    assert_eq!(range(1, 3).negotiate(range(2, 5)), Some(3));
    assert_eq!(range(1, 1).negotiate(range(2, 5)), None);
}
