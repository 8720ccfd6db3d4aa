//! The jobs that tidy and measure a node's own store.

mod bucket_sizes;
mod bucket_survey;
pub(crate) mod cleanup;
mod compaction;
mod deleted_buckets;
mod expiry;
mod load_records;
mod local_indexes;

pub use bucket_sizes::{partition_bytes, publish_sizes};
pub use cleanup::cleanup;
pub use compaction::compact;
pub use deleted_buckets::sweep_deleted_buckets;
pub use expiry::expire;
pub use local_indexes::purge_local_removals;
