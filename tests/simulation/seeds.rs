//! How many seeds a directed scenario runs.

use std::ops::RangeInclusive;

use cartwheel_simulation::Simulation;

/// The first seed, since a scenario fixes its faults and their order. `make scenarios RUNS=20` asks for more.
pub fn seeds() -> RangeInclusive<u64> {
    let asked = std::env::var("CARTWHEEL_SEEDS");
    1..=asked.map_or(1, |seeds| seeds.parse().expect("a number of seeds"))
}

/// Runs a scenario with each of the [`seeds`].
pub fn assert_clean(scenario: fn(u64) -> Simulation) {
    for seed in seeds() {
        scenario(seed).run().assert_clean();
    }
}
