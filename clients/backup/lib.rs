//! Backup and restore (docs/operating/BACKUP.md).
//!
//! ```text
//!   backup:          nodes ─► prepare (hints, repair) ─► create ─► slice_reader ─► repository ─► Storage
//!   restore:         repository ─► verify ─► restore ─► slice_writer ─► every owner of a new cluster
//!   restore_bucket:  repository ─► verify ─► load ─► a running cluster
//!   follow:          histories ─► change_files ─► repository
//!   restore_history: a bucket and its history ─► load ─► the same cluster
//!   export:          a listing, corrected by instant_reader
//!   undo:            a history ─► conditional puts of old values ─► its bucket
//! ```
//!
//! The crate prints nothing, and asks its [`Host`] for the date. `manifest`, `slice_index`, `leaves` and `coverage`
//! decide without IO.
//!
//! A client drives the backup, so nodes need no credentials for the repository. Backups are ordered by number, since
//! the client's clock may be wrong. A restore reads the backup twice, so that a damaged backup writes nothing.

mod change_copy;
mod change_files;
mod clock_steps;
mod create;
mod error;
mod follow;
mod host;
mod instant_reader;
mod item_value;
mod leaves;
mod load;
mod manifest;
mod meter;
mod nodes;
mod prepare;
mod prune;
mod repository;
mod restore;
mod restore_bucket;
mod restore_history;
mod restore_point;
mod restore_target;
mod segment_buffer;
mod slice_index;
mod slice_reader;
mod slice_records;
mod slice_writer;
mod temporary_history;
mod undo;
mod verify;

pub use change_copy::close_history;
pub use clock_steps::WrongClocks;
pub use create::{BackupOptions, create};
pub use error::BackupError;
pub use follow::Follower;
pub use host::{Event, Files, Host, Storage};
pub use instant_reader::InstantReader;
pub use item_value::{ItemValue, increments, ms_of, now_ms, time_of};
pub use load::{Load, LoadSink, fits_one_request};
pub use manifest::{BackupInstant, Manifest, Summary};
pub use meter::Totals;
pub use nodes::Target;
pub use prune::{PruneOptions, Pruned, delete, prune};
pub use repository::Repository;
pub use restore::{RestoreOptions, Restored, restore};
pub use restore_bucket::{restore_bucket, values_of};
pub use restore_history::{HistoryOptions, RestoredHistory, restore_history};
pub use restore_point::{latest_instant, restore_point};
pub use restore_target::Expired;
pub use temporary_history::TemporaryHistories;
pub use undo::{Damage, Undo, UndoMode, UndoState, UndoneKey};
pub use verify::{Gap, verify};
