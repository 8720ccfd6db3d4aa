//! The core of Cartwheel: all decisions, as pure state machines.
//!
//! The core does no I/O, reads no clock, starts no threads and has no randomness of its own. Time and random numbers
//! are arguments, and every state machine takes inputs and returns effects.

pub mod admission;
pub mod anti_entropy;
pub mod background;
pub mod bucket;
pub mod cluster;
pub mod config;
pub mod consensus;
pub mod coordination;
pub mod feed;
pub mod gossip;
pub mod hints;
mod peer_messages;
pub mod replica;
pub mod ring;
pub mod store;
pub mod util;
pub mod version;

pub use cartwheel_wire::{
    counters, entropy, failpoints, fixed_settings, history_buckets, key, keyspace, limits, map, message, node, table,
    table_buckets, text, time, units,
};
