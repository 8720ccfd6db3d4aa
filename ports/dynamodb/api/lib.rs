//! The requests and replies of the DynamoDB API, over a [`Store`].
//!
//! A request is checked in full before the store changes anything. The messages are DynamoDB's, with their
//! misspellings, since programs match them.

mod backups;
mod batches;
mod capacity;
mod constraints;
mod create_table;
mod description;
mod error;
mod expressions;
mod key_definitions;
#[cfg(any(test, feature = "memory"))]
pub mod memory;
mod operations;
mod page;
mod page_request;
mod reply;
mod settings;
mod single_items;
mod store;
mod stream_names;
mod stream_records;
mod stream_shards;
mod streams;
mod table_names;
mod tables;
mod tags;
#[cfg(test)]
mod tests;
mod transactions;
mod update_table;

pub use error::{Error, ErrorName};
pub use operations::{OPERATIONS, Operation, run};
pub use page::MAX_PAGE_BYTES;
pub use store::{
    Access, Changes, ClientToken, ClosedLog, Position, Range, Read, Store, StoredItem, Table, TableSize, Tags,
    Transacted, Wants,
};
