//! Linearizable buckets, beyond the random mix.

use crate::cases::interleavings::{self, Reached, Setting, schedules};
use crate::cases::leases;
use crate::seeds::{assert_clean, seeds};

const RUNS_PER_SEED: u64 = 100;

#[test]
fn random_interleavings_of_one_register_are_linearizable() {
    for seed in seeds() {
        let runs = (seed * RUNS_PER_SEED..).take(RUNS_PER_SEED as usize);
        let answered: usize = runs.map(|run| interleavings::run(run).unwrap()).sum();
        assert!(answered as u64 > 50 * RUNS_PER_SEED, "only {answered} calls got a result");
    }
}

#[test]
fn a_lease_that_is_granted_after_a_suspend_is_not_shorter_than_granted() {
    assert_clean(leases::after_a_suspend);
}

#[test]
fn a_lease_that_is_granted_after_both_clocks_stood_still_is_not_shorter_than_granted() {
    assert_clean(leases::after_a_paused_vm);
}

#[test]
fn a_step_of_the_cluster_time_shortens_no_lease() {
    assert_clean(leases::across_a_step_of_the_cluster_time);
}

#[test]
fn a_new_bucket_takes_writes_at_once_and_gives_higher_tokens() {
    assert_clean(leases::in_new_buckets);
}

#[test]
fn tokens_rise_after_snapshots_of_all_nodes_without_a_verified_time() {
    assert_clean(leases::after_snapshots_of_all_nodes);
}

/// Runs a setting, in which enough calls must get a result, and at least a tenth of the runs must pass `reaches`.
fn assert_linearizable(setting: Setting, reaches: fn(&Reached) -> bool) {
    const RUNS: u64 = 20;
    for seed in seeds() {
        let runs = Vec::from_iter(
            (seed * RUNS..(seed + 1) * RUNS)
                .map(|run| interleavings::run_in(setting, run).expect("a linearizable run")),
        );
        let answered: usize = runs.iter().map(|run| run.results).sum();
        assert!(answered as u64 > 20 * RUNS, "only {answered} calls got a result");
        assert!(runs.iter().filter(|run| reaches(run)).count() as u64 >= RUNS / 10, "{runs:?}");
    }
}

#[test]
fn interleavings_with_purged_tombstones_are_linearizable() {
    assert_linearizable(Setting::TombstoneGc, |run| run.purges > 0);
}

#[test]
fn interleavings_with_cancelled_layout_changes_are_linearizable() {
    assert_linearizable(Setting::Cancel, |run| run.epoch >= 4 && run.epoch.is_multiple_of(2));
}

#[test]
fn interleavings_with_proposers_that_catch_up_are_linearizable() {
    assert_linearizable(Setting::CatchUp, |run| run.catch_ups > 0);
}

#[test]
fn interleavings_of_five_owners_are_linearizable() {
    assert_linearizable(Setting::FiveOwners, |run| run.results > 50);
}

#[test]
fn interleavings_with_force_removed_owners_are_linearizable() {
    assert_linearizable(Setting::ForceRemoval, |run| run.epoch.is_multiple_of(2));
}

#[test]
fn directed_interleavings_are_linearizable() {
    for seed in seeds() {
        for (number, schedule) in schedules::ALL.iter().enumerate() {
            schedule(seed).unwrap_or_else(|first| panic!("schedule {number}, seed {seed}: {first}"));
        }
    }
}

#[test]
fn a_cached_ballot_confirms_no_overwritten_value() {
    crate::seeds::assert_clean(crate::cases::cached_ballots::read_at_a_stale_owner);
}
