//! Variants of the merge with planted bugs, kept apart from the real merge code.

use super::{ConflictRule, DedupIds, Losses, Record, Stamp, Version};
use crate::failpoints::{self, PlantedBug};

const BUGS: [PlantedBug; 7] = [
    PlantedBug::DropASibling,
    PlantedBug::LastWriterWins,
    PlantedBug::DropDedupIdsAtAMerge,
    PlantedBug::DropAliasesAtAMerge,
    PlantedBug::StampAMerge,
    PlantedBug::KeepLwwLosers,
    PlantedBug::KeepTheLowerStamp,
];

/// The active planted bug, if that bug affects merges.
pub(super) fn merge_bug() -> Option<PlantedBug> {
    if !failpoints::ENABLED {
        return None;
    }
    BUGS.into_iter().find(|bug| failpoints::is_planted(*bug))
}

impl Record {
    pub(super) fn merge_with(&mut self, bug: PlantedBug, other: &Self, rule: ConflictRule) -> Losses {
        let last_writer = rule == ConflictRule::Lww;
        let mut other = other.clone();
        match bug {
            PlantedBug::DropASibling if !last_writer && !self.versions.is_empty() => {
                let known = |version: &Version| self.written_by(version.request).is_some();
                other.versions.retain(known);
            }
            PlantedBug::StampAMerge => {
                let news = other.versions.iter_mut().filter(|version| self.dots().all(|dot| dot != version.dot));
                news.for_each(|version| version.stamp.0 += 1);
            }
            PlantedBug::KeepLwwLosers if last_writer => {
                return self.merge_record(&other, ConflictRule::Siblings);
            }
            PlantedBug::KeepTheLowerStamp if last_writer => return self.merge_lowest(&other),
            _ => {}
        }
        let losses = self.merge_record(&other, rule);
        match bug {
            PlantedBug::LastWriterWins if !last_writer => drop(self.keep_winner(&[])),
            PlantedBug::DropDedupIdsAtAMerge => self.dedup_ids = DedupIds::default(),
            PlantedBug::DropAliasesAtAMerge => {
                self.versions.iter_mut().for_each(|version| version.aliases.clear());
            }
            _ => {}
        }
        losses
    }

    fn merge_lowest(&mut self, other: &Self) -> Losses {
        self.merge_record(other, ConflictRule::Siblings);
        let lowest = self.versions.iter().map(|version| version.stamp).min().unwrap_or(Stamp::ZERO);
        self.versions.retain(|version| version.stamp == lowest);
        self.versions.truncate(1);
        Losses::default()
    }
}
