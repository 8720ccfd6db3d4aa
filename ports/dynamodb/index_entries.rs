//! The entries of a table's global indexes (docs/internals/INDEXES.md).
//!
//! An entry is a register whose value is a version of its item. Two rules keep a removal from taking a needed entry:
//!
//! 1. A remover reads the entry, then the item, and deletes the entry only if that is unchanged.
//! 2. Each entry of an item's version is written after that version: the indexer skips only an entry that names it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{Condition, Delete, Got, Operation, QuorumOptions, RequestError, Sibling};
use cartwheel::table::{TableSchema, revision_of_index};
use cartwheel_items::{Item, Outline, decode_item, is_key_attribute};
use tokio::time::Instant;

use crate::errors::undecodable;
use crate::keys::{entry_keys, parse_entry, partition_part};
use crate::session::Session;

/// The most items that are read at once, each of up to 400 KiB.
pub const ITEMS_AT_ONCE: usize = 32;

/// The key of an entry with a version: that of its item for a write, and its own for a removal.
pub type Entry = (Bytes, u64);

pub struct IndexEntries<'a> {
    session: Session<'a>,
    table: &'a Bucket,
    schema: &'a TableSchema,
    pub bucket: String,
}

/// The item that an entry names, which may have another index key by now.
pub struct NamedItem {
    pub entry: Bytes,
    pub key: Bytes,
    pub stored: Bytes,
    pub outline: Outline,
}

/// The entries that their items don't need.
#[derive(Default)]
pub struct Stale {
    /// The entries whose items have another sort key in the same partition key.
    pub moved: Vec<Entry>,
    pub others: Vec<Entry>,
}

pub fn decoded(value: &[u8]) -> Result<Item, RequestError> {
    decode_item(value).map_err(|_| undecodable("a stored item"))
}

/// The size of a stored item, and its attributes that are keys of the table or of an index.
pub fn outline_of(schema: &TableSchema, value: &[u8]) -> Result<Outline, RequestError> {
    let is_key = |name: &str| {
        is_key_attribute(name, &schema.key) || schema.indexes.iter().any(|index| is_key_attribute(name, &index.key))
    };
    Outline::of(value, is_key).map_err(|_| undecodable("a stored item"))
}

impl<'a> IndexEntries<'a> {
    pub fn new(session: &Session<'a>, table: &'a Bucket, schema: &'a TableSchema) -> Self {
        Self { session: session.as_node(), table, schema, bucket: table.indexes_name() }
    }

    pub async fn add(&self, entries: Vec<Entry>) -> Result<(), RequestError> {
        let mut puts = Vec::with_capacity(entries.len());
        for (key, version) in entries {
            let store = Operation::store(version.to_string().into(), Bytes::new());
            puts.push(KeyRequest::Put(self.session.put(&self.bucket, key, store)));
        }
        for reply in self.session.send(puts).await {
            reply?;
        }
        Ok(())
    }

    /// The entries that a stored item needs.
    pub fn needed_by(&self, key: &[u8], got: &Got) -> Result<Vec<Entry>, RequestError> {
        let Some(stored) = got.values.first() else {
            return Ok(Vec::new());
        };
        let keys = entry_keys(self.schema, key, &outline_of(self.schema, &stored.value)?.attributes);
        Ok(keys.into_iter().map(|entry| (entry, got.version.unwrap_or(0))).collect())
    }

    /// Writes each entry whose stored value is missing or differs from the given version of its item.
    pub async fn repair(&self, entries: Vec<Entry>) -> Result<(), RequestError> {
        let stored = self.session.get_all(&self.bucket, entries.iter().map(|(key, _)| key.clone()).collect()).await?;
        let mut lacking = Vec::new();
        for ((key, version), got) in entries.into_iter().zip(stored) {
            if got.values.first().is_none_or(|stored| stored.value != version.to_string()) {
                lacking.push((key, version));
            }
        }
        self.add(lacking).await
    }

