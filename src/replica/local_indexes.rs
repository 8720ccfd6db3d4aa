//! The entries of local indexes, which a replica writes in the batch of their record (INDEXES.md, "Local indexes").

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::consensus::register::{Ballot, PortRules, UnresolvedWrite};
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::store::{Batch, Family, LocalEntry, LocalRemoval, StoredKey};
use crate::time::WallTime;
use crate::version::{Record, Value};

/// The tables with local indexes, and the rules that derive their entries.
#[derive(Debug, Default)]
pub struct LocalIndexes {
    pub tables: Arc<BTreeMap<BucketId, Arc<Bucket>>>,
    pub rules: Option<Arc<dyn PortRules>>,
}

impl LocalIndexes {
    pub(super) fn cover(&self, key: &StoredKey) -> bool {
        !self.tables.is_empty() && self.tables.contains_key(&key.bucket())
    }

    /// Adds the changes for a record that replaces another at `now`. `None` stands for no record.
    pub(super) fn update(
        &self,
        batch: &mut Batch,
        key: &StoredKey,
        (before, after): (Option<&Bytes>, Option<&Bytes>),
        now: WallTime,
    ) {
        let (bucket, needed) = (key.bucket(), self.entries(key, after));
        for entry in self.entries(key, before).difference(&needed) {
            let present = LocalEntry { bucket, entry: entry.clone(), removed_after: None };
            batch.delete(Family::Index, present.to_bytes());
            // A record is dropped only by a node that serves no query for it.
            if after.is_some() && !failpoints::is_planted(PlantedBug::RemoveALocalEntryAtOnce) {
                let removed_after = before.map(|record| Ballot::of(record).0);
                LocalRemoval { time: now, removed: LocalEntry { removed_after, ..present } }.add_to(batch);
            }
        }
        // Unchanged entries are written too, so that rewriting a record backfills its entries.
        for entry in needed {
            batch.put(Family::Index, LocalEntry { bucket, entry, removed_after: None }.to_bytes(), Bytes::new());
        }
    }

    /// The entries of a record's value and of its intent.
    fn entries(&self, key: &StoredKey, record: Option<&Bytes>) -> BTreeSet<Bytes> {
        let mut entries = BTreeSet::new();
        let (Some(table), Some(rules), Some(Ok(record))) =
            (self.tables.get(&key.bucket()), &self.rules, record.map(Record::decode_unchecked))
        else {
            return entries;
        };
        for version in record.versions() {
            if let Value::Live { bytes, .. } = &version.value {
                entries.extend(rules.local_entries(table, &key.key(), bytes));
            }
        }
        if let Some(intended) = UnresolvedWrite::of(&record).and_then(UnresolvedWrite::into_value)
            && !failpoints::is_planted(PlantedBug::SkipTheEntriesOfAnIntent)
        {
            entries.extend(rules.local_entries(table, &key.key(), &intended.value));
        }
        entries
    }
}
