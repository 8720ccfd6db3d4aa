//! The cases by which planted bugs are seen, without any bug.

use std::collections::BTreeSet;

use crate::cases;
use crate::seeds::seeds;

#[test]
fn two_nodes_with_copies_of_one_data_directory_are_one_too_many_and_the_second_ends() {
    for seed in seeds() {
        let report = cases::twins::simulation(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        assert!(happened.contains_key("a second opening that was refused"));
        assert!(happened.contains_key("a second opening that served nobody"));
    }
}

#[test]
fn an_owner_that_answers_behind_the_others_is_repaired_though_nobody_waits() {
    cases::stragglers::simulation(1).run().assert_clean();
}

#[test]
fn an_owner_that_was_away_gets_what_it_has_missed_though_nobody_reads_it() {
    for seed in seeds() {
        cases::hints::of_a_cut_off_owner(seed).run().assert_clean();
        cases::hints::of_killed_coordinators(seed).run().assert_clean();
        cases::hints::of_a_writer_that_goes_on(seed).run().assert_clean();
    }
}

#[test]
fn a_delete_is_remembered_until_every_owner_has_seen_it() {
    for seed in seeds() {
        cases::deletes::that_an_owner_misses(seed).run().assert_clean();
    }
}

#[test]
fn a_peer_that_has_not_all_that_it_knows_of_makes_nobody_forget_it() {
    for seed in seeds() {
        cases::clocks::of_a_writer_whose_disk_is_stuck(seed).run().assert_clean();
        cases::clocks::of_a_peer_with_a_corrupt_record(seed).run().assert_clean();
        cases::clocks::of_an_owner_that_has_lost_a_record(seed).run().assert_clean();
        cases::clocks::of_an_owner_that_has_missed_a_sibling(seed).run().assert_clean();
    }
}

#[test]
fn an_origin_is_closed_once_nobody_has_a_write_of_it_that_others_lack() {
    for seed in seeds() {
        cases::clocks::of_an_origin_with_a_write_on_a_fallback(seed).run().assert_clean();
        cases::clocks::of_an_origin_in_use(seed).run().assert_clean();
    }
}

#[test]
fn a_node_that_has_lost_its_disk_or_found_an_old_copy_does_not_reply_before_it_has_merged_enough_owners() {
    for seed in seeds() {
        cases::lost_stores::that_are_empty(seed).run().assert_clean();
        cases::lost_stores::that_were_replaced(seed).run().assert_clean();
        cases::lost_stores::that_are_older(seed).run().assert_clean();
    }
}

#[test]
fn fallbacks_take_writes_for_owners_that_are_down_and_hand_them_over() {
    for seed in seeds() {
        cases::fallbacks::of_all_owners(seed).run().assert_clean();
        cases::fallbacks::that_write_again(seed).run().assert_clean();
        cases::fallbacks::of_a_writer_that_goes_on(seed).run().assert_clean();
    }
}

#[test]
fn an_owner_and_its_fallback_are_one_place_and_a_fallback_is_no_owner() {
    cases::fallbacks::of_a_slow_owner(1).run().assert_clean();
    cases::fallbacks::where_owners_are_required(1).run().assert_clean();
}

#[test]
fn of_more_than_a_node_can_have_under_way_some_is_refused_and_the_rest_is_served() {
    cases::flood::simulation(1).run().assert_clean();
}

#[test]
fn a_node_that_has_forgotten_dots_on_their_way_does_not_claim_them() {
    for seed in seeds() {
        cases::forgotten::simulation(seed).run().assert_clean();
    }
}

#[test]
fn an_answer_to_an_earlier_life_of_a_coordinator_counts_for_nothing() {
    for seed in seeds() {
        cases::late_answers::simulation(seed).run().assert_clean();
    }
}

#[test]
fn what_a_later_writer_has_replaced_stays_replaced_though_its_clock_is_slow() {
    for seed in seeds() {
        cases::last_writers::simulation(seed).run().assert_clean();
        cases::last_writers::through_a_slow_clock(seed).run().assert_clean();
        cases::last_writers::on_both_sides_of_a_cut(seed).run().assert_clean();
    }
}

#[test]
fn a_node_that_answers_nothing_holds_up_no_more_than_its_own_credits() {
    cases::credits::of_one_peer(1).run().assert_clean();
}

#[test]
fn requests_that_are_handed_on_leave_a_peer_its_credits_for_replicas() {
    cases::credits::of_each_class(1).run().assert_clean();
}

#[test]
fn a_power_cut_of_all_takes_what_a_buffered_bucket_had_not_synced_and_no_synced_copy() {
    let mut lost = 0;
    for seed in 1..=3 {
        let report = cases::power_cuts::of_unsynced(seed).run();
        report.assert_clean();
        let history = &report.history;
        let acknowledged = history.writes.iter().filter(|write| write.acknowledged_at().is_some());
        let gone = acknowledged.filter(|write| history.last[&write.key].is_empty());
        let gone: Vec<_> = gone.collect();
        assert!(gone.iter().all(|write| !write.synced), "{gone:?}");
        lost += gone.len();
    }
    assert!(lost > 0, "a power cut took nothing that was acknowledged");
}

#[test]
fn a_listing_shows_what_an_owner_has_missed_and_leaves_nothing_out_between_pages() {
    let report = cases::listings::of_what_was_missed(1).run();
    report.assert_clean();
    assert!(report.history.pages.len() > 12);
}

#[test]
fn what_a_corrupt_record_held_is_back_before_it_takes_anything_else() {
    for seed in seeds() {
        cases::corruption::simulation(seed).run().assert_clean();
    }
}

#[test]
fn what_stuck_disks_have_only_queued_is_not_acknowledged_in_a_buffered_bucket_either() {
    for seed in seeds() {
        let report = cases::power_cuts::of_queued(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        assert!(happened["a write of unknown outcome"] > 0);
    }
}

#[test]
fn a_page_says_of_which_partitions_too_few_owners_have_answered() {
    let report = cases::listings::of_one_owner(1).run();
    report.assert_clean();
    let happened = &report.history.happened;
    assert!(happened["a listing that too few owners answered"] > 3);
}

#[test]
fn a_listing_of_one_bucket_shows_no_key_of_another() {
    let report = cases::listings::of_two_buckets(1).run();
    report.assert_clean();
    assert!(report.history.pages.len() > 4);
}

#[test]
fn a_blind_put_through_an_owner_that_missed_the_key_is_refused_where_conflicts_are() {
    cases::blind_puts::simulation(1).run().assert_clean();
}

#[test]
fn a_delete_through_an_owner_that_never_had_the_value_deletes_it() {
    let report = cases::deletes::simulation(1).run();
    report.assert_clean();
    assert!(report.history.last.values().all(BTreeSet::is_empty));
}

#[test]
fn a_put_that_is_sent_again_needs_its_quorum_like_the_first_time() {
    let report = cases::repeats::simulation(1).run();
    report.assert_clean();
    assert_eq!(report.history.happened["a write of unknown outcome"], 2);
}

#[test]
fn a_retried_value_stays_deleted_when_the_node_with_the_first_attempt_is_back() {
    for seed in seeds() {
        let report = cases::retries::of_a_deleted_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(BTreeSet::is_empty));
    }
}

#[test]
fn a_retried_value_stays_replaced_when_the_node_with_the_first_attempt_is_back() {
    for seed in seeds() {
        let report = cases::retries::of_a_replaced_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(|last| last.len() == 1));
    }
}

