//! Commits, failed items, conflicts and retries.

use std::sync::Arc;
use std::time::Duration;

use super::bank::*;
use super::registers::ROUND;
use crate::key::BucketId;
use crate::limits::TRANSACTION_OUTCOME_KEPT;
use crate::message::client::{
    ErrorKind, ItemAction, ItemCondition, ItemFailure, ItemResult, RequestError, TransactItem,
};

#[test]
fn a_transfer_replies_after_its_decide_with_the_versions_that_gets_will_find() {
    let (mut registers, mut task) = (bank(), coordinator(1, transfer(30)));
    task.send(&mut registers, STEPS_BEFORE_DECIDE);
    assert_eq!(task.reply, None);
    task.send(&mut registers, 1);
    let results = task.reply.clone().unwrap().unwrap().results;

    task.run(&mut registers);
    assert_eq!(task.sent.len(), STEPS);
    assert_eq!(balances(&mut registers), AFTER);
    for (index, name) in ["x", "y"].into_iter().enumerate() {
        let version = registers.get(&account(name)).unwrap().version.unwrap();
        assert_eq!(results[index], ItemResult { version, total: Some(AFTER[index]) });
    }
    assert!(transaction_record(&mut registers, 1).unwrap().is_finished());
}

#[test]
fn a_transaction_with_a_failed_item_names_the_item_and_writes_nothing() {
    let absent = TransactItem { condition: Some(ItemCondition::Exists), ..item("absent", ItemAction::Check) };
    let overdraft = transfer(101).remove(0);
    for (failing, failure) in
        [(absent, ItemFailure::ConditionFailed { version: 0 }), (overdraft, ItemFailure::BoundExceeded { total: 100 })]
    {
        let mut registers = bank();
        let reply = coordinator(1, vec![item("y", store("5")), failing]).finish(&mut registers);
        assert_eq!(reply, Err(RequestError::TransactionFailed { item: 1, failure }));
        assert_eq!(balances(&mut registers), BEFORE);
    }
}

#[test]
fn gets_and_writes_wait_for_the_intent_of_a_write_and_of_a_check() {
    let items = vec![item("x", ItemAction::Check), item("y", store("5"))];
    let owner = first_attempt(&plan(items.clone()), 1, 1);
    let (mut registers, mut task) = (bank(), coordinator(1, items));
    task.send(&mut registers, STEPS_BEFORE_DECIDE);
    for name in ["x", "y"] {
        assert_eq!(registers.get(&account(name)), Err(owner.clone()));
        assert_eq!(registers.write(&account(name), store("1")), Err(owner.clone()));
    }
    task.finish(&mut registers).unwrap();
    assert_eq!(balances(&mut registers), [100, 5]);
}

#[test]
fn two_transfers_with_their_keys_in_opposite_orders_both_commit_without_a_resolver() {
    for cut in Cut::all() {
        let (mut registers, mut first) = cut.reach();
        let mut items = transfer(5);
        items.reverse();
        let mut second = coordinator(2, items);
        for _ in 0..3 {
            second.send(&mut registers, 4 * STEPS);
            first.send(&mut registers, 4 * STEPS);
        }
        std::assert_matches!((&first.reply, &second.reply), (Some(Ok(_)), Some(Ok(_))), "{cut:?}");
        assert_eq!(balances(&mut registers), [65, 35], "{cut:?}");
    }
}

#[test]
fn a_transfer_commits_after_the_resolution_of_the_abandoned_intents_that_it_meets() {
    for cut in Cut::all() {
        let (mut registers, _) = cut.reach();
        coordinator(2, transfer(5)).finish(&mut registers).unwrap();
        let [x, y] = cut.outcome();
        assert_eq!(balances(&mut registers), [x - 5, y + 5], "{cut:?}");
    }
}

