//! Key listing, page by page.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::extensible::extensible;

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

extensible!(List, Listed);
