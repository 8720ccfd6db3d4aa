//! Requests beside a sick node or a cut link.

use cartwheel_simulation::GrayFault;

use crate::cases::gray_failures;
use crate::seeds::{assert_clean, seeds};

/// Runs all faults before it fails: which faults are red says much about the cause.
fn assert_all_faults_are_hidden(nodes: u64) {
    let mut red = Vec::new();
    for seed in seeds() {
        for fault in GrayFault::ALL {
            let run = || _ = gray_failures::one_sick_node(seed, nodes, fault).run().assert_clean();
            if std::panic::catch_unwind(run).is_err() {
                red.push((fault, seed));
            }
        }
    }
    assert!(red.is_empty(), "these faults and seeds are red: {red:?}");
}

#[test]
fn one_sick_node_of_three_delays_no_request_at_the_others() {
    assert_all_faults_are_hidden(3);
}

#[test]
fn one_sick_node_of_five_delays_no_request_at_the_others() {
    assert_all_faults_are_hidden(5);
}

#[test]
fn distant_zones_increment_one_register_across_a_cut_link() {
    assert_clean(gray_failures::cut_link_between_zones);
}

#[test]
fn a_watch_begins_without_a_sick_node_and_later_reports_none_of_its_old_changes() {
    assert_clean(gray_failures::watches_begin_beside_a_sick_node);
}
