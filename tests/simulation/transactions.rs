//! Transactions beside coordinators that stall, retry their steps or crash.

use crate::cases::transactions::{
    crash_of_a_coordinator, executions, expiry_after_clock_jumps, postdated_intents, query_beside_unfinished_deletes,
    retries_after_clock_jumps, stuck_intent,
};
use crate::seeds::assert_clean;

#[test]
fn the_executions_of_the_model_keep_transactions_atomic() {
    assert_clean(executions);
}

#[test]
fn an_intent_that_no_node_can_resolve_is_reported_and_outlasts_tombstone_gc() {
    assert_clean(stuck_intent);
}

#[test]
fn the_intents_from_a_clock_that_was_hours_ahead_are_resolved() {
    assert_clean(postdated_intents);
}

#[test]
fn a_retry_after_a_jump_of_the_cluster_time_gets_the_first_outcome() {
    assert_clean(retries_after_clock_jumps);
}

#[test]
fn a_transaction_record_expires_ten_minutes_after_the_last_jump_of_the_cluster_time() {
    assert_clean(expiry_after_clock_jumps);
}

#[test]
fn the_intents_of_a_crashed_coordinator_block_others_for_less_than_its_patience() {
    assert_clean(crash_of_a_coordinator);
}

#[test]
fn no_get_undoes_a_delete_that_a_query_has_shown() {
    assert_clean(query_beside_unfinished_deletes);
}
