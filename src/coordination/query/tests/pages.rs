//! The items of a page, its end, and its cursor.

use std::time::Duration;

use bytes::Bytes;

use super::owners::*;
use crate::consensus::messages::transaction::{AttemptId, IntentOwner, OnConflict, Prepare, Step};
use crate::coordination::listing::CursorError;
use crate::coordination::query::{PrefixScan, QueryPage};
use crate::coordination::transaction::tests::registers::ORIGIN;
use crate::key::BucketId;
use crate::limits::QUERY_PAGE_BYTES;
use crate::message::client::{ItemAction, Queried, Query, RequestError, Scan, Scanned};
use crate::node::NodeId;
use crate::version::{ConflictRule, Dot};

/// Each item as `key=value`.
pub(super) fn items(page: &Queried) -> Vec<String> {
    let mut items = Vec::new();
    for item in &page.items {
        items.push(format!("{}={}", item.key.escape_ascii(), item.got.values[0].value.escape_ascii()));
    }
    items
}

/// The keys of all pages of a query. Each page but the last must be full.
fn keys_of_all_pages(owners: &mut Owners, mut query: Query) -> Vec<Bytes> {
    let mut keys = Vec::new();
    loop {
        let page = owners.page(query.clone());
        keys.extend(page.items.iter().map(|item| item.key.clone()));
        if page.next.is_empty() {
            assert!(page.items.len() <= query.limit as usize, "{query:?}");
            return keys;
        }
        assert_eq!(page.items.len(), query.limit as usize, "{query:?}");
        query.cursor = page.next;
    }
}

/// The partition key `p` between its neighbours, with two tombstones, and with keys that an owner has missed.
fn mixed_owners(rule: ConflictRule) -> Owners {
    let mut owners = Owners::new(rule);
    for key in ["o/z", "p/", "p/a", "p/b0", "p/b2", "p/c", "p/d", "p0/a"] {
        owners.put(key, "value", ALL);
    }
    owners.put("p/b1", "value", &[1, 3]);
    owners.put("p/b3", "value", &[2, 3]);
    owners.delete("p/b0", &[2, 3]);
    owners.delete("p/d", ALL);
    owners
}

#[test]
fn a_page_takes_one_round_and_no_get_if_the_owners_agree() {
    for rule in RULES {
        let mut owners = Owners::new(rule);
        owners.put("p/b", "2", ALL);
        owners.put("p/a", "1", ALL);
        let page = owners.page(query(2));
        assert_eq!(items(&page), ["p/a=1", "p/b=2"]);
        assert!(page.next.is_empty());
        assert_eq!((owners.rounds, owners.gets.len()), (1, 0));
    }
}

#[test]
fn a_stale_owner_hides_no_write_and_undoes_no_delete() {
    for rule in RULES {
        for current in [[1, 3], [2, 3]] {
            let mut owners = Owners::new(rule);
            for key in ["p/changed", "p/deleted", "p/kept"] {
                owners.put(key, "old", ALL);
            }
            owners.put("p/added", "new", &current);
            owners.put("p/changed", "new", &current);
            owners.delete("p/deleted", &current);
            assert_eq!(items(&owners.page(query(10))), ["p/added=new", "p/changed=new", "p/kept=old"]);
            assert_eq!(owners.gets, ["p/added", "p/changed", "p/deleted"]);
        }
    }
}

#[test]
fn a_tombstone_that_an_owner_lacks_needs_a_get_unless_the_owner_has_purged_it() {
    for rule in RULES {
        for is_purged in [false, true] {
            let mut owners = Owners::new(rule);
            owners.put("p/a", "value", &[1, 3]);
            owners.delete("p/a", &[1, 3]);
            if is_purged {
                owners.clock.cover(Dot { origin: ORIGIN, counter: 1_000 });
            }
            assert!(owners.page(query(10)).items.is_empty());
            assert_eq!(owners.gets.is_empty(), is_purged, "{rule:?}");
        }
    }
}

#[test]
fn a_register_with_an_intent_needs_a_get_even_without_a_value() {
    let mut owners = Owners::new(ConflictRule::Linearizable);
    owners.put("p/a", "old", ALL);
    owners.put("p/b", "old", ALL);
    for key in ["p/b", "p/c"] {
        let prepare = Prepare {
            owner: IntentOwner { record: address("record"), attempt: AttemptId { coordinator: NodeId(1), number: 1 } },
            condition: None,
            action: ItemAction::Store { value: "new".into(), attributes: None },
            expiry: None,
            on_conflict: OnConflict::Reply,
            returns_value: false,
        };
        owners.registers.step(&(address(key), Step::Prepare(prepare))).unwrap();
        let record = owners.registers.record(&address(key));
        owners.store(key, &record, ALL);
    }
    owners.page(query(10));
    assert_eq!(owners.gets, ["p/b", "p/c"]);
}

#[test]
fn a_register_needs_a_get_once_its_value_may_have_expired() {
    let mut owners = Owners::new(ConflictRule::Linearizable);
    owners.registers.ttl_ms = 1_000;
    owners.put("p/a", "value", ALL);
    for (passed_ms, gets) in [(999, 0), (1, 1)] {
        owners.registers.pass_time(Duration::from_millis(passed_ms));
        owners.page(query(10));
        assert_eq!(owners.gets.len(), gets);
    }
}

