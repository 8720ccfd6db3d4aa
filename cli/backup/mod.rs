//! Backup and restore (docs/BACKUP.md, decision 80).
//!
//! ```text
//!   backup:   nodes ─► prepare (hints, repair) ─► create ─► slice_reader ─► repository
//!   restore:  repository ─► verify ─► restore ─► slice_writer ─► every owner
//! ```
//!
//! `manifest`, `slice_index`, `leaves` and `coverage` decide without IO.

mod coverage;
mod create;
mod directory;
mod error;
mod leaves;
mod location;
mod manifest;
mod meter;
mod nodes;
mod prepare;
mod prune;
mod repository;
mod restore;
mod slice_index;
mod slice_reader;
mod slice_writer;
mod verify;

pub use create::{BackupOptions, create};
pub use error::BackupError;
pub use manifest::Summary;
pub use meter::{Totals, rate};
pub use prune::prune;
pub use repository::Repository;
pub use restore::{RestoreOptions, restore};
pub use verify::verify;
