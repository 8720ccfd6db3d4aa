//! Queries behind many deleted or expired keys.

use std::time::Duration;

use bytes::Bytes;

use super::owners::*;
use super::pages::items;
use crate::coordination::query::QueryPage;
use crate::message::client::{Query, RequestError};
use crate::node::NodeId;
use crate::version::ConflictRule;

/// The values `p/a` and `p/z`, and between them the tombstones `p/m000` and so on.
fn with_tombstones(rule: ConflictRule, count: u32) -> Owners {
    let mut owners = Owners::new(rule);
    owners.put("p/a", "1", ALL);
    owners.put("p/z", "2", ALL);
    for number in 0..count {
        owners.put(&format!("p/m{number:03}"), "value", ALL);
        owners.delete(&format!("p/m{number:03}"), ALL);
    }
    owners
}

fn set_dead(owners: &mut Owners, nodes: &[u64]) {
    for node in nodes {
        owners.dead.insert(*node, vec![("p/b".into(), "p/n".into())]);
    }
}

#[test]
fn the_owners_are_told_of_a_long_run_of_tombstones_but_not_of_a_short_one() {
    for rule in RULES {
        for reverse in [false, true] {
            let mut owners = with_tombstones(rule, 15);
            owners.page(Query { reverse, ..query(2) });
            assert_eq!(owners.confirmed, []);

            let mut owners = with_tombstones(rule, 16);
            owners.page(Query { reverse, ..query(2) });
            let [request] = &owners.confirmed[..] else { panic!("{:?}", owners.confirmed) };
            let range = if reverse { ["p/m000", "p/z"] } else { ["p/a", "p/m015\0"] };
            assert_eq!([&request.from, &request.until], range);
            assert_eq!(request.tombstones.len(), 16);
        }
    }
}

#[test]
fn a_tombstone_that_needs_a_get_is_not_confirmed() {
    for rule in RULES {
        let mut owners = with_tombstones(rule, 40);
        owners.put("p/m020", "value", &[1, 3]);
        owners.delete("p/m020", &[1]);
        owners.page(query(100));
        let keys = Vec::from_iter(owners.confirmed.iter().flat_map(|request| &request.tombstones).map(|(key, _)| key));
        assert!(keys.len() == 39 && !keys.contains(&&Bytes::from("p/m020")));
    }
}

#[test]
fn a_range_that_both_owners_skip_costs_no_round() {
    for rule in RULES {
        let mut owners = with_tombstones(rule, 100);
        set_dead(&mut owners, ALL);
        assert_eq!(items(&owners.page(query(2))), ["p/a=1", "p/z=2"]);
        assert_eq!((owners.rounds, owners.gets.len(), owners.confirmed.len()), (1, 0, 0));
    }
}

#[test]
fn an_owner_that_lacks_a_dead_range_learns_it_without_a_get_even_from_copies() {
    for rule in RULES {
        for (reverse, has_copies) in [(false, None), (true, None), (false, Some(2))] {
            let mut owners = with_tombstones(rule, 100);
            set_dead(&mut owners, &[1]);
            owners.has_copies = has_copies;
            assert_eq!(owners.page(Query { reverse, ..query(2) }).items.len(), 2);
            assert!(owners.gets.iter().all(|key| !key.starts_with(b"p/m")), "{:?}", owners.gets);
            assert_eq!(owners.confirmed.iter().map(|request| request.tombstones.len()).sum::<usize>(), 100);
        }
    }
}

#[test]
fn a_record_that_an_owner_has_missed_within_its_dead_range_needs_a_get() {
    for rule in RULES {
        let mut owners = with_tombstones(rule, 20);
        set_dead(&mut owners, &[1]);
        owners.put("p/c", "new", &[2, 3]);
        owners.put("p/d", "new", &[2, 3]);
        owners.delete("p/d", &[2]);
        owners.put("p/m005", "new", &[2, 3]);
        owners.delete("p/m005", &[2]);
        assert_eq!(items(&owners.page(query(10))), ["p/a=1", "p/c=new", "p/z=2"]);
        assert_eq!(owners.gets, ["p/c", "p/d", "p/m005"]);
    }
}

#[test]
fn expired_keys_are_got_in_growing_batches() {
    let mut owners = Owners::new(ConflictRule::Linearizable);
    for number in 0..1000 {
        // As after an expiry, the get finds no value.
        owners.put(&format!("p/{number:03}"), "value", &[1]);
        owners.delete(&format!("p/{number:03}"), &[3]);
    }
    assert!(owners.page(query(1)).items.is_empty());
    assert!(owners.gets.len() == 1000 && owners.batches_of_gets <= 10, "{} batches", owners.batches_of_gets);
}

#[test]
fn a_page_that_runs_out_of_time_behind_tombstones_is_progress_or_an_error_that_names_them() {
    let (owners, wait) = (with_tombstones(ConflictRule::Linearizable, 100), Duration::from_secs(8));
    for accepts_progress in [false, true] {
        let mut page =
            QueryPage::begin(&owners.ring, Query { accepts_progress: Some(accepts_progress), ..query(3) }, 16).unwrap();
        assert_eq!(page.is_out_of_time(wait, wait), Ok(false), "no progress yet");
        let round = page.next_round(&owners.ring, NodeId(1)).unwrap().unwrap();
        page.add_round(owners.ask(round));
        assert_eq!(page.is_out_of_time(Duration::from_secs(3), wait), Ok(false));
        assert_eq!(page.is_out_of_time(Duration::from_secs(4), wait), Ok(accepts_progress));
        if accepts_progress {
            let progress = page.finish();
            assert_eq!((items(&progress), progress.is_progress), (vec!["p/a=1".to_owned()], Some(true)));
            assert_eq!(progress.next, "p/m001");
        } else {
            let error = page.is_out_of_time(Duration::from_secs(7), wait).unwrap_err();
            std::assert_matches!(error, RequestError::Other { message, .. } if message.contains("passed 2 deleted"));
        }
    }
}
