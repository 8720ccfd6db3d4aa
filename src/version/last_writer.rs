//! Last-writer-wins merge (REPLICATION.md, section 8).
//!
//! Versions are compared by rank alone, not by history. The greatest stamp wins; on a tie a delete beats a value, and a
//! remaining tie goes to the greatest dot. Every write ranks above the versions that it replaces, so the order of
//! merges does not matter.

use super::{Dot, Record, Stamp, Value, Version};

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
        let obsolete = self.obsolete_between(other);
        let news = other.versions.iter();
        let news = news.filter(|version| !self.holds(version.dot));
        let news: Vec<Version> = news.cloned().collect();
        self.versions.extend(news);
        self.keep_winner(&obsolete)
    }

    fn obsolete_between(&self, other: &Self) -> Vec<Dot> {
        let own = self.versions.iter();
        let own = own.filter(|version| other.has_replaced(version));
        let others = other.versions.iter();
        let others = others.filter(|version| self.has_replaced(version));
        own.chain(others).map(|version| version.dot).collect()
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
