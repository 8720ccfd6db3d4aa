//! Transactions and snapshot reads across the keys of linearizable buckets (docs/internals/TRANSACTIONS.md).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Expiry, Got};
use crate::extensible;
use crate::version::{Attributes, RequestId};

/// Applies all items, or none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Transact {
    /// 1 to [`TRANSACTION_KEYS_MAX`](crate::limits::TRANSACTION_KEYS_MAX) items with distinct keys.
    #[serde(deserialize_with = "crate::message::short_list")]
    pub items: Vec<TransactItem>,
    /// The same for every attempt. Within ten minutes, a retry gets the outcome of the attempt that was decided.
    pub request: RequestId,
}

/// What a transaction requires of one key, and does to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct TransactItem {
    pub bucket: String,
    pub key: Bytes,
    pub condition: Option<ItemCondition>,
    pub action: ItemAction,
    /// The expiry of a stored value or a new counter; `None` for the bucket's time to live.
    pub expiry: Option<Expiry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemCondition {
    /// The key has a value.
    Exists,
    /// The key has this version; 0 stands for no value.
    Version(u64),
    Value(Bytes),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ItemAction {
    /// Changes nothing. The item's condition holds at the instant of the commit.
    Check,
    Store {
        value: Bytes,
        attributes: Option<Box<Attributes>>,
    },
    Delete,
    /// Adds a number to decimal text, unless the total would pass the bound: a maximum, or a minimum for a negative
    /// `delta`.
    Increment {
        delta: i64,
        bound: Option<i64>,
    },
    /// An encoded write of an item of a DynamoDB table. With `is_check`, only the write's condition counts.
    WriteItem {
        write: Bytes,
        is_check: bool,
    },
}

impl ItemAction {
    /// Whether the action changes nothing, and so needs only the role `read`.
    pub fn is_check(&self) -> bool {
        matches!(self, Self::Check | Self::WriteItem { is_check: true, .. })
    }
}

impl TransactItem {
    /// The bytes of the key, the values and the attributes.
    pub fn bytes(&self) -> usize {
        let mut bytes = self.key.len();
        if let Some(ItemCondition::Value(value)) = &self.condition {
            bytes += value.len();
        }
        if let ItemAction::WriteItem { write, .. } = &self.action {
            bytes += write.len();
        }
        if let ItemAction::Store { value, attributes } = &self.action {
            bytes += value.len() + attributes.as_deref().map_or(0, Attributes::len);
        }
        bytes
    }
}

/// The reply to a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Transacted {
    /// One result for each item, in order.
    pub items: Vec<ItemResult>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ItemResult {
    /// The version of the key after the transaction; 0 without a value.
    pub version: u64,
    /// The total after an increment.
    pub total: Option<i64>,
}

/// Reads keys as they all were at one instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct GetSnapshot {
    /// 1 to [`TRANSACTION_KEYS_MAX`](crate::limits::TRANSACTION_KEYS_MAX) distinct keys.
    #[serde(deserialize_with = "crate::message::short_list")]
    pub keys: Vec<BucketKey>,
    /// The transaction that will write the keys if they have not changed.
    #[serde(default)]
    pub update: Option<PlannedUpdate>,
}

/// Lets a snapshot read reserve contended keys for a transaction, so that the transaction does not starve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PlannedUpdate {
    /// The request id of the transaction.
    pub request: RequestId,
    /// Whether an earlier try of the update has found a key changed.
    pub has_lost_a_race: bool,
    /// The time from the last try's snapshot to its transaction, or to the reply if the keys were reserved; 0 for the
    /// first try. A reservation lasts twice this time and 250 ms, but at most two seconds.
    #[serde(default)]
    pub last_try_ms: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct BucketKey {
    pub bucket: String,
    pub key: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct GotSnapshot {
    /// What a get of each key returns, in order.
    pub items: Vec<Got>,
    /// Whether other writes of the keys now wait for the planned update.
    #[serde(default)]
    pub is_reserved: bool,
}

extensible!(Refused: Transact, TransactItem, GetSnapshot, PlannedUpdate, BucketKey);
extensible!(Skipped: Transacted, ItemResult, GotSnapshot);
