//! What a peer of another version sends: more fields, fewer fields, unknown errors.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::{ErrorKind, RequestError};
use cartwheel::message::hello::VersionRange;
use cartwheel::message::{Encoding, Path};
use cartwheel::message::{Kind, decode_value};
use cartwheel::ring::layout::{Layout, LayoutState};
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

/// The example with a further field, if it is a struct that can grow.
fn with_field(example: &Example, field: Value) -> Option<Bytes> {
    let entry = example.kind.entry()?;
    let mut value = value_of(example);
    match &mut value {
        // A `Result` is a map too.
        Value::Map(fields)
            if entry.encoding == Encoding::Map
                && !(example.part == Part::Reply && entry.reply.starts_with("Result")) =>
        {
            fields.push(("unheard_of".into(), field))
        }
        Value::Array(fields)
            if entry.encoding == Encoding::Array && !(example.part == Part::Reply && entry.path == Path::Batch) =>
        {
            // The example may have left out its last field, for which nil stands.
            fields.extend([Value::Nil, field])
        }
        _ => return None,
    }
    Some(encoded(&value))
}

#[test]
fn an_unknown_field_is_refused_in_every_request_and_skipped_in_every_reply_to_a_client() {
    let (mut refused, mut skipped) = (0, 0);
    for example in examples::all() {
        let Some(body) = with_field(&example, "of a newer version".into()) else {
            assert!(example.part != Part::Request, "{} can't grow", example.kind);
            continue;
        };
        let decoded = (example.is_the_same)(&body);
        if example.part == Part::Request && example.kind != Kind(1) {
            assert!(decoded.is_err_and(|error| error.cause.contains("unknown field")), "{}", example.kind);
            refused += 1;
        } else if example.kind < Kind(64) {
            assert_eq!(decoded, Ok(true), "{}", example.kind);
            skipped += 1;
        }
    }
    assert!(refused > 60 && skipped > 30, "{refused} refused, {skipped} skipped");
}

#[test]
fn an_unknown_field_of_an_array_is_skipped_if_it_is_nil() {
    for example in examples::all().into_iter().filter(|example| !example.kind.has_named_fields()) {
        if let Some(body) = with_field(&example, Value::Nil) {
            assert_eq!((example.is_the_same)(&body), Ok(true), "{}", example.kind);
        }
    }
}

#[test]
fn a_stored_layout_with_an_unknown_bucket_setting_or_another_marker_is_refused() {
    let mut state = Layout::first(Vec::new(), 1).state().clone();
    state.epoch.metadata.buckets.push(Bucket::default_bucket(3));
    let stored = state.to_bytes();
    assert_eq!(LayoutState::parse(&stored), Ok(state));
    let at = stored.windows(16).position(|name| name == b"stamp_on_arrival").unwrap();
    for (at, cause) in [(at, "epoch.metadata.buckets.0.rtamp_on_arrival"), (1, "version marker")] {
        let mut changed = stored.to_vec();
        changed[at] ^= 1;
        let error = LayoutState::parse(&changed.into()).unwrap_err();
        assert!(error.cause.contains(cause), "{error}");
    }
}

#[test]
fn an_optional_field_at_the_end_may_be_left_out() {
    let is_get = |example: &Example| example.kind == Kind(16) && example.part == Part::Reply;
    let example = examples::all().into_iter().find(is_get).unwrap();
    let mut fields = value_of(&example).as_array().unwrap().clone();
    assert_eq!([fields.pop(), fields.pop()], [Some(Value::Nil), Some(false.into())]);
    assert_eq!((example.is_the_same)(&encoded(&fields.into())), Ok(true));
}

#[test]
fn an_unknown_error_keeps_its_kind_and_its_message() {
    let detail = Value::Map(vec![("QuotaSpent".into(), vec![Value::from(7)].into())]);
    let body = encoded(&vec!["Retry".into(), "the quota is spent".into(), detail].into());
    let error: RequestError = decode_value(&body).unwrap();
    assert_eq!((error.kind(), error.to_string()), (ErrorKind::Retry, "the quota is spent".to_owned()));
}

#[test]
fn the_newest_common_version_is_chosen() {
    let range = |min, max| VersionRange { min, max };
    assert_eq!(range(1, 3).negotiate(range(2, 5)), Some(3));
    assert_eq!(range(1, 1).negotiate(range(2, 5)), None);
}

#[test]
fn a_huge_list_of_elements_is_refused_while_it_is_decoded() {
    let body = encoded(&Value::Map(vec![("Add".into(), vec![Value::from(""); 100_000].into())]));
    let error = decode_value::<cartwheel::message::client::Operation>(&body).unwrap_err();
    assert!(error.cause.contains("split the request"), "{error}");
}
