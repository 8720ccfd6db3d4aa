//! The change feed of a bucket, as a long poll.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::data::Got;
use crate::extensible;

/// Requests the latest state of the keys that have changed after a cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Watch {
    pub bucket: String,
    /// The cursor of the previous reply, from any node. Without a cursor, the watch first reads all keys.
    pub cursor: Bytes,
    /// The same in all requests of a watch.
    pub keys: WatchedKeys,
    /// Whether a watch without a cursor leaves out the keys that exist already.
    pub from_now: bool,
    /// The most events of the reply: 1 to 1000, and zero for 1000.
    pub limit: u32,
    /// How long the node waits for an event, within the request's timeout. A reply without events is a heartbeat.
    pub wait_ms: u32,
}

/// The keys of a watch, which must meet all fields together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct WatchedKeys {
    pub prefix: Bytes,
    /// Whether `prefix` is a whole key.
    pub is_key: bool,
    /// `(index, count)`: only the partitions whose number modulo `count` is `index`.
    pub share: Option<(u16, u16)>,
}

impl WatchedKeys {
    /// Parses a share in the form `INDEX/COUNT`.
    pub fn parse_share(text: &str) -> Result<(u16, u16), &'static str> {
        let share = text.split_once('/').and_then(|(index, count)| index.parse().ok().zip(count.parse().ok()));
        share.filter(|(index, count)| index < count).ok_or("a share is INDEX/COUNT, with an index from 0, such as 0/4")
    }
}

/// One batch of a watch, with at most one event for each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Watched {
    pub events: Vec<Event>,
    /// The position after these events.
    pub cursor: Bytes,
    /// Whether the watch has no backlog. With a `wait_ms` of zero, it has then reported every write that a majority of
    /// the owners had acknowledged before the request.
    pub is_caught_up: bool,
    /// `Some(true)` until the watch has read all keys that existed at its start, and then left out.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub has_unread_keys: Option<bool>,
}

/// The latest state of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Event {
    pub key: Bytes,
    pub kind: EventKind,
    /// The reply to a get of the key.
    pub state: Got,
}

/// Whether the key of an event has a value, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// The key has a value.
    Put,
    /// The key has no value.
    Delete,
    /// The key's last value has expired. An expiry may also be reported as a delete.
    Expire,
}

impl std::fmt::Display for EventKind {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.pad(match self {
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Expire => "expire",
        })
    }
}

extensible!(Refused: Watch, WatchedKeys);
extensible!(Skipped: Watched, Event);
