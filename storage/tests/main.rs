//! RocksStore on real disks: the contract of every store, and failures specific to disks.
#![allow(clippy::unwrap_used, reason = "a suite: what it does outside of test functions may panic too")]

mod bad_block;
mod blobs;
mod broken_disk;
mod bulk;
mod child;
mod closing;
mod compression;
#[path = "../../tests/store/contract/mod.rs"]
mod contract;
mod damaged_log;
mod every_key;
mod flipped_bytes;
mod full_disk;
mod kill;
mod log_gaps;
mod lost_logs;
mod open_files;
mod opening;
mod partition_keys;
mod power_cut;
mod removals;
mod rocks;
mod strace;
mod sync_order;
mod writers;
