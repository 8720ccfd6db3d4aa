//! DynamoDB tables in cases that the random mix meets too seldom.

use crate::cases::dynamodb::{
    disabled_time_to_live, indexer_with_a_hung_disk, lagging_index, large_outcomes, late_removals, moves_behind_a_page,
    paused_indexer, retries, retries_after_a_jump, retry_after_a_native_write, retry_at_a_node_with_the_deleted_table,
    rolling_restart, token_after_a_truncation, writes_without_entries,
};
use crate::seeds::assert_clean;

#[test]
fn a_retry_on_a_hot_item_runs_exactly_once_after_a_failover_and_never_twice() {
    assert_clean(retries);
}

#[test]
fn a_retry_on_a_hot_item_gets_its_outcome_after_a_rolling_restart() {
    assert_clean(rolling_restart);
}

#[test]
fn a_retry_runs_at_most_once_after_all_clocks_have_jumped_while_all_nodes_were_down() {
    assert_clean(retries_after_a_jump);
}

#[test]
fn a_retry_gets_large_return_values_after_the_kill_and_the_restart_of_an_owner() {
    assert_clean(large_outcomes);
}

#[test]
fn a_native_write_of_an_item_keeps_the_return_values_of_its_retries() {
    assert_clean(retry_after_a_native_write);
}

#[test]
fn the_indexer_adds_missing_entries_and_removes_stale_ones() {
    assert_clean(writes_without_entries);
}

#[test]
fn a_late_removal_spares_the_entry_of_an_item_that_has_moved_back() {
    assert_clean(late_removals);
}

#[test]
fn no_item_expires_after_the_time_to_live_of_its_table_is_disabled() {
    assert_clean(disabled_time_to_live);
}

#[test]
fn health_names_a_lagging_index_until_its_indexer_has_caught_up() {
    assert_clean(lagging_index);
}

#[test]
fn a_paused_indexer_repairs_nothing_while_writes_index_their_own_items() {
    assert_clean(paused_indexer);
}

#[test]
fn a_node_that_has_missed_a_deletion_does_not_refuse_the_retry_of_a_new_table() {
    assert_clean(retry_at_a_node_with_the_deleted_table);
}

#[test]
fn a_page_has_an_item_that_moves_into_the_part_that_was_read() {
    assert_clean(moves_behind_a_page);
}

#[test]
fn a_token_stands_for_no_success_after_a_truncation() {
    assert_clean(token_after_a_truncation);
}

#[test]
fn another_node_builds_the_index_of_a_node_whose_disk_hangs() {
    assert_clean(indexer_with_a_hung_disk);
}

#[test]
fn a_stream_is_read_between_distant_nodes() {
    crate::seeds::assert_clean(crate::cases::distant_streams::read_beside_writes);
}
