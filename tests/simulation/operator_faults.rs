//! Faults that operators cause or meet: directories, disks, clocks, and changes of the layout that go wrong.

use cartwheel_simulation::Simulation;

use crate::cases;
use crate::seeds::assert_clean;

fn holds(case: fn(u64) -> Simulation) {
    assert_clean(case);
}

#[test]
fn an_old_data_directory_with_closed_origins_erases_no_write() {
    holds(cases::returning_stores::with_closed_origins);
}

#[test]
fn slice_clocks_stay_bounded_through_restarts() {
    holds(cases::generations::many_restarts);
}

#[test]
fn slice_clocks_stay_bounded_through_power_cuts_of_all_nodes() {
    holds(cases::generations::many_power_cuts);
}

#[test]
fn slice_clocks_stay_bounded_through_restarts_of_a_single_node() {
    holds(cases::generations::many_restarts_alone);
}

#[test]
fn a_data_directory_from_before_the_cluster_grew_is_refused_and_replaces_no_register() {
    holds(cases::single_nodes::copy_that_meets_a_new_node);
}

#[test]
fn a_single_node_serves_no_register_before_it_has_heard_from_a_seed_other_than_itself() {
    holds(cases::single_nodes::leftover_seed);
    holds(cases::single_nodes::own_seed);
}

#[test]
fn an_old_data_directory_of_a_closed_generation_resurrects_nothing_and_loses_no_new_write() {
    holds(cases::generations::old_copy_writes_alone);
    holds(cases::generations::old_copy_replaces_a_value);
}

#[test]
fn a_data_directory_whose_return_would_discard_writes_is_refused() {
    holds(cases::generations::outdated_copy);
    holds(cases::generations::copy_that_runs_ahead);
}

#[test]
fn a_store_that_lost_its_write_ahead_logs_erases_no_write() {
    holds(cases::returning_stores::without_write_ahead_logs);
}

#[test]
fn the_first_attempt_of_a_retried_put_stays_deleted_on_a_busy_key() {
    holds(cases::retries::value_on_busy_key);
}

#[test]
fn a_delete_with_the_context_of_a_minority_read_covers_the_retry() {
    holds(cases::retries::value_from_minority_read);
}

#[test]
fn a_rebalance_onto_dead_nodes_is_cancelled() {
    holds(cases::failed_rebalances::onto_dead_nodes);
}

#[test]
fn a_node_that_is_down_gets_partitions_only_by_force() {
    holds(cases::failed_rebalances::onto_a_node_that_is_down);
}

#[test]
fn documented_commands_restore_service_after_nodes_die_in_a_rebalance() {
    holds(cases::failed_rebalances::at_random);
}

#[test]
fn full_disks_refuse_puts_while_gets_and_deletes_go_on() {
    holds(cases::full_disks::one_owner_then_two);
}

#[test]
fn exhausted_owners_complete_gets_and_take_writes_that_grow_no_record() {
    holds(cases::full_disks::exhausted_owners);
}

#[test]
fn a_bucket_over_its_quota_takes_the_renewal_of_a_lock_by_its_version() {
    holds(cases::full_disks::over_a_quota);
}

#[test]
fn a_dirty_slice_is_cleared_after_the_clock_has_gone_back() {
    holds(cases::full_disks::dirty_slice_by_a_fast_clock);
}

#[test]
fn a_transfer_waits_for_disk_space() {
    holds(cases::full_disks::joining_node);
}

#[test]
fn a_put_delayed_in_a_paused_node_does_not_overwrite_a_later_put() {
    holds(cases::wrong_stamps::paused_node);
}

#[test]
fn a_put_on_a_lone_node_with_a_fast_clock_does_not_win_over_a_later_put() {
    holds(cases::wrong_stamps::lone_fast_clock);
}

#[test]
fn a_put_wins_over_an_earlier_one_with_a_stamp_from_the_future() {
    holds(cases::wrong_stamps::all_clocks_fast);
}

#[test]
fn a_put_is_stamped_later_than_a_context_from_the_future() {
    holds(cases::wrong_stamps::future_stamp_in_context);
}

#[test]
fn an_activation_that_a_member_has_voted_for_is_not_reported_as_refused() {
    holds(cases::undecided_changes::activation);
}

#[test]
fn a_table_deletion_that_a_member_has_voted_for_is_not_reported_as_refused() {
    holds(cases::undecided_changes::table_deletion);
}

#[test]
fn a_commit_that_a_silent_member_has_proposed_is_not_reported_as_refused() {
    holds(cases::undecided_changes::commit_through_a_member);
}

#[test]
fn a_commit_of_zones_that_another_proposal_has_displaced_is_not_acknowledged() {
    holds(cases::undecided_changes::commit_of_zones);
}
