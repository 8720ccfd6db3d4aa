//! The reply to the write of an item of a DynamoDB table (docs/using/DYNAMODB.md).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::decode_value;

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
        decode_value(bytes).ok()
    }
}
