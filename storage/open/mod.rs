//! Opening a store: its directory, its format, and the checks of its files.

pub mod directory;
pub mod error;
pub mod library;
pub mod log_check;
pub mod loss;
pub mod migration;
pub mod offline;
