//! Change feeds.

use crate::cases::feeds;
use crate::seeds::assert_clean;

#[test]
fn a_cursor_survives_the_rebuild_of_every_node_and_a_join_which_report_nothing_old() {
    assert_clean(feeds::every_disk_is_replaced);
}

#[test]
fn a_minority_refuses_watches_and_its_write_is_reported_after_the_partition() {
    assert_clean(feeds::write_of_a_minority);
}

#[test]
fn a_cursor_that_could_miss_a_change_is_refused() {
    assert_clean(feeds::stale_cursors);
}

#[test]
fn a_cursor_is_refused_after_a_rollback_of_all_nodes() {
    assert_clean(feeds::cursor_from_the_future);
}

#[test]
fn a_cursor_is_refused_after_a_rollback_to_before_the_first_write() {
    assert_clean(feeds::snapshots_before_the_first_write);
}

#[test]
fn a_cursor_is_refused_after_a_rollback_that_undoes_only_its_last_event() {
    assert_clean(feeds::event_newer_than_its_cursor);
}

#[test]
fn a_cursor_is_refused_by_a_feed_that_is_turned_on_again_after_a_rollback() {
    assert_clean(feeds::snapshots_before_the_feed);
}

#[test]
fn a_raised_retention_revives_no_cursor_even_on_new_disks() {
    assert_clean(feeds::raised_retention_and_new_disks);
}

#[test]
fn a_first_read_may_take_longer_than_the_retention() {
    assert_clean(feeds::slow_first_read);
}

#[test]
fn a_cursor_from_before_all_change_logs_is_refused_after_a_trim() {
    assert_clean(feeds::cursor_before_all_logs);
}

#[test]
fn a_watch_from_now_gets_the_write_of_a_node_that_knew_no_feed() {
    assert_clean(feeds::write_unaware_of_the_feed);
}

#[test]
fn the_expiry_of_a_lease_is_reported_within_seconds_after_a_restart() {
    assert_clean(feeds::lease_expires_after_a_restart);
}

#[test]
fn a_get_that_writes_its_register_again_causes_no_event() {
    assert_clean(feeds::rewrite_of_copies);
}

#[test]
fn the_purge_of_a_register_causes_no_event() {
    assert_clean(feeds::purge_of_watched_registers);
}

#[test]
fn a_vote_that_a_rewrite_chooses_is_reported_without_the_log_of_its_proposer() {
    assert_clean(feeds::vote_chosen_by_a_rewrite);
}

#[test]
fn a_reader_hears_of_an_expiry_although_the_clock_of_its_node_lags() {
    assert_clean(feeds::expiry_read_by_a_lagging_clock);
}

#[test]
fn a_first_read_shows_the_writes_that_only_some_owners_have() {
    assert_clean(feeds::first_read_of_diverged_owners);
}
