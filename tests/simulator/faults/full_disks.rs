//! Disks that fill up for a while, beside the other faults of a run.

use std::time::Duration;

use super::{Fault, Planned};
use crate::dice::Dice;
use crate::time::{millis, secs};

/// The free space in per cent of the reserve: low, full, exhausted, and below the floor.
const LEVELS: [u64; 8] = [150, 75, 75, 30, 30, 30, 30, 5];

const AMPLE: u64 = 1_000;

/// The longest time for which disks are full among other faults, in milliseconds.
const LENGTH_MS_MAX: u64 = 8_000;

/// For how long disks may stay full after the last other fault has begun. Among other faults, a majority of the owners is
/// seldom well for as long as a probe waits.
const AFTERMATH: Duration = secs(11);

/// The episodes of a run whose other faults begin until `until`.
pub(super) fn full_disks(dice: &mut Dice, nodes: u64, until: Duration) -> Vec<Planned> {
    let last_begins = until.saturating_sub(millis(dice.between(1_000, LENGTH_MS_MAX)));
    let begins = millis(dice.below(last_begins.as_millis() as u64 + 1));
    let ends = last_begins.min(begins + millis(dice.between(500, LENGTH_MS_MAX)));
    let mut planned = episode(dice, nodes, begins, ends);
    if !dice.one_in(3) {
        planned.extend(episode(dice, nodes, last_begins, until + AFTERMATH));
    }
    planned
}

/// One, several or all disks fill up, mostly to the same level, as under an even load.
fn episode(dice: &mut Dice, nodes: u64, begins: Duration, ends: Duration) -> Vec<Planned> {
    let count = if dice.one_in(3) { nodes } else { dice.between(1, nodes + 1) };
    let first = dice.below(nodes);
    let usual = *dice.pick(&LEVELS);
    let mut planned = Vec::new();
    for next in 0..count {
        let node = (first + next) % nodes + 1;
        let level = if dice.one_in(4) { *dice.pick(&LEVELS) } else { usual };
        planned.push((begins, Fault::FreeSpace(node, level)));
        planned.push((ends, Fault::FreeSpace(node, AMPLE)));
    }
    planned
}
