//! Bucket changes, expiry, ordered keys, conditions, sets and counters.

use crate::cases::data_types;
use crate::seeds::seeds;

#[test]
fn a_recreated_bucket_is_empty_and_its_old_records_are_removed() {
    for seed in seeds() {
        data_types::recreated_bucket(seed).run().assert_clean();
    }
}

#[test]
fn a_delayed_put_does_not_return_to_a_truncated_bucket() {
    for seed in seeds() {
        data_types::delayed_put_after_truncation(seed).run().assert_clean();
    }
}

#[test]
fn an_expired_version_is_deleted_and_a_concurrent_write_survives() {
    for seed in seeds() {
        data_types::expiry_with_concurrent_write(seed).run().assert_clean();
    }
}

#[test]
fn a_scan_lists_every_key_after_crashes_and_a_join() {
    for seed in seeds() {
        data_types::index_across_crashes(seed).run().assert_clean();
    }
}

#[test]
fn exactly_one_of_racing_conditional_writes_wins() {
    for seed in seeds() {
        data_types::racing_conditional_writes(seed).run().assert_clean();
    }
}

#[test]
fn an_add_wins_over_a_concurrent_remove_and_a_removed_element_stays_out() {
    for seed in seeds() {
        data_types::remove_with_concurrent_add(seed).run().assert_clean();
    }
}

#[test]
fn a_counter_loses_no_increment_when_its_versions_are_folded() {
    for seed in seeds() {
        data_types::counter_across_restarts(seed).run().assert_clean();
    }
}

#[test]
fn a_delayed_attempt_of_a_set_remove_does_not_remove_a_later_add() {
    for seed in seeds() {
        data_types::delayed_removes_after_adds(seed).run().assert_clean();
    }
}

#[test]
fn a_counter_expires_as_a_whole_though_an_owner_has_missed_its_start() {
    for seed in seeds() {
        data_types::counter_expiry_on_stale_owner(seed).run().assert_clean();
    }
}
