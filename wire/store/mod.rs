//! What a node reports of its store.

mod age;
mod disk_usage;

pub use age::StoreAge;
pub use disk_usage::{DiskPressure, DiskUsage};
