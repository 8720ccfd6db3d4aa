//! The pace of compactions, and the compactions that reclaim space.

pub mod backlog;
pub mod blob_gc;
pub mod cpu_yield;
pub mod level_0;
pub mod reclaim;
pub(crate) mod requested;
pub mod throttle;
