//! Bulk changes of the records: a table of new records, or the removal of a whole slice.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

use super::stored_key::{SliceId, StoredKey};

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
