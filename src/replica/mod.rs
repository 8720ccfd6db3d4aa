//! Replica: one shard's copy of the slices it holds.
//!
//! ```text
//!   Command ─► [ loading? queue ] ─► record from pipeline or store ─► policy ─► reply, once durable
//!                                                                       └─► pipeline ─► batch ─► reply
//! ```
//!
//! - `policy` decides the result of a command for a record, and mints dots.
//! - `pipeline` holds records that are not written yet; every later command sees them there. It alone
//!   fills write batches.
//! - `loads` keeps commands in order while their record is loaded from disk.
//!
//! If a shard may have lost a record with a dot that the shard minted, the shard draws a new origin before minting
//! again (REPLICATION.md, "Origins and dots").

mod acceptor;
mod ballot_cache;
mod bulk;
mod cache;
mod command;
mod condition;
mod data_types;
mod dead_ranges;
mod disk_space;
mod finished;
mod found;
mod hints;
mod holds;
mod key_promises;
mod large_reads;
pub mod list_messages;
mod listings;
mod loads;
mod local_indexes;
mod logging;
mod machine;
mod merge;
pub mod messages;
mod mint;
mod overlay;
mod pipeline;
mod policy;
mod pruning;
mod queries;
pub mod query_messages;
mod reply;
mod shown_siblings;
mod sizes;
mod write;

pub use command::{
    Action, BulkStep, ClientWrite, Command, Delivery, Effect, Prepared, Promised, PulledRecord, ReplicaReply, Terms,
    Update, WriteResult,
};
pub use key_promises::KeyPromises;
pub use listings::ListStart;
pub use local_indexes::LocalIndexes;
pub use machine::Replica;
pub use queries::{DeadRangeCheck, OwnerQuery};
pub use reply::RecordReply;
pub use reply::Summary;
pub(crate) use shown_siblings::{ShownSiblings, siblings_of};
