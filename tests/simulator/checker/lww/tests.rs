use std::collections::BTreeSet;
use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::version::{ConflictRule, Origin, RequestId};

use super::super::check;
use super::*;
use crate::history::{Asked, Ended, History, Outcome};

fn key() -> BucketKey {
    BucketKey::new("latest", "cart")
}

fn history() -> History {
    let mut history = History::default();
    let mut policy = Bucket::default_bucket(3);
    policy.name = "latest".to_owned();
    policy.conflict = ConflictRule::Lww;
    history.opens(&Arc::new(policy));
    history
}

fn asked(at: u64) -> Asked {
    Asked { number: at, at: Duration::from_secs(at), patience: Duration::from_secs(1) }
}

fn ended<T>(at: u64, with: T) -> Ended<T> {
    let at = Duration::from_secs(at) + Duration::from_millis(500);
    Ended { at, with }
}

/// A write of that second; one of origin 0 is of unknown outcome.
fn write(history: &mut History, at: u64, value: Option<&str>, stamp: u64, origin: u64) {
    let acknowledged = origin > 0;
    let outcome = if acknowledged { Outcome::Acknowledged } else { Outcome::Unknown };
    let dot = Dot { origin: Origin(origin), counter: at };
    history.writes.push(Write {
        client: "alice".to_owned(),
        request: RequestId::new(history.writes.len() as u128),
        key: key(),
        value: value.map(str::to_owned),
        text: None,
        covers: BTreeSet::new(),
        handed: Stamp::ZERO,
        context_in: None,
        context_out: None,
        asked: asked(at),
        ended: Some(ended(at, outcome)),
        dot: acknowledged.then_some(dot),
        stamp: acknowledged.then_some(Stamp(stamp)),
        synced: true,
        once: true,
        strict: true,
    });
}

fn read(history: &mut History, at: u64, values: &[&str], stamp: u64) {
    let values = values.iter().map(|value| (*value).to_owned()).collect();
    history.reads.push(Read {
        client: "bob".to_owned(),
        key: key(),
        seen: BTreeSet::new(),
        handed: Stamp::ZERO,
        context_in: None,
        context_out: None,
        asked: asked(at),
        ended: Some(ended(at, Some(values))),
        stamp: Stamp(stamp),
        strict: true,
    });
}

#[test]
fn the_greater_stamp_wins_however_late_the_lower_one_comes() {
    let mut history = history();
    write(&mut history, 1, Some("ahead"), 90, 1);
    write(&mut history, 2, Some("behind"), 20, 2);
    read(&mut history, 3, &["ahead"], 90);
    assert_eq!(check(&history), []);
    read(&mut history, 4, &["behind"], 20);
    let violations = check(&history);
    std::assert_matches!(&violations[0], Violation::StaleRead { value, own: false, .. } if value == "behind");
    std::assert_matches!(&violations[1], Violation::Lost { value, .. } if value == "ahead");
}

#[test]
fn of_equal_stamps_the_greater_dot_wins() {
    for (shown, clean) in [("one", false), ("other", true)] {
        let mut history = history();
        write(&mut history, 1, Some("one"), 50, 1);
        write(&mut history, 2, Some("other"), 50, 2);
        read(&mut history, 3, &[shown], 50);
        assert_eq!(check(&history).is_empty(), clean, "{shown}");
    }
}

#[test]
fn an_lww_delete_is_ordered_by_its_stamp_like_a_value() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, None, 60, 2);
    read(&mut history, 3, &[], 60);
    assert_eq!(check(&history), []);
    read(&mut history, 4, &["milk"], 50);
    std::assert_matches!(check(&history)[0], Violation::StaleRead { .. });
}

