//! The progress of the job `compaction`, which rewrites a store once after an upgrade, and for each erasure
//! (TOMBSTONE_GC.md, "Erasure").

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::time::WallTime;

/// The bytes on disk that one step of the job rewrites, unless a partition is larger. Each step flushes the memtables,
/// and also rewrites the two tables at its ends.
const STEP_BYTES: u64 = 512 << 20;

/// A part of the store state, so that a restart does not begin the job again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compaction {
    pub phase: CompactionPhase,
    /// The time of the erasure in progress; `None` for the compaction after an upgrade.
    pub erases_before: Option<WallTime>,
    /// The time of the last erasure that has ended.
    pub erased_before: Option<WallTime>,
    /// The epoch of the layout in which the erasure in progress has begun.
    pub epoch: u64,
    /// Whether the records from before the activation have the entries of their local indexes.
    pub has_local_entries: bool,
}

/// The phases in their order. A number is that of the next partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompactionPhase {
    /// Only for an erasure: waits until the store has every delete before its time.
    AwaitingDeletes,
    /// Reads all records, to index the tombstones and the items of local indexes, and for an erasure to drop old replies.
    Sweeping(u16),
    /// Only for an erasure: waits until the tombstones that the sweep has found are purged.
    AwaitingPurges,
    Compacting(u16),
    /// Only for an erasure: rewrites all that is not a table of records.
    CompactingTheRest,
    Done,
}

impl Compaction {
    /// The state of a store that has not run the job yet.
    pub fn at_activation(has_records: bool) -> Self {
        let phase = if has_records { CompactionPhase::Sweeping(0) } else { CompactionPhase::Done };
        Self { phase, erases_before: None, erased_before: None, epoch: 0, has_local_entries: !has_records }
    }

    /// Begins the erasure that the cluster metadata asks for, if it is new. An erasure in progress ends first, or
    /// frequent requests would let none end. It begins again in a new `epoch`, since a transfer may bring old values.
    ///
    /// The sweep for the local indexes also ends first: an erasure waits for minutes, and their queries would too.
    #[must_use]
    pub fn following(self, requested: Option<WallTime>, epoch: u64) -> Self {
        let is_erasing = self.erases_before.is_some() && self.phase != CompactionPhase::Done;
        let is_busy = if is_erasing { epoch == self.epoch } else { !self.has_local_entries };
        if is_busy || requested <= self.erased_before {
            return self;
        }
        Self { phase: CompactionPhase::AwaitingDeletes, erases_before: requested, epoch, ..self }
    }

    /// The state of a store whose records may lack the entries of their local indexes. Only a running node can derive
    /// the entries, so the sweep begins again. An erasure in progress then begins again: it may lack deletes too.
    #[must_use]
    pub fn without_local_entries(self) -> Self {
        Self { phase: CompactionPhase::Sweeping(0), erases_before: None, has_local_entries: false, ..self }
    }

    /// The partitions of the next step, in a store of `bytes` on a ring of `partitions`.
    pub fn step_from(first: u16, partitions: usize, bytes: u64) -> RangeInclusive<u16> {
        let count = (STEP_BYTES * partitions as u64 / bytes.max(1)).max(1);
        let last = (u64::from(first) + count).min(partitions as u64).saturating_sub(1);
        first..=last as u16
    }

    /// The state after a step. `last` is the step's last partition, if its phase has partitions.
    #[must_use]
    pub fn advanced(self, last: u16, partitions: usize) -> Self {
        use CompactionPhase::{AwaitingDeletes, AwaitingPurges, Compacting, CompactingTheRest, Done, Sweeping};
        let (has_more, is_erasure) = (usize::from(last) + 1 < partitions, self.erases_before.is_some());
        let phase = match self.phase {
            AwaitingDeletes => Sweeping(0),
            Sweeping(_) if has_more => Sweeping(last + 1),
            Sweeping(_) if is_erasure => AwaitingPurges,
            Sweeping(_) | AwaitingPurges => Compacting(0),
            Compacting(_) if has_more => Compacting(last + 1),
            Compacting(_) if is_erasure => CompactingTheRest,
            Compacting(_) | CompactingTheRest | Done => Done,
        };
        let erased_before = if phase == Done { self.erased_before.max(self.erases_before) } else { self.erased_before };
        let has_local_entries = self.has_local_entries || matches!(self.phase, Sweeping(_)) && !has_more;
        Self { phase, erased_before, has_local_entries, ..self }
    }

