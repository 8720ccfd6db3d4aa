//! Real actors, real codec and real clients in one process, over loopback, on stores in memory.

#![allow(clippy::unwrap_used)] // A test that can't go on says so by panicking.

mod bad_input;
mod blocked_extension;
mod bound_ports;
mod cluster;
mod consuming_extension;
mod crowded_extension;
mod crowded_node;
mod duplicate_node;
mod extensions;
mod failing_extension;
mod harm;
mod large_records;
mod missed_buckets;
mod raw;
mod supervision;
mod three_nodes;
mod versions;
mod wrong_clocks;
