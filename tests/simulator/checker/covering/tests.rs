use std::collections::BTreeSet;
use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::version::{RequestId, Stamp};

use super::super::{Violation, check};
use super::*;
use crate::history::{Asked, BucketKey, Ended, History, Outcome};

fn asked(secs: u64) -> Asked {
    Asked { number: secs, at: Duration::from_secs(secs), patience: Duration::from_secs(1) }
}

fn ended<T>(secs: u64, with: T) -> Option<Ended<T>> {
    let at = Duration::from_secs(secs) + Duration::from_millis(500);
    Some(Ended { at, with })
}

fn context(name: &str) -> Option<ContextDigest> {
    ContextDigest::of(name.as_bytes())
}

/// A write of that second; its answer brings the context `after` and its second.
fn write(request: u128, secs: u64, value: Option<&str>, outcome: Outcome) -> Write {
    let acknowledged = outcome == Outcome::Acknowledged;
    Write {
        client: "alice".to_owned(),
        request: RequestId::new(request),
        key: BucketKey::of_default("cart"),
        value: value.map(str::to_owned),
        text: None,
        covers: BTreeSet::new(),
        handed: Stamp::ZERO,
        context_in: None,
        context_out: context(&format!("after {secs}")).filter(|_| acknowledged),
        asked: asked(secs),
        ended: ended(secs, outcome),
        dot: None,
        stamp: None,
        synced: true,
        once: true,
        strict: true,
    }
}

fn read(secs: u64, values: &[&str]) -> Read {
    Read {
        client: "bob".to_owned(),
        key: BucketKey::of_default("cart"),
        seen: BTreeSet::new(),
        handed: Stamp::ZERO,
        context_in: None,
        context_out: context(&format!("after {secs}")),
        asked: asked(secs),
        ended: ended(secs, Some(values.iter().map(|v| (*v).to_owned()).collect())),
        stamp: Stamp::ZERO,
        strict: true,
    }
}

/// Lets a write replace milk with the context that was answered in that second.
fn over_milk(mut write: Write, secs: u64) -> Write {
    write.covers.insert("milk".to_owned());
    write.context_in = context(&format!("after {secs}"));
    write
}

/// In the first second an attempt at milk times out, in the third the next one is acknowledged.
fn retried(r: u8) -> History {
    let mut history = History::default();
    let mut policy = Bucket::default_bucket(3);
    (policy.r, policy.w) = (r.into(), (4 - r).into());
    history.opens(&Arc::new(policy));
    history.writes =
        vec![write(1, 1, Some("milk"), Outcome::Unknown), write(1, 3, Some("milk"), Outcome::Acknowledged)];
    history
}

fn names(violations: &[Violation]) -> Vec<String> {
    let told = violations.iter().map(|violation| format!("{violation:?}"));
    told.map(|told| told.split(' ').next().unwrap_or_default().to_owned()).collect()
}

#[test]
fn a_retried_value_that_was_deleted_after_its_acknowledgement_stays_deleted() {
    let mut history = retried(2);
    let delete = write(2, 5, None, Outcome::Acknowledged);
    history.writes.push(over_milk(delete, 3));
    history.reads.push(read(7, &["milk"]));
    let last = BTreeSet::from(["milk".to_owned()]);
    history.last.insert(BucketKey::of_default("cart"), last);
    assert_eq!(names(&check(&history)), ["Reappeared", "Resurrected"]);
}

#[test]
fn a_retried_value_must_not_be_a_sibling_of_its_replacement() {
    let mut history = retried(2);
    let eggs = write(2, 5, Some("eggs"), Outcome::Acknowledged);
    history.writes.push(over_milk(eggs, 3));
    history.reads.push(read(7, &["eggs", "milk"]));
    assert_eq!(names(&check(&history)), ["FalseSibling", "Reappeared"]);
}

#[test]
fn a_retry_in_flight_during_a_delete_may_resurrect_its_value() {
    let mut history = retried(2);
    history.reads.push(read(1, &["milk"]));
    let delete = write(2, 2, None, Outcome::Acknowledged);
    history.writes.push(over_milk(delete, 1));
    history.reads.push(read(7, &["milk"]));
    let last = BTreeSet::from(["milk".to_owned()]);
    history.last.insert(BucketKey::of_default("cart"), last);
    assert_eq!(check(&history), []);
}

/// One owner has the first attempt, and a read of that owner alone names no other.
#[test]
fn without_quorum_overlap_a_context_read_before_the_ack_covers_only_one_attempt() {
    for (r, seen_at, clean) in [(1, 1, true), (1, 4, false), (2, 1, false)] {
        let mut history = retried(r);
        history.reads.push(read(seen_at, &["milk"]));
        let delete = write(2, 5, None, Outcome::Acknowledged);
        history.writes.push(over_milk(delete, seen_at));
        history.reads.push(read(7, &["milk"]));
        let found = check(&history);
        assert_eq!(found.is_empty(), clean, "r={r}, seen at {seen_at}: {found:?}");
    }
}

#[test]
fn an_r1_read_must_not_return_a_value_that_its_context_has_seen_deleted() {
    for (handed, clean) in [(3, true), (5, false)] {
        let mut history = retried(2);
        let delete = write(2, 5, None, Outcome::Acknowledged);
        history.writes.push(over_milk(delete, 3));
        let mut stale = read(7, &["milk"]);
        stale.strict = false;
        stale.context_in = context(&format!("after {handed}"));
        history.reads.push(stale);
        let found = check(&history);
        assert_eq!(found.is_empty(), clean, "context of second {handed}");
        let own = |violation: &Violation| matches!(violation, Violation::Reappeared { own, .. } if *own);
        assert!(found.iter().all(own), "{found:?}");
    }
}

/// Nobody knows who has deleted it, but a read that knew it has missed it.
#[test]
fn a_value_seen_as_deleted_must_not_reappear_to_a_read_with_that_context() {
    let mut history = retried(2);
    let delete = write(2, 5, None, Outcome::Unknown);
    history.writes.push(over_milk(delete, 3));
    let mut missed = read(6, &[]);
    missed.seen.insert("milk".to_owned());
    missed.strict = false;
    let mut back = read(7, &["milk"]);
    back.strict = false;
    back.context_in = missed.context_out;
    history.reads = vec![missed, back];
    assert_eq!(names(&check(&history)), ["Reappeared"]);
}
