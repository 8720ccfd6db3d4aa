//! Record updates: a client's write, and the merge of two stores' records.

use std::collections::{BTreeMap, BTreeSet};

use super::record::LiveDots;
use super::{ConflictRule, Context, DedupIds, Dot, History, Record, RequestId, Stamp, Value, Version, planted};

/// Values and dedup ids lost in an update of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// The number of values that lost a last-writer-wins conflict.
    pub values: usize,
    /// The number of dedup ids evicted by newer ids.
    pub dedup_ids: usize,
}

impl Record {
    /// Drops every version that has a dot in `seen`, and joins `seen` into the record's history.
    pub fn cover(&mut self, seen: &History) {
        let covered = |version: &Version| version.dots().any(|dot| seen.contains(dot));
        self.versions.retain(|version| !covered(version));
        self.history.join(seen);
    }

    /// Drops the versions that a write replaces: the versions with a dot in the write's context. The ids of those
    /// versions and the context's dedup ids are added to the record's dedup ids, except for the write's own id.
    ///
    /// Under last-writer-wins, no version is dropped here, since stamps alone decide; only the history grows.
    pub fn replace(&mut self, context: &Context, own: RequestId, rule: ConflictRule) -> Losses {
        if rule.keeps_greatest_stamp() {
            self.history.join(&context.history);
            return Losses::default();
        }
        let named_ids = context.dedup_ids.clone().without(own);
        let named = |version: &&Version| {
            let seen = version.dots().any(|dot| context.history.contains(dot));
            seen || named_ids.contains(version.request)
        };
        let is_older = self.history.includes(&context.history);
        self.dedup_ids.pin_all(&named_ids);
        let mut replaced = Vec::new();
        for version in self.versions.iter().filter(named) {
            replaced.push(version.request);
            if version.repeated {
                self.dedup_ids.pin(version.request, version.dot);
            }
        }
        self.versions.retain(|version| !named(&version));
        self.cover(&context.history);
        // The ids of the versions just replaced count as the newest, even if the context lists them as older.
        let earlier = replaced.iter().fold(named_ids, |dedup_ids, id| dedup_ids.without(*id));
        let dedup_ids = self.join_dedup_ids(&earlier, is_older) + self.dedup_ids.extend(&replaced);
        Losses { values: 0, dedup_ids }
    }

    /// Like [`replace`](Self::replace) with siblings, but keeps all resets of counters.
    pub fn replace_values(&mut self, context: &Context, own: RequestId) {
        let resets = Vec::from_iter(self.versions.extract_if(.., |version| matches!(version.value, Value::Reset(_))));
        self.replace(context, own, ConflictRule::Siblings);
        self.versions.extend(resets);
        self.sort();
    }

    /// Drops the versions that another replica has processed but no longer holds, since that replica has replaced them.
    /// Returns whether any version was dropped. The dots of dropped versions stay in the history.
    pub fn drop_obsolete(&mut self, other: &Self, has_processed: impl Fn(Dot) -> bool) -> bool {
        let before = self.versions.len();
        let mut live = LiveDots::of(other);
        self.versions.retain(|version| {
            let is_held = version.dots().any(|dot| live.contains(dot));
            is_held || !version.dots().any(&has_processed)
        });
        self.versions.len() < before
    }

    /// Adds a newly minted dot and all earlier dots of its origin to the history; a delete changes nothing else.
    /// Covering the earlier dots is safe, because the minting shard has lost none of its writes to this key.
    pub fn see(&mut self, dot: Dot) {
        self.history.cover(dot.origin, dot.counter);
    }

    /// Adds a version with a newly minted dot.
    pub fn write(&mut self, version: Version, rule: ConflictRule) {
        self.see(version.dot);
        match rule {
            ConflictRule::Lww | ConflictRule::Linearizable => {
                self.versions.push(version);
                self.keep_winner(&[]);
            }
            ConflictRule::Siblings => match self.versions.iter_mut().find(|own| own.request == version.request) {
                Some(own) => own.join_attempts(&version),
                None => self.versions.push(version),
            },
        }
        self.sort();
    }

    pub fn mark_repeated(&mut self, request: RequestId) {
        let mut versions = self.versions.iter_mut();
        if let Some(version) = versions.find(|version| version.request == request) {
            version.repeated = true;
        }
    }

    /// Merges another store's record of the same key.
    ///
    /// The merge is commutative, associative and idempotent in history and versions, as long as no dedup id is evicted.
    /// The order of the dedup ids depends on the order of the merges.
    pub fn merge(&mut self, other: &Self, rule: ConflictRule) -> Losses {
        if let Some(bug) = planted::merge_bug() {
            return self.merge_with(bug, other, rule);
        }
        self.merge_record(other, rule)
    }

    pub(super) fn merge_record(&mut self, other: &Self, rule: ConflictRule) -> Losses {
        let losses = match rule {
            ConflictRule::Lww | ConflictRule::Linearizable => {
                Losses { values: self.merge_last_writers(other), dedup_ids: 0 }
            }
            ConflictRule::Siblings => Losses { values: 0, dedup_ids: self.merge_siblings(other) },
        };
        self.history.join(&other.history);
        self.sort();
        losses
    }

