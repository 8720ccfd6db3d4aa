//! The DynamoDB API of a node (docs/using/DYNAMODB.md).
//!
//! ```text
//!   port: signature, invocation id ─► api/: validation, replies ─► store ─► Gateway ─► the key's proposer: rules
//!                                                                    └────► index entries ◄─ indexer ◄─ change feed
//! ```
//!
//! `items/` and `api/` are crates of their own, which know nothing of a cluster.

mod authentication;
mod errors;
mod history;
mod index_entries;
mod index_page;
mod indexer;
mod invocation;
mod keys;
mod last_key;
mod moved_entries;
mod port;
mod reads;
mod retries;
mod rules;
mod scans;
mod session;
mod signature;
mod store;
mod tables;
mod writes;

pub use indexer::{is_indexer_position, start_indexer};
pub use invocation::command_of;
pub use keys::{entry_keys, item_key, parse_entry};
pub use moved_entries::MovedEntries;
pub use port::start_port;
pub use rules::item_rules;
