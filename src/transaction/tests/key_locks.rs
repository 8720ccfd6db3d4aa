//! Key locks, and the memory of contended keys.

use std::time::Duration;

use super::bank::*;
use super::registers::Registers;
use crate::limits::TRANSACTION_PATIENCE;
use crate::message::transaction::StepReply;
use crate::time::Moment;
use crate::transaction::{ContendedKeys, KeyLocks};

/// The key locks of both accounts, with an attempt that no coordinator has.
fn locks_for(request: u128) -> KeyLocks {
    let plan = plan(vec![item("y", store("1")), item("x", store("1"))]);
    KeyLocks::new(&plan, first_attempt(&plan, request, 9))
}

fn locked_bank(locks: &KeyLocks) -> Registers {
    let mut registers = bank();
    for step in locks.steps() {
        assert_eq!(registers.step(&step), Ok(StepReply::Reserved));
    }
    registers
}

fn release(registers: &mut Registers, locks: &KeyLocks) {
    for step in locks.releases() {
        assert_eq!(registers.step(&step), Ok(StepReply::Resolved));
    }
}

#[test]
fn keys_are_locked_in_the_order_in_which_transactions_wait_for_them() {
    let steps = locks_for(1).steps();
    assert_eq!([&steps[0].0, &steps[1].0], [&account("x"), &account("y")]);
}

#[test]
fn other_writes_wait_until_the_release_of_a_key_lock_but_gets_do_not() {
    let locks = locks_for(1);
    let (mut registers, mut rival) = (locked_bank(&locks), coordinator(2, transfer(30)));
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
        let locks = locks_for(1);
        let (mut registers, mut update) = (locked_bank(&locks), coordinator(1, transfer(30)));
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
            let locks = locks_for(request);
            for step in locks.steps() {
                // The step waits if its key has an intent.
                let _ = registers.step(&step);
            }
            release(&mut registers, &locks);
            task.finish(&mut registers).unwrap();
            assert_eq!(balances(&mut registers), AFTER, "{cut:?}, request {request}");
        }
    }
}

#[test]
fn a_resolver_discards_an_abandoned_key_lock() {
    let mut registers = locked_bank(&locks_for(1));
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
