//! Redis commands wait for their cluster version. `scripts/test-next-version` sends a command of an invented version.

use std::sync::Arc;

use cartwheel::coordination::{Effect, KeyRequest};
use cartwheel::layout::Layout;
use cartwheel::message::client::{Operation, Put, RequestError};
use cartwheel::node::NodeId;
use cartwheel::redis::{Call, KeyCommand};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator, put, request, ring};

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
    coordinator(NodeId(1), &ring).start(request, Moment::from_micros(0), WallTime(1_800_000_000_000), &mut effects);
    match effects.pop() {
        Some(Effect::Reply((), Err(error))) => Some(error),
        _ => None,
    }
}

#[test]
fn a_redis_command_is_refused_until_its_version_is_active() {
    let inactive = RequestError::VersionInactive { feature: "incr".to_owned(), required: 2, active: 1 };
    assert_eq!(refusal_of_incr(1), Some(inactive));
    assert!(!matches!(refusal_of_incr(2), Some(RequestError::VersionInactive { .. })));
}
