//! Key locks, and the memory of contended keys.

use std::time::Duration;

use super::bank::*;
use super::registers::Registers;
use super::task::Task;
use crate::consensus::messages::transaction::{KeyAddress, RecordStep, Step, StepReply};
use crate::coordination::transaction::{ContendedKeys, KeyLocks};
use crate::limits::TRANSACTION_PATIENCE;
use crate::message::client::{ItemAction, TransactItem};
use crate::time::Moment;

/// The key locks of both accounts, with an attempt that no coordinator has.
fn locks_for(request: u128) -> KeyLocks {
    let plan = plan(vec![item("y", store("1")), item("x", store("1"))]);
    KeyLocks::new(&plan, first_attempt(&plan, request, 9))
}

/// Sends the next steps, none of which may have to wait.
fn advance(registers: &mut Registers, locks: &mut KeyLocks) {
    let replies = locks.steps().iter().map(|step| Ok(registers.step(step).unwrap())).collect();
    locks.advance(replies).unwrap();
}

fn locked_bank(request: u128) -> (Registers, KeyLocks) {
    let (mut registers, mut locks) = (bank(), locks_for(request));
    while !locks.are_all_locked() {
        advance(&mut registers, &mut locks);
    }
    (registers, locks)
}

fn release(registers: &mut Registers, locks: &KeyLocks) {
    for step in locks.releases() {
        assert_eq!(registers.step(&step), Ok(StepReply::Resolved));
    }
}

#[test]
fn keys_are_locked_in_the_order_in_which_transactions_wait_for_them() {
    let (mut registers, mut locks) = (bank(), locks_for(1));
    for name in ["x", "y"] {
        std::assert_matches!(&locks.steps()[..], [(key, Step::Reserve(_))] if *key == account(name));
        advance(&mut registers, &mut locks);
    }
}

fn wide(keys: impl IntoIterator<Item = usize>) -> Vec<TransactItem> {
    let increment = || item("", ItemAction::Increment { delta: 1, bound: None });
    keys.into_iter().map(|number| TransactItem { key: format!("{number:04}").into(), ..increment() }).collect()
}

fn wide_locks(keys: usize) -> KeyLocks {
    let plan = plan(wide(0..keys));
    KeyLocks::new(&plan, first_attempt(&plan, 1, 9))
}

#[test]
fn a_thousand_free_keys_are_locked_by_two_sets_of_steps() {
    let (mut registers, mut locks) = (Registers::default(), wide_locks(1000));
    advance(&mut registers, &mut locks);
    advance(&mut registers, &mut locks);
    assert!(locks.are_all_locked());
    assert_eq!(locks.releases().len(), 1000);
}

#[test]
fn a_transaction_that_waits_for_a_key_holds_no_higher_one() {
    let (mut registers, mut locks) = (Registers::default(), wide_locks(40));
    // The rival has an intent on key 10, and will wait for key 30.
    let mut rival = coordinator(2, wide([10, 30]));
    rival.send(&mut registers, 2);
    advance(&mut registers, &mut locks);
    advance(&mut registers, &mut locks);
    let waiting = locks.steps().iter().filter(|step| registers.step(step).is_err()).count();
    assert_eq!(waiting, 1);

    rival.send(&mut registers, STEPS);
    assert_eq!((rival.sent.len(), rival.reply.unwrap().is_ok()), (STEPS, true));
    while !locks.are_all_locked() {
        advance(&mut registers, &mut locks);
    }
    assert!(
        wide(0..40)
            .into_iter()
            .all(|item| registers.write(&KeyAddress { key: item.key, ..account("") }, store("1")).is_err())
    );
}

/// A transaction of 40 keys that has had two conflicts, and waits for the lock of the key 20.
fn after_two_conflicts() -> (Registers, Task) {
    let (mut registers, mut task) = (Registers::default(), coordinator(1, wide(0..40)));
    let [mut first, mut second] = [(2, 5), (3, 20)].map(|(request, key)| coordinator(request, wide([key])));
    first.send(&mut registers, 2);
    second.send(&mut registers, 2);
    task.send(&mut registers, 1000);
    first.finish(&mut registers).unwrap();
    task.send(&mut registers, 1000);
    second.finish(&mut registers).unwrap();
    (registers, task)
}

