//! The core of Cartwheel: it decides, and does nothing else.
//!
//! No IO, no clock, no threads, no randomness of its own: time and random numbers are
//! arguments, and every machine in here takes inputs and gives effects.

pub mod admission;
pub mod background;
pub mod bucket;
pub mod clock_offset;
pub mod cluster;
pub mod config;
pub mod coordination;
pub mod counters;
pub mod entropy;
pub mod extension;
pub mod failpoints;
pub mod failure;
pub mod fixed_settings;
pub mod gc;
pub mod health;
pub mod hints;
pub mod key;
pub mod layout;
pub mod limits;
pub mod listing;
pub mod membership;
pub mod merkle;
pub mod message;
pub mod node;
pub mod quorum;
pub mod repair;
pub mod replica;
pub mod ring;
pub mod store;
pub mod time;
pub mod transfer;
pub mod util;
pub mod version;
