use bytes::Bytes;

use super::super::{Context, Origin, Stamp, Value};
use super::*;
use crate::version::Extras;

const A: Origin = Origin(1);
const B: Origin = Origin(2);
const C: Origin = Origin(3);

fn dot(origin: Origin, counter: u64) -> Dot {
    Dot { origin, counter }
}

fn version(origin: Origin, counter: u64) -> Version {
    Version {
        aliases: Vec::new(),
        extras: Extras::default(),
        repeated: false,
        dot: Dot { origin, counter },
        request: RequestId::new(u128::from(origin.0) << 64 | u128::from(counter)),
        stamp: Stamp(counter),
        value: Value::Live { bytes: Bytes::from(format!("{origin}-{counter}")), attributes: None },
    }
}

fn written(versions: &[(Origin, u64)]) -> Record {
    let mut record = Record::new();
    for &(origin, counter) in versions {
        record.write(version(origin, counter), ConflictRule::Siblings);
    }
    record
}

#[test]
fn two_blind_writes_are_siblings() {
    assert_eq!(written(&[(A, 5), (A, 9)]).siblings(), 2);
}

#[test]
fn a_context_that_covers_one_sibling_leaves_the_other() {
    let mut record = written(&[(A, 5), (A, 9)]);
    let mut seen = History::new();
    seen.insert(Dot { origin: A, counter: 9 });
    record.cover(&seen);
    let left: Vec<Dot> = record.dots().collect();
    assert_eq!(left, [Dot { origin: A, counter: 5 }]);
}

#[test]
fn a_replaced_version_does_not_come_back_from_an_old_replica() {
    let old = written(&[(A, 5)]);
    let mut new = old.clone();
    new.cover(&old.context().history);
    new.write(version(B, 1), ConflictRule::Siblings);
    let mut merged = old.clone();
    merged.merge(&new, ConflictRule::Siblings);
    assert_eq!(merged.digest(), new.digest());
    new.merge(&old, ConflictRule::Siblings);
    assert_eq!(merged.digest(), new.digest());
}

/// The version of a retry through another coordinator, with the request id of the first attempt.
fn retry_of(first: &Version, origin: Origin, counter: u64) -> Version {
    Version { request: first.request, extras: Extras::default(), repeated: true, ..version(origin, counter) }
}

fn only(version: Version) -> Record {
    let mut record = Record::new();
    record.write(version, ConflictRule::Siblings);
    record
}

fn merged(records: [&Record; 2]) -> Record {
    let [one, other] = records;
    let mut merged = one.clone();
    merged.merge(other, ConflictRule::Siblings);
    merged
}

/// A delete with the context of a read of `seen`, at the store that holds `record`.
fn deleted(mut record: Record, seen: &Record) -> Record {
    let delete = RequestId::new(99);
    record.replace(&seen.context(), delete, ConflictRule::Siblings);
    record.see(version(C, 1).dot);
    record
}

#[test]
fn a_put_and_its_retry_are_deduplicated_into_one_version_with_the_greater_dot() {
    let first = version(A, 5);
    let (one, other) = (only(first.clone()), only(retry_of(&first, B, 1)));
    for merged in [merged([&one, &other]), merged([&other, &one])] {
        assert_eq!(merged.siblings(), 1);
        let [version] = merged.versions() else {
            panic!("{merged:?}");
        };
        assert_eq!((version.dot, version.repeated), (dot(B, 1), true));
        assert_eq!(version.aliases, [dot(A, 5)]);
    }
}

#[test]
fn a_context_of_either_attempt_supersedes_a_deduplicated_version() {
    let first = version(A, 5);
    let (one, other) = (only(first.clone()), only(retry_of(&first, B, 1)));
    let both = merged([&one, &other]);
    for seen in [&one, &other] {
        assert_eq!(deleted(both.clone(), seen).siblings(), 0);
    }
}

