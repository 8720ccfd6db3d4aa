//! Atomic batches of changes.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;

use super::stored_key::{SliceId, StoredKey};

/// A column family. The family numbers are stored on disk, and must never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Family {
    /// Records by stored key.
    Objects = 1,
    /// Leaves of the Merkle trees, and the sizes of the buckets in each slice.
    Trees = 2,
    /// Hints ([`super::HintKey`]) for the records that an owner has missed, and dirty slices ([`super::DirtySlice`])
    /// that an owner must repair.
    Hints = 3,
    /// The store's own identity, bucket policies, layouts.
    Meta = 4,
    /// The data of the extension with this name.
    Extension(&'static str) = 5,
    /// The keys of ordered buckets, the records that expire, and the tombstones ([`super::index`]).
    Index = 6,
    /// The large records, which a store may keep apart from `Objects`. No batch or read names this family.
    Blobs = 7,
    /// The keys that have changed recently ([`crate::anti_entropy::merkle::KeyLog`]).
    KeyLog = 8,
}

impl Family {
    /// Every family of the core, in the order of their numbers.
    pub const OURS: [Self; 7] =
        [Self::Objects, Self::Trees, Self::Hints, Self::Meta, Self::Index, Self::Blobs, Self::KeyLog];

    /// The name of the family on disk.
    pub fn name(self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            Self::Objects => "objects",
            Self::Trees => "trees",
            Self::Hints => "hints",
            Self::Meta => "meta",
            Self::Index => "index",
            Self::Blobs => "blobs",
            Self::KeyLog => "key_log",
            // The dot prevents name clashes: no core family has a dot in its name.
            Self::Extension(name) => return Cow::Owned(format!("extension.{name}")),
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchEntry {
    pub family: Family,
    pub key: Bytes,
    /// The new value; `None` removes the key.
    pub value: Option<Bytes>,
}

impl BatchEntry {
    /// The bytes of key and value.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Changes that are written atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    entries: Vec<BatchEntry>,
    pub bulk: Option<Bulk>,
    /// The bytes of values that the batch removes, whose disk space a compaction can reclaim.
    pub freed_bytes: u64,
}

impl Batch {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn reserve(&mut self, changes: usize) {
        self.entries.reserve(changes);
    }

    pub fn put(&mut self, family: Family, key: Bytes, value: Bytes) {
        let value = Some(value);
        self.entries.push(BatchEntry { family, key, value });
    }

    /// Replaces the value that this batch already has for a key, and returns the old value's length. Adds the key if
    /// the batch has no value for it.
    pub fn replace(&mut self, family: Family, key: Bytes, value: Bytes) -> usize {
        let mut entries = self.entries.iter_mut().rev();
        let older = entries.find(|entry| entry.family == family && entry.key == key);
        if let Some(BatchEntry { value: Some(older), .. }) = older {
            return std::mem::replace(older, value).len();
        }
        self.put(family, key, value);
        0
    }

    pub fn delete(&mut self, family: Family, key: Bytes) {
        let value = None;
        self.entries.push(BatchEntry { family, key, value });
    }

    pub fn append(&mut self, other: Self) {
        self.entries.extend(other.entries);
    }

    pub fn entries(&self) -> &[BatchEntry] {
        &self.entries
    }

    /// The bytes of all keys and values.
    pub fn bytes(&self) -> usize {
        self.entries.iter().map(BatchEntry::bytes).sum()
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.bulk.is_none()
    }
}
/// A change that a store applies atomically with its batch, before the batch's entries. No other batch in flight may
/// change a record between the first and the last key of the change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Bulk {
    Ingest(Arc<Table>),
    /// Removes all records of a slice.
    Drop(SliceId),
}

/// Records of one slice in key order, none of whose keys the store has.
#[derive(Debug, Default)]
pub struct Table {
    pub records: Vec<(StoredKey, Bytes)>,
    /// The file that the store has staged for the records, if any. Only that store knows the type.
    pub file: Option<Box<dyn Any + Send + Sync>>,
}

impl Table {
    /// The bytes of keys and records.
    pub fn bytes(&self) -> usize {
        self.records.iter().map(|(key, record)| key.as_bytes().len() + record.len()).sum()
    }
}

impl PartialEq for Table {
    fn eq(&self, other: &Self) -> bool {
        self.records == other.records
    }
}

impl Eq for Table {}
