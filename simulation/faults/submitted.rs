//! What nodes give to their stores: every version that there ever was, seen once.

use std::time::Duration;

use cartwheel::store::StoredKey;
use cartwheel::version::{ConflictRule, Record};

use super::FaultInjector;
use super::fault_injector::LOOK_EVERY;
use crate::disk::{Submitted, name_of_version};

impl FaultInjector {
    /// Notes the versions of all records that were given to a store since the last time, and the ids
    /// that those records remember no longer.
    pub fn note_versions(&mut self, now: Duration) {
        for (owner, disk) in (1..).zip(&self.disks) {
            for Submitted { at, key, record } in disk.store.take_submitted() {
                let Ok(stored) = StoredKey::parse(key) else {
                    continue;
                };
                let key = self.ledger.placement().key(&stored);
                let (Some(key), Ok(record)) = (key, Record::decode(&record)) else {
                    continue;
                };
                self.replacements.note(&key, &stored, &record);
                let mut history = self.history.borrow_mut();
                history.learns(record.history(), at, owner);
                if !history.buckets.contains_key(&*key.bucket) {
                    continue;
                }
                if history.conflict(&key) == ConflictRule::Lww {
                    for version in record.versions() {
                        let name = name_of_version(version);
                        history.version(version.dot, &key, version.stamp, name);
                    }
                    continue;
                }
                for version in record.versions() {
                    let name = name_of_version(version).unwrap_or_default();
                    for dot in version.dots() {
                        history.dot(dot, &key, &name);
                        let ids = history.dropped_ids.entry(key.clone()).or_default();
                        ids.attempt(&name, version.request, dot);
                    }
                }
                let ids = history.dropped_ids.entry(key).or_default();
                ids.look(owner, &record, now.saturating_sub(LOOK_EVERY));
            }
        }
    }
}
