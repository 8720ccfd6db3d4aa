//! Linearizable buckets, beyond the random mix.

use crate::cases::{interleavings, leases};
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
