//! The cluster goes on without members that are lost for good, though they are a majority.

use crate::cases::lost_majorities;
use crate::seeds::seeds;

#[test]
fn a_minority_goes_on_and_the_lost_ones_end_when_they_come_back() {
    for seed in seeds() {
        let report = lost_majorities::that_come_back(seed).run();
        report.assert_clean();
        let ended = report.history.happened.get("a lost node that has ended");
        assert!(ended.is_some_and(|ended| *ended >= 2), "{ended:?}");
    }
}

#[test]
fn halves_that_have_gone_on_without_each_other_stay_apart() {
    for seed in seeds() {
        let report = lost_majorities::that_are_cut_off_and_go_on_as_well(seed).run();
        report.assert_clean();
    }
}

#[test]
fn lost_members_that_are_back_before_the_others_go_on_stay() {
    let mut failed = 0;
    for seed in 1..=6 {
        let report = lost_majorities::that_are_back_before_the_others_go_on(seed).run();
        report.assert_clean();
        let happened = &report.history.happened;
        failed += u32::from(happened.contains_key("a lineage that did not begin"));
    }
    assert!(failed > 0, "each commit has succeeded");
}

#[test]
fn keys_of_which_one_owner_is_left_are_served_before_their_data_has_moved() {
    for seed in seeds() {
        let report = lost_majorities::that_leave_one_owner(seed).run();
        report.assert_clean();
    }
}

#[test]
fn what_fallbacks_took_for_lost_owners_is_found_before_the_data_has_moved() {
    for seed in seeds() {
        let report = lost_majorities::whose_fallbacks_have_newer_writes(seed).run();
        report.assert_clean();
    }
}
