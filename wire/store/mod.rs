//! The facts that a node reports about its store.

mod age;
mod disk_usage;

pub use age::StoreAge;
pub use disk_usage::{DiskPressure, DiskUsage};
