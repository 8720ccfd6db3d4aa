//! The numbers of coordinator starts, unique within a process.

use std::sync::atomic::{AtomicU32, Ordering};

use cartwheel::failpoints::{self, PlantedBug};

#[derive(Debug, Default)]
pub struct StartNumbers(AtomicU32);

impl StartNumbers {
    pub fn next(&self) -> u32 {
        if failpoints::is_planted(PlantedBug::ReuseOperationIds) { 0 } else { self.0.fetch_add(1, Ordering::Relaxed) }
    }
}