    /// Removes the versions that either record has replaced, aliases included, and adds their ids to the dedup ids.
    /// Adds the other record's remaining versions, and returns the number of dedup ids evicted.
    fn merge_siblings(&mut self, other: &Self) -> usize {
        let replaced: Vec<_> = self.replaced_between(other).map(|version| version.request).collect();
        let gone = BTreeSet::from_iter(&replaced);
        let known = self.dedup_ids.clone();
        let is_gone = |version: &Version| {
            let request = version.request;
            known.contains(request) || other.dedup_ids.contains(request) || gone.contains(&request)
        };
        let retried = self.versions.iter().chain(&other.versions);
        for version in retried.filter(|version| version.repeated && is_gone(version)) {
            self.dedup_ids.pin(version.request, version.dot);
        }
        self.versions.retain(|version| !is_gone(version));
        self.join_versions(other, is_gone);
        let is_older = self.history.includes(&other.history);
        self.join_dedup_ids(&other.dedup_ids, is_older) + self.dedup_ids.extend(&replaced)
    }

    /// Joins the dedup ids of another record or a context. If this record's history includes the other history, the
    /// other ids are older and must not evict this record's ids.
    fn join_dedup_ids(&mut self, others: &DedupIds, are_older: bool) -> usize {
        if are_older {
            return self.dedup_ids.join_older(others);
        }
        self.dedup_ids.join(others)
    }

    /// The versions that one record holds and the other has replaced.
    fn replaced_between<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Version> {
        other.replaced_of(self).chain(self.replaced_of(other))
    }

    /// Adds the versions of another record. Two attempts of the same write become one version.
    fn join_versions(&mut self, other: &Self, is_gone: impl Fn(&Version) -> bool) {
        let mut live = LiveDots::of(self);
        let mut new_by_request = BTreeMap::new();
        for version in &other.versions {
            let is_known = live.version(version.dot).is_some_and(|own| own.includes_attempts_of(version));
            if !is_known && !is_gone(version) {
                new_by_request.insert(version.request, version);
            }
        }
        for own in &mut self.versions {
            if let Some(attempt) = new_by_request.remove(&own.request) {
                own.join_attempts(attempt);
            }
        }
        self.versions.extend(new_by_request.into_values().cloned());
    }

    /// A stable sort, which merges the sorted versions and a few new ones in linear time.
    pub(super) fn sort(&mut self) {
        self.versions.sort_by_key(|version| version.dot);
    }
}

impl Version {
    /// Whether a version with the same dot adds nothing to this version.
    fn includes_attempts_of(&self, other: &Self) -> bool {
        self.request == other.request && self.aliases == other.aliases && self.repeated >= other.repeated
    }

    fn join_attempts(&mut self, other: &Self) {
        self.repeated |= other.repeated;
        if self.dot == other.dot && self.aliases == other.aliases {
            return;
        }
        let mut dots: Vec<Dot> = self.dots().chain(other.dots()).collect();
        dots.sort_unstable();
        dots.dedup();
        self.repeated |= dots.len() > 1;
        if other.dot > self.dot {
            // Both attempts have the same value, unless a client has reused a request id for another value. Even in
            // that case, every replica picks the same value here.
            self.value = other.value.clone();
        }
        // The time to live counts from the first attempt that has arrived, and not from one that was delayed.
        // `wrapping_sub(1)` makes zero, which means no expiry, compare as the latest.
        if other.extras.expires_ms.wrapping_sub(1) < self.extras.expires_ms.wrapping_sub(1) {
            self.extras.clone_from(&other.extras);
        }
        self.dot = dots.pop().unwrap_or(self.dot);
        self.aliases = dots;
    }
}

// Last-writer-wins merge (REPLICATION.md, "Last writer wins").
//
// Versions are compared by rank alone, not by history. The greatest stamp wins; on a tie a delete beats a value, and a
// remaining tie goes to the greatest dot. Every write ranks above the versions that it replaces, so the order of
// merges does not matter.

type Rank = (Stamp, bool, Dot);

impl Version {
    /// A delete has the greatest stamp that its context covers, and wins over the value with that stamp.
    fn rank(&self) -> Rank {
        (self.stamp, self.value == Value::Tombstone, self.dot)
    }
}

impl Record {
    /// Keeps the winning version of two records. Returns the number of values that lost to a concurrent write.
    pub(super) fn merge_last_writers(&mut self, other: &Self) -> usize {
        let obsolete: Vec<_> = self.replaced_between(other).map(|version| version.dot).collect();
        let mut live = LiveDots::of(self);
        let news: Vec<Version> = other.versions.iter().filter(|version| !live.contains(version.dot)).cloned().collect();
        self.versions.extend(news);
        self.keep_winner(&obsolete)
    }

    /// Drops all versions except the winner. Returns the number of values lost. Other attempts of the winning write
    /// don't count as lost, since they have the same value.
    pub(super) fn keep_winner(&mut self, obsolete: &[Dot]) -> usize {
        let winner = self.versions.iter().max_by_key(|version| version.rank());
        let Some((dot, request)) = winner.map(|version| (version.dot, version.request)) else {
            return 0;
        };
        let lost = |version: &&Version| version.request != request && !obsolete.contains(&version.dot);
        let lost = self.versions.iter().filter(lost).count();
        self.versions.retain(|version| version.dot == dot);
        lost
    }
}

#[cfg(test)]
mod tests;
