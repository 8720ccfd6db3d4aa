//! The durable store of Cartwheel's replicas, on RocksDB.
//!
//! ```text
//!   shards ── submit ─► queue ─► commit thread: one write for all queued batches,
//!                                one sync if any needs it ──► completions
//!          ── load ───► queue ─► two readers, many values at a time ──► completions
//!          ── peek ───► block cache and memtables, on the shard's own thread
//! ```
//!
//! The store implements the contract of `cartwheel::store`, and treats records as opaque bytes. After the first failed
//! write or sync, the store refuses all work until it is reopened.

mod commit;
mod commit_number;
mod compaction_backlog;
mod compaction_throttle;
mod compaction_urgency;
mod cpu_yield;
mod creation;
mod directory;
mod disk_watch;
mod dropped;
mod engine;
mod file_system;
mod format;
mod health;
mod ingestion;
mod journal;
mod level_0;
mod level_size;
mod library;
mod log_check;
mod loss;
mod maintenance;
mod offline;
mod open_error;
mod packs;
mod readers;
mod reclaim;
mod rocks_store;
mod staging;
mod stats;
mod synced_mark;
mod table_check;
mod table_compression;
mod table_limits;
mod tuning;

pub use directory::{holds_store, is_open};
pub use file_system::file_system_of;
pub use library::Library;
pub use offline::OfflineStore;
pub use open_error::{OpenError, is_disk_full};
pub use rocks_store::{OpenOptions, RocksStore};
pub use staging::STAGED_BYTES_MIN;