#[test]
fn after_two_conflicts_a_transaction_locks_its_keys_and_a_late_release_discards_no_intent() {
    let (mut registers, mut task) = after_two_conflicts();
    while !matches!(task.next_step(), Some((_, Step::Record(_, RecordStep::Decide { .. })))) {
        task.send(&mut registers, 1);
    }
    assert!(task.sent.iter().any(|(_, step)| matches!(step, Step::TryReserve(_))));
    for step in task.sent.iter().filter(|(_, step)| matches!(step, Step::Resolve { .. })) {
        registers.step(step).unwrap();
    }
    task.finish(&mut registers).unwrap();
    for (number, item) in wide(0..40).into_iter().enumerate() {
        let total = registers.get(&KeyAddress { key: item.key, ..account("") }).unwrap().values.first().map(balance_of);
        assert_eq!(total, Some(if [5, 20].contains(&number) { 2 } else { 1 }), "key {number}");
    }
}

#[test]
fn other_writes_wait_until_the_release_of_a_key_lock_but_gets_do_not() {
    let ((mut registers, locks), mut rival) = (locked_bank(1), coordinator(2, transfer(30)));
    assert!(registers.write(&account("y"), store("1")).is_err());
    rival.send(&mut registers, 4 * STEPS);
    assert_eq!(balances(&mut registers), BEFORE);

    release(&mut registers, &locks);
    rival.send(&mut registers, 4 * STEPS);
    assert_eq!(balances(&mut registers), AFTER);
}

#[test]
fn an_update_replaces_its_key_locks_without_a_conflict_whenever_they_are_released() {
    for steps in 0..=STEPS {
        let ((mut registers, locks), mut update) = (locked_bank(1), coordinator(1, transfer(30)));
        update.send(&mut registers, steps);
        release(&mut registers, &locks);
        update.finish(&mut registers).unwrap();
        assert_eq!((update.sent.len(), balances(&mut registers)), (STEPS, AFTER), "{steps} steps");
    }
}

#[test]
fn a_key_lock_replaces_no_intent_of_its_own_request_or_of_another() {
    for cut in Cut::all() {
        for request in [1, 2] {
            let (mut registers, mut task) = cut.reach();
            let owner = first_attempt(&plan(transfer(30)), request, 9);
            for key in ["x", "y"].map(account) {
                // The first step waits if its key has an intent.
                let release = Step::Resolve { attempt: owner.attempt, committed: None, timestamp_ms: None };
                for step in [Step::Reserve(owner.clone()), Step::TryReserve(owner.clone()), release] {
                    let _ = registers.step(&(key.clone(), step));
                }
            }
            task.finish(&mut registers).unwrap();
            assert_eq!(balances(&mut registers), AFTER, "{cut:?}, request {request}");
        }
    }
}

#[test]
fn a_resolver_discards_an_abandoned_key_lock() {
    let (mut registers, _) = locked_bank(1);
    registers.pass_time(TRANSACTION_PATIENCE);
    assert!(registers.get(&account("x")).is_err());
    assert_eq!(resolved_balances(&mut registers), BEFORE);
    assert_eq!(registers.write(&account("x"), store("1")), Ok(()));
}

#[test]
fn a_key_lock_lasts_250_ms_and_twice_the_last_try_but_two_seconds_at_most() {
    assert_eq!([0, 100, u32::MAX].map(KeyLocks::time), [250, 450, 2_000].map(Duration::from_millis));
}

#[test]
fn a_key_is_contended_for_a_second_after_a_lost_race() {
    let at = |ms| Moment::default().after(Duration::from_millis(ms));
    let mut contended = ContendedKeys::default();
    contended.note(&account("y"), at(500));
    assert!(contended.has_key_of(&plan(transfer(1)), at(1_499)));
    assert!(!contended.has_key_of(&plan(transfer(1)), at(1_500)));
    assert!(!contended.has_key_of(&plan(vec![item("x", store("1"))]), at(500)));
}
