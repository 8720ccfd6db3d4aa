//! Ballots, their rounds, and the stage of the layout that a round belongs to (CONSENSUS.md, "Rounds").

use serde::{Deserialize, Serialize};

use crate::ring::layout::{Phase, View};
use crate::time::WallTime;
use crate::version::Record;

const SEQUENCE_BITS: u32 = 24;

/// The start of 2025, from which rounds count.
const FIRST_ROUND_MS: u64 = 1_735_689_600_000;

/// Proposers back off for longer than this, so rounds don't run ahead of the clock.
const ROUND_MS: u64 = 10;

/// Half of all rounds, reached in 2112: clocks that are centuries ahead must not use up the rounds.
const CLOCK_ROUND_MAX: u64 = 1 << (62 - SEQUENCE_BITS);

/// The term of one proposer in one slice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Round(pub u64);

impl Round {
    /// The lowest round to begin at this time. Versions thereby grow even where no promise survives: in a new bucket,
    /// whose keys are in other slices, and in a restored cluster.
    pub fn at(time: WallTime) -> Self {
        Self((time.0.saturating_sub(FIRST_ROUND_MS) / ROUND_MS).min(CLOCK_ROUND_MAX))
    }

    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// A round in 39 bits and a sequence number in 24, so it fits a signed 64-bit integer. Zero stands for no record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Ballot(pub u64);

impl Ballot {
    pub const NONE: Self = Self(0);

    /// The ballot before the first one of a round.
    pub fn start_of(round: Round) -> Self {
        Self(round.0 << SEQUENCE_BITS)
    }

    /// The ballot of an encoded record whose checksum was verified; `NONE` unless the record is a register.
    pub fn of(record: &[u8]) -> Self {
        Record::register_stamp(record).map_or(Self::NONE, |stamp| Self(stamp.0))
    }

    pub fn round(self) -> Round {
        Round(self.0 >> SEQUENCE_BITS)
    }

    /// The ballot that is `operations` sequence numbers later; `None` if the round has too few sequence numbers left.
    pub fn after(self, operations: usize) -> Option<Self> {
        self.0.checked_add(operations as u64).map(Self).filter(|later| later.round() == self.round())
    }
}

/// Names the quorums in force: odd for the owners of one epoch, even for the joint quorums of a layout change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Stage(pub u64);

impl Stage {
    pub fn of(View { epoch, phase }: View) -> Self {
        match phase {
            Phase::Announced => Self((2 * epoch).saturating_sub(1)),
            Phase::Stable => Self(2 * epoch + 1),
            _ => Self(2 * epoch),
        }
    }

    /// The stages that a node with this view serves. The stage of the old owners alone ends when copying begins, since
    /// every node that is up has left it by then.
    pub fn served_in(view: View) -> std::ops::RangeInclusive<Self> {
        let oldest = if view.phase < Phase::Copying { Phase::Announced } else { Phase::Copying };
        Self::of(View { phase: oldest, ..view })..=Self::of(View { phase: Phase::Stable, ..view })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_ends_with_its_sequence_numbers() {
        let last = Ballot::start_of(Round(7)).after((1 << SEQUENCE_BITS) - 1).unwrap();
        assert_eq!((last.round(), last.after(1)), (Round(7), None));
    }

    #[test]
    fn a_clock_at_the_end_of_time_leaves_half_of_the_rounds() {
        assert_eq!(Ballot::start_of(Round::at(WallTime(u64::MAX))).0, 1 << 62);
    }
}