    /// Reads the entries with these keys, and returns the existing ones with the versions of their own registers.
    pub async fn read(&self, keys: Vec<Bytes>) -> Result<Vec<Entry>, RequestError> {
        let stored = self.session.as_node().get_all(&self.bucket, keys.clone()).await?;
        let entries = keys.into_iter().zip(stored).map(|(key, got)| (key, got.version.unwrap_or(0)));
        Ok(entries.filter(|(_, version)| *version > 0).collect())
    }

    /// Gets the items of up to [`ITEMS_AT_ONCE`] entries, which were read before. Passes each entry's item to `take`, and
    /// adds the entries that are not needed to `stale`.
    pub async fn resolve(
        &self,
        entries: &[Entry],
        stale: &mut Stale,
        mut take: impl FnMut(NamedItem) -> Result<(), RequestError>,
    ) -> Result<(), RequestError> {
        let keys = BTreeSet::from_iter(entries.iter().filter_map(|(entry, _)| Some(parse_entry(entry)?.1)));
        let stored = self.session.as_node().get_all(&self.table.name, keys.iter().cloned().collect()).await?;
        let stored = BTreeMap::from_iter(keys.into_iter().zip(stored));
        for entry in entries {
            let Some((index, key)) = parse_entry(&entry.0) else {
                stale.others.push(entry.clone());
                continue;
            };
            // This node has not heard of the entry's index yet.
            if revision_of_index(index) > self.schema.revision {
                continue;
            }
            let Some(Sibling { value, .. }) = stored.get(&key).and_then(|got| got.values.first()) else {
                stale.others.push(entry.clone());
                continue;
            };
            let outline = outline_of(self.schema, value)?;
            let needed = entry_keys(self.schema, &key, &outline.attributes);
            if !needed.contains(&entry.0) {
                if needed.iter().any(|present| partition_part(present) == partition_part(&entry.0)) {
                    stale.moved.push(entry.clone());
                } else {
                    stale.others.push(entry.clone());
                }
            }
            take(NamedItem { entry: entry.0.clone(), key, stored: value.clone(), outline })?;
        }
        Ok(())
    }

    /// Deletes stale entries: those of moved items after their grace period, and the others now.
    pub async fn remove(&self, Stale { mut moved, mut others }: Stale) -> Result<(), RequestError> {
        if failpoints::is_planted(PlantedBug::RemoveAMovedEntryAtOnce) {
            others.append(&mut moved);
        }
        if !moved.is_empty() {
            self.session.moved.add(self.table.id, moved, Instant::now());
        }
        self.delete(others).await
    }

    /// Deletes entries that [`Self::resolve`] has found stale, unless they were written since their read.
    pub async fn delete(&self, stale: Vec<Entry>) -> Result<(), RequestError> {
        let mut deletes = Vec::with_capacity(stale.len());
        for (key, version) in stale {
            let mut condition = Some(Condition::Version(version));
            if failpoints::is_planted(PlantedBug::RemoveAChangedIndexEntry) {
                condition = None;
            }
            deletes.push(KeyRequest::Delete(Delete {
                bucket: self.bucket.clone(),
                key,
                context: Bytes::new(),
                request: self.session.gateway.request_id(),
                options: QuorumOptions::default(),
                issued: None,
                condition,
            }));
        }
        for reply in self.session.send(deletes).await {
            if !matches!(reply, Err(RequestError::ConditionFailed { .. })) {
                reply?;
            }
        }
        Ok(())
    }

    /// Reads the entries with these keys and their items, and returns the entries that no item needs.
    pub async fn find_stale(&self, keys: Vec<Bytes>) -> Result<Stale, RequestError> {
        let mut stale = Stale::default();
        for entries in self.read(keys).await?.chunks(ITEMS_AT_ONCE) {
            self.resolve(entries, &mut stale, |_| Ok(())).await?;
        }
        Ok(stale)
    }
}
