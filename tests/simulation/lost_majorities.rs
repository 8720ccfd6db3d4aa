//! The cluster goes on without members that are lost for good, though they are a majority.

use crate::cases::lost_majorities;
use crate::seeds::seeds;

#[test]
fn a_minority_starts_a_new_lineage_and_force_removed_nodes_exit_on_return() {
    for seed in seeds() {
        let report = lost_majorities::force_removed_nodes_return(seed).run();
        report.assert_clean();
        let ended = report.history.happened.get("a lost node that has ended");
        assert!(ended.is_some_and(|ended| *ended >= 2), "{ended:?}");
    }
}

#[test]
fn halves_that_force_removed_each_other_stay_separate_lineages() {
    for seed in seeds() {
        let report = lost_majorities::split_brain(seed).run();
        report.assert_clean();
    }
}

#[test]
fn members_that_return_after_a_failed_force_remove_stay_members() {
    let mut failed = 0;
    for seed in 1..=6 {
        let report = lost_majorities::return_after_failed_force_remove(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        failed += u32::from(happened.contains_key("a lineage that did not begin"));
    }
    assert!(failed > 0, "each commit has succeeded");
}

#[test]
fn keys_with_one_surviving_owner_are_served_before_the_rebalance_ends() {
    for seed in seeds() {
        let report = lost_majorities::one_surviving_owner(seed).run();
        report.assert_clean();
    }
}

#[test]
fn fallback_writes_for_force_removed_owners_are_read_before_the_rebalance_ends() {
    for seed in seeds() {
        let report = lost_majorities::newer_writes_on_fallbacks(seed).run();
        report.assert_clean();
    }
}

#[test]
fn registers_are_refused_after_two_lost_disks_until_an_operator_accepts_the_loss() {
    for seed in seeds() {
        lost_majorities::lock_on_two_lost_disks(seed).run().assert_clean();
    }
}
