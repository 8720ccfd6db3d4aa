//! Bucket changes, expiry, ordered keys, conditions, sets and counters.

use crate::cases::data_types;
use crate::seeds::assert_clean;

#[test]
fn a_recreated_bucket_is_empty_and_its_old_records_are_removed() {
    assert_clean(data_types::recreated_bucket);
}

#[test]
fn a_delayed_put_does_not_return_to_a_truncated_bucket() {
    assert_clean(data_types::delayed_put_after_truncation);
}

#[test]
fn an_expired_version_is_deleted_and_a_concurrent_write_survives() {
    assert_clean(data_types::expiry_with_concurrent_write);
}

#[test]
fn a_scan_lists_every_key_after_crashes_and_a_join() {
    assert_clean(data_types::index_across_crashes);
}

#[test]
fn exactly_one_of_racing_conditional_writes_wins() {
    assert_clean(data_types::racing_conditional_writes);
}

#[test]
fn an_add_wins_over_a_concurrent_remove_and_a_removed_element_stays_out() {
    assert_clean(data_types::remove_with_concurrent_add);
}

#[test]
fn a_counter_loses_no_increment_when_its_versions_are_folded() {
    assert_clean(data_types::counter_across_restarts);
}

#[test]
fn a_delayed_attempt_of_a_set_remove_does_not_remove_a_later_add() {
    assert_clean(data_types::delayed_removes_after_adds);
}

#[test]
fn a_counter_expires_as_a_whole_though_an_owner_has_missed_its_start() {
    assert_clean(data_types::counter_expiry_on_stale_owner);
}

#[test]
fn the_limit_of_a_set_counts_the_adds_and_removes_that_an_owner_has_missed() {
    assert_clean(data_types::set_limit_on_stale_owner);
}
