//! What the owners of buffered buckets forget when they lose power, so that nothing else is
//! excused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::store::StoredKey;
use cartwheel::version::{ConflictRule, Dot, Record};

use super::fault_injector::LOOK_EVERY;
use super::{FaultInjector, disk};
use crate::disk::{Submitted, is_whole, name_of_version};
use crate::history::{BucketKey, LostFact, UnsyncedLoss};

/// What an owner knows of a key.
struct Known {
    record: Record,
    live: BTreeSet<Dot>,
}

impl Known {
    /// Whether it knows this of a value with these dots.
    fn knows(&self, what: LostFact, dots: &BTreeSet<Dot>) -> bool {
        let seen = |dot: &Dot| self.record.history().contains(*dot);
        dots.iter().any(seen) && (what == LostFact::Value || dots.is_disjoint(&self.live))
    }
}

impl FaultInjector {
    /// Lets a node lose something, and notes what it has forgotten by it.
    pub(super) fn track_unsynced_loss(&mut self, node: u64, now: Duration, lose: impl FnOnce(&mut Self)) {
        self.note_versions(now);
        let before = self.all_known(node);
        lose(self);
        let mut unsynced_losses = Vec::new();
        for (key, before) in before {
            let after = self.known(node, &key);
            let history = self.history.borrow();
            for (value, dots) in history.buffered.get(&key).into_iter().flatten() {
                for what in [LostFact::Value, LostFact::Replacement] {
                    if before.knows(what, dots) && !after.knows(what, dots) {
                        unsynced_losses.push(UnsyncedLoss {
                            key: key.clone(),
                            value: value.clone(),
                            owner: node,
                            what,
                            from: now,
                            until: None,
                        });
                    }
                }
            }
        }
        let mut history = self.history.borrow_mut();
        if !unsynced_losses.is_empty() {
            history.happened("an owner that forgot what it had not synced");
        }
        history.unsynced_losses.extend(unsynced_losses);
    }

    /// Notes what owners know again.
    pub(super) fn note_recovered_losses(&mut self, now: Duration) {
        let mut known: BTreeMap<(u64, BucketKey), Known> = BTreeMap::new();
        let mut again = Vec::new();
        let history = self.history.borrow();
        for (at, one) in history.unsynced_losses.iter().enumerate() {
            if one.until.is_some() {
                continue;
            }
            let place = (one.owner, one.key.clone());
            let known = known.entry(place);
            let known = known.or_insert_with(|| self.known(one.owner, &one.key));
            let dots = history.buffered.get(&one.key).and_then(|names| names.get(&one.value));
            again.extend(dots.filter(|dots| known.knows(one.what, dots)).map(|_| at));
        }
        drop(history);
        let unsynced_losses = &mut self.history.borrow_mut().unsynced_losses;
        again.into_iter().for_each(|at| unsynced_losses[at].until = Some(now));
    }

    fn all_known(&self, node: u64) -> BTreeMap<BucketKey, Known> {
        let history = self.history.borrow();
        let keys = history.buffered.keys().filter(|key| self.ledger.placement().owners(key).contains(&node));
        keys.map(|key| (key.clone(), self.known(node, key))).collect()
    }

    fn known(&self, node: u64, key: &BucketKey) -> Known {
        let stored = self.ledger.placement().stored(key);
        let record = disk(&self.disks, node).found(&stored).filter(is_whole);
        let record = record.and_then(|record| Record::decode(&record).ok()).unwrap_or_default();
        let live = record.dots().collect();
        Known { record, live }
    }
}
impl FaultInjector {
    /// Notes the versions of all records that were given to a store since the last time, and the ids
    /// that those records remember no longer.
    pub fn note_versions(&mut self, now: Duration) {
        for (owner, disk) in (1..).zip(&self.disks) {
            let submitted = disk.store.take_submitted();
            if self.ledger.old_copy == Some(owner) {
                continue;
            }
            for Submitted { at, key, record } in submitted {
                let Ok(stored) = StoredKey::parse(key) else {
                    continue;
                };
                *self.history.borrow_mut().records_written.entry(stored.bucket()).or_default() += 1;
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
