//! Campaigns: many seeds of the random mix, on as many threads as one likes.
//!
//! A run lives on one thread from its beginning to its end, and panics are counted by thread, so runs don't meet. Only
//! a planted bug is planted for the whole process.

mod sometimes;
mod swarm;
mod totals;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, PoisonError};
use std::thread;

use crate::report::Report;
use crate::simulation::Simulation;

pub use swarm::{simulation, simulation_of, simulation_with};
pub use totals::Totals;

/// Runs the simulation of each seed, on so many threads. `done` sees the reports in any order.
pub fn campaign(
    seeds: Range<u64>,
    threads: usize,
    simulation: impl Fn(u64) -> Simulation + Sync,
    done: impl Fn(&Report) + Sync,
) -> Totals {
    let (seeds, totals) = (Mutex::new(seeds), Mutex::new(Totals::default()));
    let next = || seeds.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || {
        while let Some(seed) = next() {
            let report = catch_unwind(AssertUnwindSafe(|| simulation(seed).run())).unwrap_or_else(|panic| {
                eprintln!("seed {seed} has panicked");
                resume_unwind(panic)
            });
            done(&report);
            totals.lock().unwrap_or_else(PoisonError::into_inner).add(report);
        }
    };
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    totals.into_inner().unwrap_or_else(PoisonError::into_inner)
}
