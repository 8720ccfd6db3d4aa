//! Linearizable buckets, beyond the random mix.

use crate::cases::interleavings;
use crate::seeds::seeds;

const RUNS_PER_SEED: u64 = 100;

#[test]
fn random_interleavings_of_one_register_are_linearizable() {
    for seed in seeds() {
        let runs = (seed * RUNS_PER_SEED..).take(RUNS_PER_SEED as usize);
        let answered: usize = runs.map(|run| interleavings::run(run).unwrap()).sum();
        assert!(answered as u64 > 50 * RUNS_PER_SEED, "only {answered} calls got a result");
    }
}
