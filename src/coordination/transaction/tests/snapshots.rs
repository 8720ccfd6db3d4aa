//! Snapshot reads beside transactions.

use std::collections::BTreeSet;
use std::time::Duration;

use super::bank::*;
use super::registers::Registers;
use super::task::{Task, get_with_resolver};
use crate::consensus::messages::transaction::IntentOwner;
use crate::coordination::transaction::{Compared, SnapshotRead, Transaction};
use crate::limits::TRANSACTION_BYTES_MAX;
use crate::message::client::{Got, ItemAction, RequestError};
use crate::time::Moment;

const SPAN_MAX: Duration = Duration::from_secs(20);

/// The gets of three rounds.
const GETS_MAX: usize = 6;

/// Reads `x` and `y` until the read ends. `before_get` is called with the number of each get.
fn read(registers: &mut Registers, mut before_get: impl FnMut(&mut Registers, usize)) -> Compared {
    let (mut read, mut round) = (SnapshotRead::new(SPAN_MAX), Vec::new());
    for get in 0..GETS_MAX {
        before_get(registers, get);
        round.push(get_with_resolver(registers, &account(["x", "y"][get % 2])));
        if round.len() == 2 {
            let compared = compare(&mut read, std::mem::take(&mut round));
            if compared != Compared::ReadAgain {
                return compared;
            }
        }
    }
    panic!("the read goes on after three rounds");
}

fn compare(read: &mut SnapshotRead, round: Vec<Got>) -> Compared {
    read.compare(round, Moment::default(), Moment::default()).unwrap()
}

/// A round in a new bank.
fn round() -> Vec<Got> {
    let mut registers = bank();
    vec![registers.get(&account("x")).unwrap(), registers.get(&account("y")).unwrap()]
}

#[test]
fn a_snapshot_never_has_half_of_a_transfer() {
    let mut seen = BTreeSet::new();
    for at_get in 0..GETS_MAX {
        for steps in 0..=STEPS {
            let compared = read(&mut bank(), |registers, get| {
                if get == at_get {
                    coordinator(1, transfer(30)).send(registers, steps);
                }
            });
            if let Compared::Snapshot(states) = compared {
                seen.insert([balance_of(states[0].0.as_ref().unwrap()), balance_of(states[1].0.as_ref().unwrap())]);
            }
        }
    }
    assert_eq!(seen, BTreeSet::from([BEFORE, AFTER]));
}

#[test]
fn a_value_that_always_moves_away_from_the_next_get_makes_the_read_take_intents() {
    let compared = read(&mut Registers::default(), |registers, get| {
        let (from, to) = if get.is_multiple_of(2) { ("x", "y") } else { ("y", "x") };
        let items = vec![item(from, ItemAction::Delete), item(to, store("1"))];
        coordinator(get as u128, items).finish(registers).unwrap();
    });
    assert_eq!(compared, Compared::TakeIntents);
}

#[test]
fn a_read_with_intents_returns_the_values_in_the_order_of_its_items() {
    for cut in Cut::all() {
        let (mut registers, _) = cut.reach();
        let checks = plan(vec![item("y", ItemAction::Check), item("x", ItemAction::Check)]);
        let IntentOwner { record, attempt } = first_attempt(&checks, 2, 1);
        let mut reader = Task::coordinator(Transaction::reading(checks, record, attempt));
        let values = reader.finish(&mut registers).unwrap().values;
        let (y, x) = (values[0].as_ref().unwrap(), values[1].as_ref().unwrap());
        assert_eq!([balance_of(x), balance_of(y)], cut.outcome(), "{cut:?}");
        assert_eq!(balances(&mut registers), cut.outcome(), "{cut:?}");
    }
}

#[test]
fn a_snapshot_of_one_key_takes_one_round() {
    let got = round().remove(0);
    let state = (got.values.first().cloned(), got.version.unwrap());
    assert_eq!(compare(&mut SnapshotRead::new(SPAN_MAX), vec![got]), Compared::Snapshot(vec![state]));
}

#[test]
fn gets_from_the_same_batch_with_different_versions_do_not_match() {
    let (mut read, mut later) = (SnapshotRead::new(SPAN_MAX), round());
    later[1].version = Some(0);
    assert_eq!(compare(&mut read, round()), Compared::ReadAgain);
    assert_eq!(compare(&mut read, later), Compared::ReadAgain);
}

#[test]
fn equal_rounds_match_only_if_no_purge_fits_between_them() {
    for (span, is_snapshot) in [(SPAN_MAX - Duration::from_millis(1), true), (SPAN_MAX, false)] {
        let (mut read, later) = (SnapshotRead::new(SPAN_MAX), Moment::default().after(span));
        assert_eq!(compare(&mut read, round()), Compared::ReadAgain);
        let compared = read.compare(round(), later, later).unwrap();
        assert_eq!(matches!(compared, Compared::Snapshot(_)), is_snapshot, "{span:?}");
    }
}

#[test]
fn a_snapshot_whose_values_are_too_large_together_is_refused() {
    let mut large = round();
    large[0].values[0].value = vec![0_u8; TRANSACTION_BYTES_MAX].into();
    let compared = SnapshotRead::new(SPAN_MAX).compare(large, Moment::default(), Moment::default());
    std::assert_matches!(compared, Err(RequestError::AnswerTooLarge { .. }));
}