#[test]
fn a_forwarded_write_that_arrives_after_its_deadline_brings_no_value_back() {
    cases::retries::of_a_forward_that_is_stalled(1).run().assert_clean();
}

#[test]
fn both_attempts_of_a_retried_put_are_one_value_when_they_meet() {
    for seed in seeds() {
        let report = cases::retries::of_a_kept_value(seed).run();
        report.assert_clean();
        assert!(report.history.last.values().all(|last| last.len() == 1));
    }
}

#[test]
fn a_read_with_the_context_of_a_delete_never_shows_what_was_deleted() {
    let missed = cases::deletes::of_what_one_owner_missed(1).run();
    let forgot = cases::deletes::of_what_one_owner_forgot(1).run();
    let passed = cases::deletes::before_a_put_of_another_client(1).run();
    for report in [missed, forgot, passed] {
        report.assert_clean();
        let reads = report.history.reads.iter();
        let mut mine = reads.filter(|read| read.client == "alice");
        let shown = mine.next().and_then(|read| read.ended.clone()?.with);
        assert!(shown.is_none_or(|shown| shown.is_empty()));
    }
}

#[test]
fn a_delete_with_an_old_context_leaves_what_is_newer_where_the_last_writer_wins() {
    cases::deletes::with_an_old_context(1).run().assert_clean();
}

#[test]
fn a_corrupt_record_holds_up_no_rebuild() {
    for seed in seeds() {
        cases::lost_stores::that_are_older_and_corrupt(seed).run().assert_clean();
    }
}

#[test]
fn the_context_of_an_attempt_that_all_owners_have_lost_covers_its_retry() {
    for seed in seeds() {
        cases::power_cuts::of_an_attempt_that_was_read(seed).run().assert_clean();
    }
}

#[test]
fn a_rebuild_gets_the_open_writes_that_the_lost_store_has_acknowledged() {
    for seed in seeds() {
        cases::lost_stores::that_count_for_the_first_write(seed).run().assert_clean();
        cases::lost_stores::that_count_for_an_open_write(seed).run().assert_clean();
    }
}
