//! A key with its values, as export and import copy it.

use bytes::Bytes;
pub use cartwheel_backup::{ItemValue, ms_of, now_ms, time_of};

/// A key with its values: one, or several siblings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The name of the item in messages to the user.
    pub name: String,
    pub key: Bytes,
    pub values: Vec<ItemValue>,
}

impl Item {
    pub fn len(&self) -> u64 {
        self.values.iter().map(|value| value.bytes.len() as u64).sum()
    }
}
