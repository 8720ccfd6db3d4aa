//! The core of Cartwheel: all decisions, as pure state machines.
//!
//! The core does no I/O, reads no clock, starts no threads and has no randomness of its own. Time and random numbers
//! are arguments, and every state machine takes inputs and returns effects.

pub mod admission;
pub mod auth;
pub mod background;
pub mod bucket;
pub mod cdc;
pub mod clock_offset;
pub mod cluster;
pub mod config;
pub mod coordination;
pub mod crdt;
pub mod extension;
pub mod failure;
pub mod feed;
pub mod gc;
pub mod health;
pub mod hints;
pub mod layout;
pub mod listing;
pub mod membership;
pub mod merkle;
pub mod message;
pub mod query;
pub mod quorum;
pub mod register;
pub mod repair;
pub mod replica;
pub mod retries;
pub mod ring;
pub mod store;
pub mod transaction;
pub mod transfer;
pub mod usage;
pub mod util;
pub mod version;

pub use cartwheel_wire::{
    counters, entropy, failpoints, fixed_settings, history_buckets, key, keyspace, limits, map, node, table,
    table_buckets, text, time, units,
};
