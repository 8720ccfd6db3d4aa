//! Coordinators and resolvers that stop, and steps that are lost, duplicated or late.

use super::bank::*;
use super::task::Task;
use crate::consensus::messages::transaction::IntentOwner;
use crate::limits::TRANSACTION_OUTCOME_KEPT;
use crate::message::client::{ErrorKind, RequestError};

/// The most steps of a resolver: Abort, two Resolves and Finish.
const RESOLVER_STEPS: usize = 4;

/// The attempt that a [`Cut`] stops.
fn stopped_attempt() -> IntentOwner {
    first_attempt(&plan(transfer(30)), 1, 1)
}

#[test]
fn a_transfer_has_all_or_no_effect_wherever_its_coordinator_and_its_first_resolver_stop() {
    for cut in Cut::all() {
        for met_at in [None, Some("x"), Some("y")] {
            for steps in 0..=RESOLVER_STEPS {
                let (mut registers, _) = cut.reach();
                Task::resolver(stopped_attempt(), met_at.map(account)).send(&mut registers, steps);
                // An unfinished record must outlast the time for which a finished record is kept.
                registers.pass_time(2 * TRANSACTION_OUTCOME_KEPT);
                assert_eq!(resolved_balances(&mut registers), cut.outcome(), "{cut:?}, {steps} steps from {met_at:?}");
            }
        }
    }
}

#[test]
fn a_resolver_removes_a_pending_record_and_applies_and_finishes_a_committed_record() {
    for cut in Cut::all() {
        let (mut registers, _) = cut.reach();
        Task::resolver(stopped_attempt(), None).run(&mut registers);
        let record = transaction_record(&mut registers, 1);
        if cut.has_committed() {
            assert!(record.unwrap().is_finished(), "{cut:?}");
            assert_eq!(balances(&mut registers), AFTER, "{cut:?}");
        } else {
            assert_eq!(record, None, "{cut:?}");
        }
    }
}

#[test]
fn a_stalled_coordinator_commits_once_after_a_resolver_has_taken_it_for_dead() {
    for cut in Cut::all() {
        let (mut registers, mut task) = cut.reach();
        resolved_balances(&mut registers);
        task.finish(&mut registers).unwrap();
        assert_eq!(balances(&mut registers), AFTER, "{cut:?}");
    }
}

#[test]
fn a_stalled_coordinator_commits_once_after_a_late_copy_of_any_of_its_steps() {
    for cut in Cut::all() {
        for late in 0..cut.steps {
            for has_resolver_run in [false, true] {
                let (mut registers, mut task) = cut.reach();
                if has_resolver_run {
                    resolved_balances(&mut registers);
                }
                registers.step(&task.sent[late]).unwrap();
                task.finish(&mut registers).unwrap();
                assert_eq!(resolved_balances(&mut registers), AFTER, "{cut:?}, step {late}, {has_resolver_run}");
            }
        }
    }
}

#[test]
fn a_duplicate_of_any_step_gets_the_same_reply_and_writes_nothing() {
    for (amount, outcome) in [(30, AFTER), (101, BEFORE)] {
        let (mut registers, mut task) = (bank(), coordinator(1, transfer(amount)));
        for _ in 0..STEPS {
            let Some(step) = task.next_step() else { break };
            let reply = registers.step(&step).unwrap();
            let record = registers.record(&step.0);
            assert_eq!(registers.step(&step), Ok(reply.clone()), "{step:?}");
            assert_eq!(registers.record(&step.0), record, "{step:?}");
            task.take_reply(Ok(reply));
        }
        assert_eq!(task.next_step(), None);
        assert_eq!(balances(&mut registers), outcome);
    }
}

#[test]
fn a_late_step_of_an_ended_transfer_has_no_effect_before_during_or_after_the_next_transfer() {
    for (amount, outcome) in [(30, [65, 35]), (101, [95, 5])] {
        let (mut ended, mut first) = (bank(), coordinator(1, transfer(amount)));
        first.run(&mut ended);
        for late in &first.sent {
            for steps in 0..=STEPS {
                let (mut registers, mut next) = (ended.clone(), coordinator(2, transfer(5)));
                next.send(&mut registers, steps);
                registers.step(late).unwrap();
                next.finish(&mut registers).unwrap();
                assert_eq!(resolved_balances(&mut registers), outcome, "{late:?} after {steps} steps");
            }
        }
    }
}

#[test]
fn late_copies_of_all_steps_commit_nothing_after_the_record_has_expired() {
    for steps in 1..=STEPS {
        let (mut registers, mut task) = (bank(), coordinator(1, transfer(30)));
        task.finish(&mut registers).unwrap();
        registers.pass_time(2 * TRANSACTION_OUTCOME_KEPT);
        for late in &task.sent[..steps] {
            registers.step(late).unwrap();
        }
        assert_eq!(resolved_balances(&mut registers), AFTER, "{steps} steps");
        assert_eq!(transaction_record(&mut registers, 1).and_then(|record| record.decision), None, "{steps} steps");
    }
}

fn no_reply() -> RequestError {
    RequestError::Other { kind: ErrorKind::OutcomeUnknown, message: "no quorum has replied".to_owned() }
}

#[test]
fn a_begin_or_a_prepare_without_a_reply_aborts_the_transaction_and_leaves_nothing_behind() {
    for cut in Cut::all() {
        if cut.steps >= STEPS_BEFORE_DECIDE {
            continue;
        }
        for is_applied in [false, true] {
            let (mut registers, mut task) = cut.reach();
            if is_applied {
                registers.step(&task.next_step().unwrap()).unwrap();
            }
            task.take_reply(Err(no_reply()));
            let reply = task.finish(&mut registers);
            std::assert_matches!(reply, Err(RequestError::TransactionAborted { .. }), "{cut:?}: {reply:?}");
            assert_eq!(balances(&mut registers), BEFORE, "{cut:?}");
            assert_eq!(transaction_record(&mut registers, 1), None, "{cut:?}");
        }
    }
}

#[test]
fn a_commit_without_a_reply_leaves_the_outcome_to_the_transaction_record() {
    for (is_applied, outcome) in [(false, BEFORE), (true, AFTER)] {
        let (mut registers, mut task) = (bank(), coordinator(1, transfer(30)));
        task.send(&mut registers, STEPS_BEFORE_DECIDE);
        if is_applied {
            registers.step(&task.next_step().unwrap()).unwrap();
        }
        task.take_reply(Err(no_reply()));
        assert_eq!(task.finish(&mut registers).unwrap_err().kind(), ErrorKind::OutcomeUnknown);
        assert_eq!(resolved_balances(&mut registers), outcome);
    }
}
