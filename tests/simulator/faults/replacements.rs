//! Which values some store has seen replaced, for the check of the slice clocks.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel::store::StoredKey;
use cartwheel::version::{Dot, History, Record};

use crate::history::BucketKey;

/// The records that stores were given, as far as they show what was replaced.
#[derive(Clone, Default)]
pub struct Replacements(pub(super) BTreeMap<(BucketKey, StoredKey), OfKey>);

#[derive(Clone, Default)]
pub(super) struct OfKey {
    /// The history and the live dots of each record.
    records: Vec<(History, Vec<Dot>)>,
    /// The dots of values that are not known to be replaced.
    pub(super) live: BTreeSet<Dot>,
}

impl Replacements {
    pub(super) fn note(&mut self, key: &BucketKey, stored: &StoredKey, record: &Record) {
        // A truncated bucket keeps its name, but its keys have new stored forms.
        let of_key = self.0.entry((key.clone(), stored.clone())).or_default();
        // Under last-writer-wins, a value that expires leaves its dot to a tombstone.
        let live: Vec<_> = record.live().flat_map(|version| version.dots()).collect();
        let history = record.history().clone();
        of_key.live.retain(|dot| !history.contains(*dot));
        of_key.live.extend(record.live().map(|version| version.dot));
        of_key.records.push((history, live));
    }
}

impl OfKey {
    pub(super) fn was_replaced(&self, dot: Dot) -> bool {
        let mut records = self.records.iter().rev();
        records.any(|(history, live)| history.contains(dot) && !live.contains(&dot))
    }
}
