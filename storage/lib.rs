//! The durable store of Cartwheel's replicas, on RocksDB.
//!
//! ```text
//!   shards ── submit ─► queue ─► a commit thread for two shards: one write for all its queued
//!                                batches, and one sync that the threads share ──► completions
//!          ── load ───► queue ─► a reader for each shard, or more, many values at a time ──► completions
//!          ── peek ───► block cache and memtables, on the shard's own thread
//! ```
//!
//! The store implements the contract of `cartwheel::store`, and treats records as opaque bytes. After the first failed
//! write or sync, the store refuses all work until it is reopened.

mod blob_file;
mod blobs;
mod commit;
mod compaction;
mod disk_watch;
mod engine;
mod file_system;
mod health;
mod ingestion;
mod io_wait;
mod maintenance;
mod open;
mod packs;
mod readers;
mod rocks_store;
mod staging;
mod stats;
mod table_limits;
mod tuning;

pub use file_system::file_system_of;
pub use open::directory::{VERSION_MARK, holds_store, is_open, mark_version, marked_version, needs_migration};
pub use open::error::{OpenError, is_disk_full};
pub use open::library::Library;
pub use open::offline::OfflineStore;
pub use rocks_store::{OpenOptions, RocksStore};
pub use staging::STAGED_BYTES_MIN;
pub use tuning::BLOB_BYTES_MIN;
