//! The write of an item of a DynamoDB table, as an operation on its register (docs/using/DYNAMODB.md).
//!
//! The core knows nothing of items and expressions: a node is given their [`ItemRules`].

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::client::Sibling;
use crate::message::{Kind, decode};
use crate::table::TableSchema;
use crate::time::WallTime;

/// Pure functions of encoded items and writes. All arguments may be hostile.
pub trait ItemRules: Debug + Send + Sync {
    /// Applies a write to the value of its key. An empty write only derives the value's expiry again.
    fn apply(&self, change: &ItemChange, old: Option<&Sibling>, now: WallTime) -> ItemApplied;

    /// Checks that a value is an item with this key, and otherwise says why it is not.
    fn check(&self, schema: &TableSchema, key: &[u8], value: &[u8]) -> Result<(), String>;

    /// When a stored item expires, in milliseconds since 1970.
    fn expiry(&self, schema: &TableSchema, value: &[u8], now: WallTime) -> Option<u64>;
}

/// The rules of one table, by the schema that the proposer knows.
#[derive(Clone, Debug)]
pub struct TableRules {
    pub schema: Arc<TableSchema>,
    pub items: Arc<dyn ItemRules>,
}

impl PartialEq for TableRules {
    fn eq(&self, other: &Self) -> bool {
        self.schema == other.schema
    }
}

impl Eq for TableRules {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemChange {
    pub table: TableRules,
    pub key: Bytes,
    pub write: Bytes,
    pub usage: ItemUse,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemUse {
    Write,
    /// An SDK's retry. Its first attempt has no stamp before this time.
    Retry(WallTime),
    /// The condition check of a transaction, which has no effect whatever the write says.
    Check,
}

#[derive(Debug)]
pub struct ItemApplied {
    pub effect: ItemEffect,
    pub reply: ItemReply,
}

#[derive(Debug, PartialEq, Eq)]
pub enum ItemEffect {
    /// The condition is false, or the result would be invalid.
    Fail,
    Keep,
    Store(Sibling),
    Delete,
}

/// What the proposer tells the node of the client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemReply {
    /// The encoded outcome, which a retry gets again; empty for a success that returns nothing.
    pub outcome: Bytes,
    /// `None` for a retry of a write that was applied before.
    pub entries: Option<EntryChanges>,
}

/// The keys of the index entries that a write has given its item, and has taken from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryChanges {
    pub added: Vec<Bytes>,
    pub removed: Vec<Bytes>,
}

impl ItemReply {
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(Kind(0), bytes).ok()
    }
}
