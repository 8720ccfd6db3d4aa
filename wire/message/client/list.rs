//! Key listing, page by page.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Got;
use crate::extensible;

/// Requests the next keys of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct List {
    pub bucket: String,
    /// The cursor from the previous page; empty for the first page.
    pub cursor: Bytes,
    /// Maximum number of keys.
    pub limit: u32,
}

/// One page of keys in the order of their hash. A key that exists throughout the listing is listed
/// exactly once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Listed {
    pub keys: Vec<Bytes>,
    /// The cursor of the next page; empty if this page is the last.
    pub next: Bytes,
    /// Partitions of this page for which fewer than r owners replied.
    pub incomplete: Vec<u16>,
}

/// Requests the next keys of a bucket with their values. The cursors are those of a [`List`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ListItems {
    pub bucket: String,
    /// The cursor from the previous page; empty for the first page.
    pub cursor: Bytes,
    /// Maximum number of items.
    pub limit: u32,
}

/// One page of items, in the order of a [`Listed`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ListedItems {
    pub items: Vec<ListedItem>,
    /// The cursor of the next page; empty if this page is the last.
    pub next: Bytes,
    /// Partitions of this page for which fewer than r owners replied.
    pub incomplete: Vec<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ListedItem {
    pub key: Bytes,
    /// What a get of the key returns; `None` if only a get can tell, which may also find no value.
    pub got: Option<Got>,
}

/// Requests the next keys of an ordered bucket in byte order. A key must meet `prefix`, `start` and `end` together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Scan {
    pub bucket: String,
    pub prefix: Bytes,
    /// The least key; empty for no bound.
    pub start: Bytes,
    /// The key before which the range ends; empty for no bound.
    pub end: Bytes,
    /// True to begin with the greatest key.
    pub reverse: bool,
    /// Keys that contain this after the prefix are listed once, as their common prefix up to and with the delimiter.
    pub delimiter: Bytes,
    /// The cursor from the previous page of the same scan; empty for the first page.
    pub cursor: Bytes,
    /// Maximum number of keys and common prefixes together.
    pub limit: u32,
}

/// One page of a scan. A key that exists throughout the scan is listed exactly once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Scanned {
    pub keys: Vec<Bytes>,
    /// The common prefixes, if the scan has a delimiter.
    pub prefixes: Vec<Bytes>,
    /// The cursor of the next page; empty if this page is the last.
    pub next: Bytes,
    /// Partitions for which fewer than r owners replied.
    pub incomplete: Vec<u16>,
}

extensible!(Refused: List, ListItems, Scan);
extensible!(Skipped: Listed, ListedItems, ListedItem, Scanned);
