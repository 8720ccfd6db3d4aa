//! A request that waited longer than its client: the client may have sent it again by now.

use cartwheel::coordination::Effect;
use cartwheel::message::client::RequestError;
use cartwheel::time::WallTime;
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator, owners, put, request, ring};

#[test]
fn a_request_past_its_deadline_is_refused_and_leaves_no_trace() {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator(owners(&ring)[0], &ring);
    let late = request(put());
    let (now, mut effects) = (late.deadline, Vec::new());
    coordinator.start(late, now, WallTime(0), &mut effects);
    std::assert_matches!(effects[..], [Effect::Reply((), Err(RequestError::TimedOut { .. }))], "{effects:?}");
    assert_eq!(coordinator.operations(), 0);
}