    /// The partitions that were swept, plus those that were compacted: at most twice `partitions`.
    pub fn partitions_done(self, partitions: usize) -> usize {
        match self.phase {
            CompactionPhase::AwaitingDeletes => 0,
            CompactionPhase::Sweeping(next) => next.into(),
            CompactionPhase::AwaitingPurges => partitions,
            CompactionPhase::Compacting(next) => partitions + usize::from(next),
            CompactionPhase::CompactingTheRest | CompactionPhase::Done => 2 * partitions,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CompactionPhase::*;
    use super::*;

    /// The phases of a store of 1 GiB with four partitions, and its last state.
    fn run(mut state: Compaction, requested: Option<WallTime>) -> (Vec<CompactionPhase>, Compaction) {
        let mut phases = Vec::new();
        while state.following(requested, 1).phase != Done {
            state = state.following(requested, 1);
            phases.push(state.phase);
            let first = if let Sweeping(first) | Compacting(first) = state.phase { first } else { 0 };
            state = state.advanced(*Compaction::step_from(first, 4, 1 << 30).end(), 4);
        }
        (phases, state)
    }

    #[test]
    fn an_upgrade_waits_for_nothing_and_a_new_store_has_no_work() {
        let (phases, state) = run(Compaction::at_activation(true), None);
        assert_eq!((phases, state.erased_before), (vec![Sweeping(0), Sweeping(2), Compacting(0), Compacting(2)], None));
        assert_eq!(run(Compaction::at_activation(false), None).0, []);
    }

    #[test]
    fn an_erasure_waits_for_the_sweep_of_an_upgrade_and_for_an_earlier_erasure() {
        let all = [
            AwaitingDeletes,
            Sweeping(0),
            Sweeping(2),
            AwaitingPurges,
            Compacting(0),
            Compacting(2),
            CompactingTheRest,
        ];
        let (phases, state) = run(Compaction::at_activation(true), Some(WallTime(5)));
        assert_eq!((phases, state.erased_before), ([&all[1..3], &all].concat(), Some(WallTime(5))));
        let erasing = Compaction::at_activation(false).following(Some(WallTime(5)), 1).advanced(0, 4);
        let (phases, state) = run(erasing, Some(WallTime(9)));
        assert_eq!((phases, state.erased_before), ([&all[1..], &all].concat(), Some(WallTime(9))));
    }

    #[test]
    fn a_layout_change_begins_an_erasure_again_unless_it_has_ended() {
        let erasing = Compaction::at_activation(false).following(Some(WallTime(5)), 1).advanced(0, 4);
        assert_eq!(erasing.following(Some(WallTime(5)), 2).phase, AwaitingDeletes);
        assert_eq!(run(erasing, Some(WallTime(5))).1.following(Some(WallTime(5)), 2).phase, Done);
    }

    #[test]
    fn a_loss_of_local_entries_repeats_the_sweep_and_no_erasure_that_has_ended() {
        let requested = Some(WallTime(5));
        let lost = run(Compaction::at_activation(true), requested).1.without_local_entries();
        assert_eq!((lost.has_local_entries, lost.erased_before), (false, requested));
        let (phases, state) = run(lost, requested);
        assert_eq!(
            (phases, state.has_local_entries),
            (vec![Sweeping(0), Sweeping(2), Compacting(0), Compacting(2)], true)
        );
        let erasing = Compaction::at_activation(false).following(requested, 1).advanced(0, 4);
        assert_eq!(run(erasing.without_local_entries(), requested).0[..3], [Sweeping(0), Sweeping(2), AwaitingDeletes]);
    }

    #[test]
    fn a_step_has_at_least_one_partition_and_ends_with_the_ring() {
        assert_eq!(Compaction::step_from(7, 256, 1 << 40), 7..=7);
        assert_eq!(Compaction::step_from(7, 65_536, 0), 7..=u16::MAX);
    }
}
