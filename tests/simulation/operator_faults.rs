//! Faults that operators cause or meet: directories, disks, clocks, and changes of the layout that go wrong.

use cartwheel_simulation::Simulation;

use crate::cases;
use crate::seeds::seeds;

fn holds(case: fn(u64) -> Simulation) {
    for seed in seeds() {
        case(seed).run().assert_clean();
    }
}

#[test]
fn a_directory_that_returns_after_its_origins_were_closed_erases_nothing() {
    holds(cases::returning_stores::after_their_origins_were_closed);
}

#[test]
fn a_directory_without_its_logs_erases_nothing() {
    holds(cases::returning_stores::without_their_logs);
}

#[test]
fn the_first_attempt_of_a_retried_put_stays_deleted_on_a_busy_key() {
    holds(cases::retries::of_a_value_on_a_busy_key);
}

#[test]
fn a_delete_with_the_context_of_a_minority_covers_the_retry() {
    holds(cases::retries::of_a_value_that_a_minority_has_shown);
}

#[test]
fn a_change_onto_dead_nodes_is_cancelled() {
    holds(cases::dying_changes::onto_dead_nodes);
}

#[test]
fn a_node_that_is_down_gets_partitions_only_by_force() {
    holds(cases::dying_changes::onto_a_node_that_is_down);
}

#[test]
fn documented_commands_restore_service_after_any_deaths_in_a_change() {
    holds(cases::dying_changes::at_random);
}

#[test]
fn full_disks_refuse_puts_while_gets_and_deletes_go_on() {
    holds(cases::full_disks::of_one_owner_and_then_of_two);
}

#[test]
fn a_transfer_waits_for_disk_space() {
    holds(cases::full_disks::of_a_node_that_joins);
}

#[test]
fn an_attempt_in_a_paused_node_replaces_no_later_put() {
    holds(cases::wrong_stamps::of_a_paused_node);
}

#[test]
fn a_lone_clock_that_is_ahead_wins_over_no_later_put() {
    holds(cases::wrong_stamps::of_a_lone_clock);
}

#[test]
fn a_put_wins_over_an_earlier_one_with_a_stamp_from_the_future() {
    holds(cases::wrong_stamps::of_all_clocks);
}

#[test]
fn a_put_is_stamped_later_than_a_context_from_the_future() {
    holds(cases::wrong_stamps::in_a_context);
}
