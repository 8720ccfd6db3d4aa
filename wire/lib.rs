//! The protocol that Cartwheel's clients and nodes share: frames, client messages, and their types and limits.
//!
//! The core crate re-exports each module under the same name. `docs/using/PROTOCOL.md` describes the wire format.
//!
//! Applications use `cartwheel-client`. Only the items that the client re-exports are stable within a major release.

pub mod bucket;
pub mod counters;
pub mod entropy;
#[doc(hidden)]
pub mod failpoints;
pub mod failure;
pub mod fixed_settings;
pub mod history_buckets;
pub mod key;
pub mod keyspace;
pub mod layout;
pub mod limits;
pub mod listing;
pub mod map;
pub mod membership;
pub mod message;
pub mod node;
pub mod quorum;
pub mod store;
pub mod table;
pub mod table_buckets;
pub mod text;
pub mod time;
pub mod units;
pub mod version;
