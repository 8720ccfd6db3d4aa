//! Variants of the merge with planted bugs, kept apart from the real merge code.

use super::{ConflictRule, Losses, Record};
use crate::failpoints::{self, PlantedBug};

const BUGS: [PlantedBug; 2] = [PlantedBug::LastWriterWins, PlantedBug::KeepLwwLosers];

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
        if bug == PlantedBug::KeepLwwLosers && last_writer {
            return self.merge_record(other, ConflictRule::Siblings);
        }
        let losses = self.merge_record(other, rule);
        if bug == PlantedBug::LastWriterWins && !last_writer {
            self.keep_winner(&[]);
        }
        losses
    }
}
