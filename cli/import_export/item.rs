//! Item of an import or export: a key with its values.

use bytes::Bytes;
use cartwheel::version::Attributes;

use super::json_lines::Entry;

/// A key with its values: one, or several siblings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The name of the item in messages to the user.
    pub name: String,
    pub key: Bytes,
    pub values: Vec<ItemValue>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ItemValue {
    pub bytes: Bytes,
    pub attributes: Attributes,
}

impl Item {
    /// Total length of the values.
    pub fn len(&self) -> u64 {
        self.values
            .iter()
            .map(|value| value.bytes.len() as u64)
            .sum()
    }
}

impl From<Entry> for ItemValue {
    fn from(entry: Entry) -> Self {
        Self {
            bytes: entry.value.into(),
            attributes: entry.attributes,
        }
    }
}

impl From<cartwheel_client::Value> for ItemValue {
    fn from(value: cartwheel_client::Value) -> Self {
        Self {
            bytes: value.bytes,
            attributes: value.attributes,
        }
    }
}
