//! The cases by which planted bugs are seen, without any bug.

use std::collections::BTreeSet;

use crate::cases;
use crate::seeds::{assert_clean, seeds};

#[test]
fn a_duplicate_node_with_a_cloned_data_directory_is_refused_and_exits() {
    for seed in seeds() {
        let report = cases::duplicate_nodes::simulation(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        assert!(happened.contains_key("a second opening that was refused"));
        assert!(happened.contains_key("a second opening that served nobody"));
    }
}

#[test]
fn read_repair_reaches_w_owners_before_the_reply() {
    cases::blocking_read_repair::simulation(1).run().assert_clean();
}

#[test]
fn read_repair_updates_an_owner_that_replies_after_the_quorum() {
    cases::late_read_repair::simulation(1).run().assert_clean();
}

#[test]
fn hinted_handoff_delivers_missed_writes_without_a_read() {
    assert_clean(cases::hints::partitioned_owner);
    assert_clean(cases::hints::killed_coordinators);
    assert_clean(cases::hints::handoff_during_writes);
}

#[test]
fn a_tombstone_is_kept_until_every_owner_has_seen_it() {
    assert_clean(cases::deletes::missed_during_tombstone_gc);
}

#[test]
fn anti_entropy_with_a_peer_that_lacks_records_loses_no_write() {
    assert_clean(cases::slice_clocks::coordinator_with_stuck_disk);
    assert_clean(cases::slice_clocks::peer_with_corrupt_record);
    assert_clean(cases::slice_clocks::owner_lost_record);
    assert_clean(cases::slice_clocks::owner_missed_sibling);
}

#[test]
fn an_origin_is_closed_only_when_all_owners_have_all_its_writes() {
    assert_clean(cases::slice_clocks::origin_with_write_on_fallback);
    assert_clean(cases::slice_clocks::origin_in_use);
}

#[test]
fn a_wiped_or_rolled_back_node_serves_no_read_before_its_rebuild() {
    assert_clean(cases::lost_stores::wiped_store);
    assert_clean(cases::lost_stores::replaced_store_returns);
    assert_clean(cases::lost_stores::rolled_back_store);
}

#[test]
fn a_sloppy_quorum_stores_writes_on_fallbacks_until_hinted_handoff() {
    assert_clean(cases::fallbacks::all_owners_down);
    assert_clean(cases::fallbacks::write_after_handoff);
    assert_clean(cases::fallbacks::handoff_during_writes);
}

#[test]
fn an_owner_and_its_fallback_count_once_and_a_fallback_is_no_owner() {
    cases::fallbacks::slow_owner(1).run().assert_clean();
    cases::fallbacks::with_pw_2(1).run().assert_clean();
}

#[test]
fn an_overloaded_node_refuses_some_requests_and_serves_the_rest() {
    cases::flood::simulation(1).run().assert_clean();
}

#[test]
fn a_flood_of_one_host_fails_no_request_of_another_host() {
    cases::flood::beside_a_bystander(1).run().assert_clean();
}

#[test]
fn a_node_does_not_cover_in_flight_dots_that_it_lost_to_corruption() {
    assert_clean(cases::lost_dots::simulation);
}

#[test]
fn a_restarted_coordinator_ignores_replies_to_its_previous_incarnation() {
    assert_clean(cases::late_answers::simulation);
}

#[test]
fn a_superseded_value_stays_superseded_though_the_later_clock_is_slow() {
    assert_clean(cases::last_writers::simulation);
    assert_clean(cases::last_writers::through_a_slow_clock);
    assert_clean(cases::last_writers::across_a_partition);
}

#[test]
fn an_unresponsive_peer_blocks_only_the_requests_within_its_credits() {
    cases::credits::unresponsive_peer(1).run().assert_clean();
}

#[test]
fn forwarded_requests_do_not_use_the_credits_for_replica_requests() {
    cases::credits::forwards_to_unresponsive_peer(1).run().assert_clean();
}

#[test]
fn a_power_cut_of_all_nodes_loses_only_unsynced_writes_of_a_buffered_bucket() {
    let mut lost = 0;
    for seed in 1..=3 {
        let report = cases::power_cuts::with_unsynced_writes(seed).run();
        report.assert_clean();
        let history = &report.history;
        let acknowledged = history.writes.iter().filter(|write| write.acknowledged_at().is_some());
        let gone: Vec<_> = acknowledged.filter(|write| history.last[&write.key].is_empty()).collect();
        assert!(gone.iter().all(|write| !write.synced), "{gone:?}");
        lost += gone.len();
    }
    assert!(lost > 0, "a power cut took nothing that was acknowledged");
}

#[test]
fn a_listing_includes_keys_that_one_owner_missed_and_skips_none_between_pages() {
    let report = cases::listings::with_stale_owner(1).run();
    report.assert_clean();
    assert!(report.history.pages.len() > 12);
}

#[test]
fn a_listing_shows_no_deleted_key_and_no_old_value_of_an_owner_that_was_away() {
    assert_clean(cases::listings::after_missed_deletes);
}

#[test]
fn a_corrupt_record_is_repaired_before_it_accepts_new_writes() {
    assert_clean(cases::corruption::simulation);
}

#[test]
fn a_buffered_bucket_does_not_acknowledge_writes_queued_on_stuck_disks() {
    for seed in seeds() {
        let report = cases::power_cuts::with_queued_writes(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        assert!(happened["a write of unknown outcome"] > 0);
    }
}

#[test]
fn a_listing_reports_partitions_without_a_quorum_as_incomplete() {
    let report = cases::listings::with_one_owner_up(1).run();
    report.assert_clean();
    let happened = &report.history.happened;
    assert!(happened["a listing that too few owners answered"] > 3);
}

#[test]
fn a_listing_of_one_bucket_shows_no_key_of_another() {
    let report = cases::listings::with_two_buckets(1).run();
    report.assert_clean();
    assert!(report.history.pages.len() > 4);
}

#[test]
fn a_put_if_absent_through_a_stale_owner_is_refused() {
    cases::conditional_puts::simulation(1).run().assert_clean();
}

#[test]
fn a_delete_through_an_owner_that_never_had_the_value_deletes_it() {
    let report = cases::deletes::simulation(1).run();
    report.assert_clean();
    assert!(report.history.last.values().all(BTreeSet::is_empty));
}

#[test]
fn a_retried_put_needs_its_quorum_like_the_first_attempt() {
    let report = cases::retry_quorum::simulation(1).run();
    report.assert_clean();
    assert_eq!(report.history.happened["a write of unknown outcome"], 2);
}

#[test]
fn a_retried_value_stays_deleted_when_the_node_with_the_first_attempt_is_back() {
    for seed in seeds() {
        let report = cases::retries::deleted_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(BTreeSet::is_empty));
    }
}

#[test]
fn a_retried_value_stays_replaced_when_the_node_with_the_first_attempt_is_back() {
    for seed in seeds() {
        let report = cases::retries::replaced_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(|last| last.len() == 1));
    }
}