#[test]
fn a_page_passes_many_tombstones_in_few_rounds_until_it_is_full() {
    for rule in RULES {
        for (reverse, expected) in [(false, ["p/a=1", "p/y=2"]), (true, ["p/y=2", "p/a=1"])] {
            let mut owners = Owners::new(rule);
            owners.put("p/a", "1", ALL);
            owners.put("p/y", "2", ALL);
            for number in 0..50 {
                owners.put(&format!("p/m{number}"), "value", ALL);
                owners.delete(&format!("p/m{number}"), ALL);
            }
            assert_eq!(items(&owners.page(Query { reverse, ..query(2) })), expected);
            assert!(owners.rounds <= 4, "{} rounds", owners.rounds);
        }
    }
}

#[test]
fn the_pages_have_each_key_of_the_range_once_for_any_limit_and_direction() {
    let ranges: [(&str, &str, &str, &[&str]); 6] = [
        ("", "", "", &["p/", "p/a", "p/b1", "p/b2", "p/b3", "p/c"]),
        ("b", "", "", &["p/b1", "p/b2", "p/b3"]),
        ("", "a", "b3", &["p/a", "p/b1", "p/b2"]),
        ("b", "a", "z", &["p/b1", "p/b2", "p/b3"]),
        ("b", "b2", "", &["p/b2", "p/b3"]),
        ("", "c", "a", &[]),
    ];
    for rule in RULES {
        let mut owners = mixed_owners(rule);
        for (prefix, start, end, expected) in ranges {
            for limit in 1..=7 {
                let forward = Query { prefix: prefix.into(), start: start.into(), end: end.into(), ..query(limit) };
                assert_eq!(keys_of_all_pages(&mut owners, forward.clone()), expected, "{forward:?}");
                let mut keys = keys_of_all_pages(&mut owners, Query { reverse: true, ..forward.clone() });
                keys.reverse();
                assert_eq!(keys, expected, "the reverse of {forward:?}");
            }
        }
    }
}

#[test]
fn a_page_is_full_with_one_mebibyte() {
    let mut owners = Owners::new(ConflictRule::Siblings);
    for key in ["p/a", "p/b", "p/c"] {
        owners.put(key, &"v".repeat(QUERY_PAGE_BYTES / 2), ALL);
    }
    let first = owners.page(query(10));
    assert_eq!((first.items.len(), first.next.clone()), (2, Bytes::from("p/b")));
    let second = owners.page(Query { cursor: first.next, ..query(10) });
    assert_eq!((second.items.len(), second.next), (1, Bytes::new()));
}

#[test]
fn a_limit_of_zero_counts_as_one() {
    assert_eq!(items(&mixed_owners(ConflictRule::Siblings).page(query(0))), ["p/=value"]);
}

#[test]
fn a_cursor_outside_of_the_range_and_a_partition_key_with_a_separator_are_refused() {
    let owners = Owners::new(ConflictRule::Siblings);
    for cursor in ["o/b", "p/a", "p/c", "q/b"] {
        let query = Query { prefix: "b".into(), cursor: cursor.into(), ..query(1) };
        assert_eq!(QueryPage::begin(&owners.ring, query, 1).unwrap_err(), RequestError::from(CursorError::Damaged));
    }
    let refused = QueryPage::begin(&owners.ring, Query { partition_key: "p/b".into(), ..query(1) }, 1);
    std::assert_matches!(refused, Err(RequestError::BadPartitionKey { .. }));
}

fn scan(limit: u32) -> Scan {
    Scan { bucket: "default".to_owned(), prefix: "p/".into(), limit, ..Scan::default() }
}

fn scan_page(owners: &mut Owners, scan: Scan) -> Scanned {
    let scan = PrefixScan::begin(BUCKET, scan).unwrap();
    match scan.query() {
        Some(query) => scan.finish(owners.page(query)),
        None => Scanned::default(),
    }
}

#[test]
fn a_scan_by_queries_has_each_key_and_common_prefix_once_for_any_limit_and_direction() {
    let mut owners = mixed_owners(ConflictRule::Siblings);
    for reverse in [false, true] {
        for limit in 1..=7 {
            let mut scan = Scan { delimiter: "b".into(), reverse, ..scan(limit) };
            let mut names: Vec<Bytes> = Vec::new();
            loop {
                let page = scan_page(&mut owners, scan.clone());
                names.extend(page.keys);
                names.extend(page.prefixes);
                if page.next.is_empty() {
                    break;
                }
                scan.cursor = page.next;
            }
            names.sort();
            assert_eq!(names, ["p/", "p/a", "p/b", "p/c"], "{scan:?}");
        }
    }
}

#[test]
fn a_scan_refuses_a_short_cursor_and_a_cursor_of_another_bucket_or_direction() {
    let cursor = scan_page(&mut mixed_owners(ConflictRule::Siblings), scan(1)).next;
    let other = BucketId(BUCKET.0 + 1);
    for (bucket, reverse, cursor, error) in [
        (BUCKET, false, cursor.slice(..4), CursorError::Damaged),
        (other, false, cursor.clone(), CursorError::OtherBucket { wanted: other, found: BUCKET }),
        (BUCKET, true, cursor.clone(), CursorError::OtherDirection),
    ] {
        let refused = PrefixScan::begin(bucket, Scan { reverse, cursor, ..scan(1) });
        assert_eq!(refused.unwrap_err(), RequestError::from(error));
    }
}
