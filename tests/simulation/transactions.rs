//! Transactions beside coordinators that stall, repeat their steps or crash.

use crate::cases::transactions::{
    crash_of_a_coordinator, executions, postdated_intents, query_beside_unfinished_deletes, stuck_intent,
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
fn the_intents_of_a_crashed_coordinator_block_others_for_less_than_its_patience() {
    assert_clean(crash_of_a_coordinator);
}

#[test]
fn no_get_undoes_a_delete_that_a_query_has_shown() {
    assert_clean(query_beside_unfinished_deletes);
}