/// The first attempt stays on a store that is cut off; its retry is acknowledged, read and deleted
/// elsewhere. Then the store reconnects.
#[test]
fn a_first_attempt_that_arrives_after_the_delete_of_its_retry_stays_deleted() {
    let first = version(A, 5);
    let (cut_off, retried) = (only(first.clone()), only(retry_of(&first, B, 7)));
    let deleted = deleted(retried.clone(), &retried);
    assert_eq!(merged([&cut_off, &deleted]).siblings(), 0);
    assert_eq!(merged([&deleted, &cut_off]).siblings(), 0);
}

/// The delete runs where neither attempt is known: only its context has the id of the write.
#[test]
fn a_delete_without_a_local_version_takes_the_dedup_id_from_its_context() {
    let first = version(A, 5);
    let (cut_off, retried) = (only(first.clone()), only(retry_of(&first, B, 7)));
    let deleted = deleted(Record::new(), &retried);
    assert_eq!(merged([&deleted, &cut_off]).siblings(), 0);
}

/// A client reads the first attempt, which is not marked as repeated, and deletes it; the retry is on
/// another store.
#[test]
fn a_retry_that_arrives_after_the_delete_of_the_first_attempt_stays_deleted() {
    let first = version(A, 5);
    let (first_only, retried) = (only(first.clone()), only(retry_of(&first, B, 7)));
    let deleted = deleted(first_only.clone(), &first_only);
    assert_eq!(merged([&retried, &deleted]).siblings(), 0);
}

/// A merge drops the first attempt; the ghost reaches a store with the retry.
#[test]
fn a_version_dropped_by_a_merge_leaves_a_dedup_id() {
    let first = version(A, 5);
    let (first_only, retried) = (only(first.clone()), only(retry_of(&first, B, 7)));
    let mut seen = Record::new();
    seen.cover(first_only.history());
    let dropped = merged([&first_only, &seen]);
    assert_eq!(merged([&retried, &dropped]).siblings(), 0);
}

#[test]
fn a_write_is_not_suppressed_by_its_own_dedup_id_in_its_context() {
    let (mut record, value) = (Record::new(), version(A, 5));
    let mut context = Context::default();
    context.dedup_ids.insert(value.request);
    record.replace(&context, value.request, ConflictRule::Siblings);
    record.write(value, ConflictRule::Siblings);
    assert_eq!(merged([&record, &record]).siblings(), 1);
}

#[test]
fn a_last_writer_wins_merge_keeps_one_value_and_counts_the_loser() {
    let mut record = written(&[(A, 5)]);
    let lost = record.merge(&written(&[(B, 7)]), ConflictRule::Lww);
    assert_eq!(lost.values, 1);
    assert_eq!(record.dots().collect::<Vec<_>>(), [Dot { origin: B, counter: 7 }]);
}

/// Two attempts of one last-writer-wins request with another write between their stamps: one value must
/// stay, whatever the order of merges.
#[test]
fn lww_merges_of_a_retry_and_a_concurrent_write_converge_in_any_order() {
    let mut first = version(B, 1);
    first.stamp = Stamp(10);
    let mut between = version(Origin(3), 1);
    between.stamp = Stamp(11);
    let mut retry = version(A, 5);
    (retry.stamp, retry.request) = (Stamp(12), first.request);
    let [first, between, retry] = [first, between, retry].map(|version| {
        let mut record = Record::new();
        record.write(version, ConflictRule::Lww);
        record
    });
    let merged = |one: &Record, other: &Record| {
        let mut merged = one.clone();
        merged.merge(other, ConflictRule::Lww);
        merged
    };
    let one = merged(&merged(&first, &retry), &between);
    let other = merged(&merged(&between, &retry), &first);
    assert_eq!(merged(&one, &other).dots().collect::<Vec<_>>(), retry.dots().collect::<Vec<_>>());
}

#[test]
fn a_retry_of_the_lww_winner_is_not_counted_as_a_lost_value() {
    let mut twin = version(B, 7);
    twin.request = version(A, 5).request;
    let mut record = Record::new();
    record.write(twin, ConflictRule::Lww);
    let losses = record.merge(&written(&[(A, 5)]), ConflictRule::Lww);
    assert_eq!(losses.values, 0);
    assert_eq!(record.siblings(), 1);
}