#[test]
fn a_retry_and_its_stalled_first_attempt_get_the_same_results_and_commit_once() {
    for cut in Cut::all() {
        let (mut registers, mut first) = cut.reach();
        let retried = coordinator_at(2, 1, plan(transfer(30))).finish(&mut registers).unwrap();
        assert_eq!(first.finish(&mut registers).unwrap().results, retried.results, "{cut:?}");
        assert_eq!(balances(&mut registers), AFTER, "{cut:?}");
    }
}

#[test]
fn a_coordinator_gives_way_to_a_pending_retry_at_another_node() {
    let (mut registers, mut first) = (bank(), coordinator(1, transfer(30)));
    let mut retry = coordinator_at(2, 1, plan(transfer(30)));
    first.send(&mut registers, STEPS_BEFORE_DECIDE);
    retry.send(&mut registers, 1);
    assert_eq!(first.finish(&mut registers).unwrap_err().kind(), ErrorKind::OutcomeUnknown);
    assert_eq!(balances(&mut registers), BEFORE);
    retry.finish(&mut registers).unwrap();
    assert_eq!(balances(&mut registers), AFTER);
}

#[test]
fn the_retry_of_a_failed_transaction_fails_although_its_items_would_now_succeed() {
    let mut registers = bank();
    let failed = coordinator(1, transfer(101)).finish(&mut registers).unwrap_err();
    registers.write(&account("x"), store("500")).unwrap();
    assert_eq!(coordinator_at(2, 1, plan(transfer(101))).finish(&mut registers), Err(failed));
    assert_eq!(balances(&mut registers), [500, 0]);
}

#[test]
fn a_retry_gets_the_first_outcome_for_ten_minutes_and_then_the_record_expires() {
    let mut registers = bank();
    let first = coordinator(1, transfer(30)).finish(&mut registers).unwrap();
    registers.pass_time(TRANSACTION_OUTCOME_KEPT - Duration::from_secs(1));
    assert_eq!(coordinator_at(2, 1, plan(transfer(30))).finish(&mut registers).unwrap().results, first.results);
    assert_eq!(balances(&mut registers), AFTER);
    registers.pass_time(Duration::from_secs(2));
    assert_eq!(transaction_record(&mut registers, 1), None);
}

#[test]
fn a_request_id_with_other_items_is_refused_and_leaves_the_first_transaction_alone() {
    for cut in Cut::all() {
        if cut.steps == 0 {
            continue;
        }
        let (mut registers, mut first) = cut.reach();
        let reply = coordinator_at(2, 1, plan(transfer(5))).finish(&mut registers);
        assert_eq!(reply, Err(RequestError::RequestIdReused), "{cut:?}");
        first.finish(&mut registers).unwrap();
        assert_eq!((first.sent.len(), balances(&mut registers)), (STEPS, AFTER), "{cut:?}");
    }
}

#[test]
fn a_retry_that_encodes_the_same_request_differently_commits_it_once() {
    for cut in Cut::all() {
        let (mut registers, _) = cut.reach();
        let mut retry = plan(transfer(30));
        retry.digest ^= 1;
        coordinator_at(2, 1, retry).finish(&mut registers).unwrap();
        assert_eq!(resolved_balances(&mut registers), AFTER, "{cut:?}");
    }
}

#[test]
fn a_retry_is_too_late_only_if_a_bucket_of_its_own_was_truncated_after_the_commit() {
    let mut registers = bank();
    coordinator(1, transfer(30)).finish(&mut registers).unwrap();
    // The truncation of any bucket raises the round floor.
    let mut retry = plan(transfer(30));
    retry.round_floor = ROUND.next();
    coordinator_at(2, 1, retry.clone()).finish(&mut registers).unwrap();

    for planned in &mut retry.items {
        Arc::make_mut(&mut planned.bucket).id = BucketId(9);
    }
    assert_eq!(coordinator_at(2, 1, retry).finish(&mut registers), Err(RequestError::RetryTooLate));
}