#[test]
fn an_lww_read_with_two_values_or_a_wrong_stamp_is_a_violation() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 1, Some("eggs"), 51, 2);
    read(&mut history, 2, &["eggs", "milk"], 51);
    read(&mut history, 3, &["milk"], 51);
    read(&mut history, 4, &["bread"], 51);
    read(&mut history, 5, &["eggs"], 51);
    let violations = check(&history);
    std::assert_matches!(violations[0], Violation::TwoValues { .. });
    std::assert_matches!(violations[1], Violation::WrongStamp { .. });
    std::assert_matches!(violations[2], Violation::Invented { .. });
    assert_eq!(violations.len(), 3, "{violations:?}");
}

#[test]
fn reads_must_be_monotonic_even_for_an_unacknowledged_write() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, Some("unknown"), 60, 0);
    read(&mut history, 3, &["unknown"], 60);
    read(&mut history, 4, &["milk"], 50);
    std::assert_matches!(check(&history)[0], Violation::StaleRead { .. });
}

#[test]
fn a_write_must_have_a_later_stamp_than_its_context() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, Some("eggs"), 50, 2);
    history.writes[1].handed = Stamp(50);
    read(&mut history, 3, &["eggs"], 50);
    std::assert_matches!(check(&history)[..], [Violation::StampBehind { .. }]);
}

/// Else it would take what its writer has not seen.
#[test]
fn a_delete_has_the_greatest_stamp_that_its_context_covers() {
    for (stamp, clean) in [(40, false), (50, true), (60, false)] {
        let mut history = history();
        write(&mut history, 1, Some("milk"), 50, 1);
        write(&mut history, 2, None, stamp, 2);
        history.writes[1].handed = Stamp(50);
        history.writes[1].context_in = ContextDigest::of(b"milk");
        let wrong = check(&history);
        assert_eq!(wrong.is_empty(), clean, "{stamp}: {wrong:?}");
    }
}

#[test]
fn of_equal_stamps_a_delete_wins_whatever_the_dots() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 2);
    write(&mut history, 2, None, 50, 1);
    read(&mut history, 3, &[], 50);
    assert_eq!(check(&history), []);
    read(&mut history, 4, &["milk"], 50);
    std::assert_matches!(check(&history)[0], Violation::StaleRead { own: false, .. });
}

#[test]
fn an_r1_read_must_not_return_a_value_older_than_the_delete_in_its_context() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, None, 50, 2);
    history.writes[1].context_out = ContextDigest::of(b"deleted");
    read(&mut history, 3, &["milk"], 50);
    history.reads[0].strict = false;
    assert_eq!(check(&history), []);
    history.reads[0].context_in = history.writes[1].context_out;
    history.reads[0].handed = Stamp(50);
    let violations = check(&history);
    std::assert_matches!(violations[..], [Violation::StaleRead { own: true, .. }]);
}

/// It promises as much as any other: only the stamp is not in its answer.
#[test]
fn a_write_acknowledged_by_a_deduplicated_retry_must_not_be_lost() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    let dot = history.writes[0].dot.unwrap();
    history.version(dot, &key(), Stamp(50), Some("milk".to_owned()));
    history.writes[0].stamp = None;
    read(&mut history, 3, &[], 0);
    std::assert_matches!(check(&history)[..], [Violation::StaleRead { .. }, Violation::Lost { .. }]);
}

#[test]
fn a_tombstone_may_be_purged_but_a_later_value_must_not_be_lost() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, None, 50, 2);
    read(&mut history, 3, &[], 0);
    assert_eq!(check(&history), []);
    write(&mut history, 4, Some("eggs"), 60, 3);
    read(&mut history, 5, &[], 0);
    std::assert_matches!(check(&history)[..], [Violation::StaleRead { .. }, Violation::Lost { .. }]);
}

#[test]
fn a_later_delete_may_reuse_the_stamp_of_a_purged_tombstone() {
    let mut history = history();
    write(&mut history, 1, Some("milk"), 50, 1);
    write(&mut history, 2, None, 50, 2);
    read(&mut history, 3, &[], 50);
    read(&mut history, 4, &[], 0);
    write(&mut history, 5, None, 50, 3);
    assert_eq!(check(&history), []);
}
