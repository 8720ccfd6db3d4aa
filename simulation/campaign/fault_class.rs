//! The classes of faults that changes of the layout meet one at a time.

use std::time::Duration;

use crate::faults::{FaultKind, Mix};
use crate::simulation::secs;

/// The time in which faults and changes begin.
const UNTIL: Duration = secs(6);

/// A class of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultClass {
    /// Nothing fails.
    None,
    /// Links are cut, held, slow or broken.
    Partitions,
    /// Machines lose power, processes are killed, and actors panic.
    Crashes,
    /// Wall clocks jump and drift, beside partitions.
    Clocks,
    /// Disks are slow, fail, lie or are lost.
    Disks,
}

impl FaultClass {
    pub(super) fn mix(self) -> Mix {
        use FaultKind::*;
        let none = Mix::empty().until(UNTIL);
        match self {
            Self::None => none,
            Self::Partitions => with(none.partitions(1), &[Cut, Hold, Break], 2),
            Self::Crashes => with(
                none.panics(true),
                &[CrashOne, CrashMinority, CrashAll, KillOne],
                1,
            ),
            Self::Clocks => with(none.partitions(1), &[ClockJump, ClockDrift], 4),
            Self::Disks => with(
                none,
                &[
                    SlowDisk, Wipe, RollBack, FailWrite, FailSync, Corrupt, Unreadable,
                ],
                1,
            ),
        }
    }
}

fn with(mix: Mix, kinds: &[FaultKind], weight: u64) -> Mix {
    kinds
        .iter()
        .fold(mix, |mix, kind| mix.weight(*kind, weight))
}
