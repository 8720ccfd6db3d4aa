//! Attribute values, and their sizes as DynamoDB counts them.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use cartwheel_wire::table::KeyType;

use crate::number::Number;

/// DynamoDB's limit of an item.
pub const MAX_ITEM_BYTES: usize = 400 * 1024;
/// An attribute of an item is at level 1.
pub const MAX_LEVELS: usize = 32;
pub const TYPE_NAMES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"];

pub type Item = BTreeMap<String, Value>;

/// A set is never empty, and its members ascend strictly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    String(String),
    Number(Number),
    Binary(Vec<u8>),
    Bool(bool),
    Null,
    StringSet(Vec<String>),
    NumberSet(Vec<Number>),
    BinarySet(Vec<Vec<u8>>),
    List(Vec<Value>),
    Map(Item),
}

/// The bytes that count towards DynamoDB's limits and capacity units.
pub fn item_size(item: &Item) -> usize {
    item.iter().map(|(name, value)| name.len() + value.size()).sum()
}

impl Value {
    /// Its tag in DynamoDB's JSON.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::String(_) => "S",
            Self::Number(_) => "N",
            Self::Binary(_) => "B",
            Self::Bool(_) => "BOOL",
            Self::Null => "NULL",
            Self::StringSet(_) => "SS",
            Self::NumberSet(_) => "NS",
            Self::BinarySet(_) => "BS",
            Self::List(_) => "L",
            Self::Map(_) => "M",
        }
    }

    pub fn key_type(&self) -> Option<KeyType> {
        match self {
            Self::String(_) => Some(KeyType::String),
            Self::Number(_) => Some(KeyType::Number),
            Self::Binary(_) => Some(KeyType::Binary),
            _ => None,
        }
    }

    /// Bytes that order as DynamoDB orders the keys of one type.
    pub fn key_bytes(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::String(text) => Some(text.as_bytes().into()),
            Self::Number(number) => Some(number.key_bytes().into()),
            Self::Binary(bytes) => Some(bytes.into()),
            _ => None,
        }
    }

    /// The inverse of [`Self::key_bytes`].
    pub fn from_key_bytes(key_type: KeyType, bytes: &[u8]) -> Option<Self> {
        Some(match key_type {
            KeyType::String => Self::String(str::from_utf8(bytes).ok()?.to_owned()),
            KeyType::Number => Self::Number(Number::from_key_bytes(bytes)?),
            KeyType::Binary => Self::Binary(bytes.to_vec()),
        })
    }

    /// The bytes that it adds to the size of an item, without its name.
    pub fn size(&self) -> usize {
        match self {
            Self::String(text) => text.len(),
            Self::Number(number) => number.size(),
            Self::Binary(bytes) => bytes.len(),
            Self::Bool(_) | Self::Null => 1,
            Self::StringSet(set) => set.iter().map(String::len).sum(),
            Self::NumberSet(set) => set.iter().map(Number::size).sum(),
            Self::BinarySet(set) => set.iter().map(Vec::len).sum(),
            Self::List(list) => 3 + list.len() + list.iter().map(Self::size).sum::<usize>(),
            Self::Map(map) => 3 + map.len() + item_size(map),
        }
    }

    pub(crate) fn is_set(&self) -> bool {
        matches!(self, Self::StringSet(_) | Self::NumberSet(_) | Self::BinarySet(_))
    }

    /// The levels of nesting inside it.
    pub(crate) fn depth(&self) -> usize {
        let deepest = match self {
            Self::List(list) => list.iter().map(Self::depth).max(),
            Self::Map(map) => map.values().map(Self::depth).max(),
            _ => None,
        };
        deepest.map_or(0, |depth| depth + 1)
    }

    /// What `size()` gives in an expression.
    pub(crate) fn length(&self) -> Option<Self> {
        let length = match self {
            Self::String(text) => text.encode_utf16().count(),
            Self::Binary(bytes) => bytes.len(),
            Self::StringSet(set) => set.len(),
            Self::NumberSet(set) => set.len(),
            Self::BinarySet(set) => set.len(),
            Self::List(list) => list.len(),
            Self::Map(map) => map.len(),
            Self::Number(_) | Self::Bool(_) | Self::Null => return None,
        };
        Some(Self::Number(Number::from(length as u64)))
    }

    /// `None` unless both have the same key type.
    pub(crate) fn order(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::String(left), Self::String(right)) => Some(left.cmp(right)),
            (Self::Number(left), Self::Number(right)) => Some(left.cmp(right)),
            (Self::Binary(left), Self::Binary(right)) => Some(left.cmp(right)),
            _ => None,
        }
    }

    pub(crate) fn begins_with(&self, prefix: &Self) -> bool {
        match (self, prefix) {
            (Self::String(text), Self::String(prefix)) => text.starts_with(prefix),
            (Self::Binary(bytes), Self::Binary(prefix)) => bytes.starts_with(prefix),
            _ => false,
        }
    }

    pub(crate) fn contains(&self, part: &Self) -> bool {
        match (self, part) {
            (Self::String(text), Self::String(part)) => text.contains(part),
            (Self::Binary(bytes), Self::Binary(part)) => memchr::memmem::find(bytes, part).is_some(),
            (Self::StringSet(set), Self::String(member)) => set.binary_search(member).is_ok(),
            (Self::NumberSet(set), Self::Number(member)) => set.binary_search(member).is_ok(),
            (Self::BinarySet(set), Self::Binary(member)) => set.binary_search(member).is_ok(),
            (Self::List(list), _) => list.contains(part),
            _ => false,
        }
    }
}