#[test]
fn a_forwarded_write_past_its_deadline_resurrects_no_value() {
    cases::retries::stalled_forward(1).run().assert_clean();
}

#[test]
fn both_attempts_of_a_retried_put_merge_into_one_value() {
    for seed in seeds() {
        let report = cases::retries::live_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(|last| last.len() == 1));
    }
}

#[test]
fn a_read_with_the_context_of_a_delete_never_returns_the_deleted_value() {
    let missed = cases::deletes::read_of_stale_owner(1).run();
    let forgot = cases::deletes::read_after_unsynced_delete(1).run();
    let passed = cases::deletes::before_a_put_of_another_client(1).run();
    for report in [missed, forgot, passed] {
        report.assert_clean();
        let mut mine = report.history.reads.iter().filter(|read| read.client == "alice");
        let shown = mine.next().and_then(|read| read.ended.clone()?.with);
        assert!(shown.is_none_or(|shown| shown.is_empty()));
    }
}

#[test]
fn a_last_writer_wins_delete_with_an_old_context_keeps_newer_values() {
    cases::deletes::with_an_old_context(1).run().assert_clean();
}

#[test]
fn a_corrupt_record_does_not_block_a_rebuild() {
    assert_clean(cases::lost_stores::rolled_back_and_corrupt_store);
}

#[test]
fn the_context_of_an_attempt_that_all_owners_have_lost_covers_its_retry() {
    assert_clean(cases::power_cuts::after_read_of_first_attempt);
}

#[test]
fn a_rebuild_recovers_in_flight_writes_that_the_lost_store_acknowledged() {
    assert_clean(cases::lost_stores::wipe_during_first_write);
    assert_clean(cases::lost_stores::wipe_during_write);
}

#[test]
fn a_difference_that_the_key_logs_lack_is_repaired_by_its_leaf() {
    cases::large_stores::difference_beyond_the_key_logs(1).run().assert_clean();
}

#[test]
fn a_repair_by_key_logs_removes_a_value_that_the_peers_have_purged() {
    cases::large_stores::old_copy_after_a_purge(1).run().assert_clean();
}

#[test]
fn a_local_index_finds_an_item_whose_move_was_never_chosen() {
    cases::dynamodb::unfinished_moves_in_a_local_index(1).run().assert_clean();
}

#[test]
fn a_local_index_finds_an_item_whose_transaction_is_not_resolved_yet() {
    cases::dynamodb::intent_in_a_local_index(1).run().assert_clean();
}

#[test]
fn a_transaction_with_several_conflicts_commits_under_key_locks() {
    cases::transactions::locks_after_conflicts(1).run().assert_clean();
}

#[test]
fn a_query_skips_dead_ranges_with_any_node_down_and_finds_later_writes_in_them() {
    cases::dead_ranges::queue_behind_its_tombstones(1).run().assert_clean();
}

#[test]
fn a_client_follows_the_progress_of_a_query_to_a_full_page() {
    cases::dead_ranges::page_in_several_requests(1).run().assert_clean();
}

#[test]
fn a_query_that_accepts_no_progress_gets_a_full_page() {
    cases::dead_ranges::full_page_without_progress(1).run().assert_clean();
}

#[test]
fn a_query_settles_an_unfinished_delete_in_the_dead_range_of_another_owner() {
    cases::dead_ranges::unfinished_delete_among_confirmed_ones(1).run().assert_clean();
}

#[test]
fn tombstones_are_purged_while_the_scrub_is_paused() {
    cases::large_stores::deletes_without_the_scrub(1).run().assert_clean();
}

#[test]
fn an_erasure_waits_for_the_deletes_that_an_owner_has_missed() {
    let report = cases::large_stores::erasure_beside_a_stale_owner(1).run();
    report.assert_clean();
    assert!(report.history.happened.contains_key("a store that has ended an erasure"));
}

#[test]
fn an_erasure_ends_on_a_fallback_that_has_had_a_corrupt_record() {
    let report = cases::large_stores::erasure_after_a_corrupt_hint(1).run();
    report.assert_clean();
    assert!(report.history.happened.contains_key("a store that has ended an erasure"));
}
