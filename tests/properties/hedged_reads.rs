//! Reads that ask the remaining owner when the first one does not reply.

use std::time::Duration;

use cartwheel::config::ReadFanout;
use cartwheel::coordination::Effect;
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator_with, get, owners, request, ring};

/// The number of other owners that a read has asked when its first check comes after this time.
fn asked_after(wait: Duration) -> usize {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator_with(ReadFanout::Quorum, owners(&ring)[0], &ring);
    let (now, mut effects) = (Moment::from_micros(1), Vec::new());
    coordinator.start(request(get()), now, WallTime(1), &mut effects);
    let Some(Effect::Execute(local)) = effects.pop() else {
        panic!("the local replica is read first");
    };
    let absent = ReplicaReply::Got(RecordReply::Absent);
    coordinator.on_local(local.operation, absent, now, &mut effects);
    coordinator.sweep(now.after(wait), &mut effects);
    effects.iter().filter(|get| matches!(get, Effect::Get(..))).count()
}

#[test]
fn a_read_is_hedged_once_its_first_owner_is_slow() {
    assert_eq!(asked_after(Duration::ZERO), 1);
    assert_eq!(asked_after(Duration::from_millis(20)), 2);
}

#[test]
fn a_read_is_hedged_even_if_its_first_owner_is_silent_at_the_first_check() {
    assert_eq!(asked_after(Duration::from_secs(2)), 2);
}
