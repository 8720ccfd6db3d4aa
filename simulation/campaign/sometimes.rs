//! What must happen in some runs of each kind.

use super::kind::{BAD_DISKS, FIVE_BAD_DISKS, Kind, THREE_NODES};
use crate::convergence::Alone;

impl Kind {
    /// What must happen in some of so many runs, or they test less than they say.
    pub fn sometimes(self, runs: u64) -> Vec<&'static str> {
        match self.alone {
            Some(Alone::Hints) => return BY_HINTS.to_vec(),
            Some(Alone::ReadRepair) => return BY_READ_REPAIR.to_vec(),
            Some(Alone::AntiEntropy) => return BY_ANTI_ENTROPY.to_vec(),
            None if self.only.is_some() && runs >= RUNS_FOR_RARE => return CHANGES.to_vec(),
            None if self.only.is_some() => return BY_LAYOUTS[..3].to_vec(),
            None if self.changes_layout => return BY_LAYOUTS.to_vec(),
            None => {}
        }
        let damages = DAMAGES.into_iter().filter(|_| self.bad_disks);
        let clocks = CLOCKS.into_iter().filter(|_| self != FIVE_BAD_DISKS);
        let forwards = FORWARDS.into_iter().filter(|_| self.nodes > 3);
        let fallbacks = FALLBACKS.into_iter().filter(|_| self.nodes > 3);
        let roll_backs = ROLL_BACKS.into_iter().filter(|_| self == BAD_DISKS);
        let many = runs >= RUNS_FOR_RARE;
        let remembered = REMEMBERED.into_iter().filter(|_| many && self == BAD_DISKS);
        let forgetting = FORGETTING
            .into_iter()
            .filter(|_| many && self == THREE_NODES);
        SOMETIMES
            .into_iter()
            .chain(forgetting)
            .chain(clocks)
            .chain(forwards)
            .chain(fallbacks)
            .chain(damages)
            .chain(roll_backs)
            .chain(remembered)
            .collect()
    }
}

/// What must happen sometimes in every kind.
const SOMETIMES: [&str; 52] = [
    "a connection that was broken",
    "a connection that broke as it was written to",
    "a connect that was refused since the node had ended",
    "a connect that a cut left unanswered",
    "a connect that a machine without power left unanswered",
    "a put that was sent again under its request id",
    "a delete that was sent again under its request id",
    "a batch that was sent again under its request ids",
    "a write that an earlier life had begun",
    "a page of a listing that ended for its time",
    "a batch of reads that was answered",
    "a batch of puts that was acknowledged",
    "a batch of deletes that was acknowledged",
    "a batch of which some items failed",
    "a listing of several pages",
    "a listing that failed",
    "an owner that forgot what it had not synced",
    "a bucket that was created",
    "a write that was acknowledged",
    "a write of unknown outcome",
    "a write that was refused",
    "a read that was answered",
    "a read that failed",
    "a read that was hedged",
    "a repair before the answer",
    "a client that died in the middle of a write",
    "a client that died in the middle of a read",
    "a panic of a replica",
    "a panic of a coordinator",
    "a panic of a link",
    "a panic of the ring",
    "a panic of the range reader",
    "a panic of the hint store",
    "a panic of anti-entropy",
    "a panic of the scrub",
    "a panic of the layout sync",
    "a panic of the scheduler",
    "a panic of the transfer",
    "a panic of the GC",
    "a panic of the gossip",
    "a panic of the clock watch",
    "a panic amid commands for a replica",
    "a panic amid what a store has completed",
    "a panic amid effects of a replica",
    "a panic amid answers of a replica",
    "a panic amid requests for a coordinator",
    "a panic amid answers for a coordinator",
    "a panic amid effects of a coordinator",
    "a panic amid departures of a coordinator",
    "a record that was not in memory",
    "a load that overtook another",
    "a hint that was delivered",
];

/// What must happen but among five nodes with bad disks: beside so many other faults, a wrong clock seldom
/// meets a write.
const CLOCKS: [&str; 1] = ["a write that was refused for a clock"];

/// The runs in which rare things must happen, too.
const RUNS_FOR_RARE: u64 = 60;

/// What is rare, and must happen among three nodes: more need more comparisons for it.
const FORGETTING: [&str; 2] = [
    "a deleted key that was forgotten",
    "a record that lost old counters",
];

/// What must happen where a node may own no copy of a key.
const FORWARDS: [&str; 1] = ["a request that was handed on"];

/// What must happen where fallbacks count.
const FALLBACKS: [&str; 1] = ["a fallback that stood in for an owner"];

/// What must happen where hints alone bring owners what they have missed.
const BY_HINTS: [&str; 4] = [
    "a write that was acknowledged",
    "a fallback that stood in for an owner",
    "a hint that was delivered",
    "a read that was answered",
];

/// What must happen where read repair alone does.
const BY_READ_REPAIR: [&str; 2] = [
    "a write that was acknowledged",
    "a repair before the answer",
];

/// What must happen where anti-entropy alone does.
const BY_ANTI_ENTROPY: [&str; 3] = [
    "stores that ended with the same bytes",
    "a write that was acknowledged",
    "a read that was answered",
];

/// What must happen where layouts change.
const BY_LAYOUTS: [&str; 5] = [
    "a layout that was changed",
    "a write that was acknowledged",
    "a read that was answered",
    "a fallback that stood in for an owner",
    "a hint that was delivered",
];

/// What must happen with each class of faults.
const CHANGES: [&str; 6] = [
    "a table that was ingested",
    "a slice that was dropped by range",
    "a node that joined",
    "a node that left",
    "a node that was replaced",
    "a capacity that was changed",
];

/// What must happen where disks are bad; a listing that too few owners answer is rare elsewhere.
const DAMAGES: [&str; 6] = [
    "a listing that too few owners answered",
    "a record that was corrupted",
    "a read of the disk that failed",
    "a store that failed",
    "a store that was wiped",
    "a second opening that was refused",
];

/// What must happen where every node owns every key: elsewhere a node has seldom nothing that another
/// has lost.
const ROLL_BACKS: [&str; 1] = ["a store that was rolled back"];

/// What is rare there: the node has to compare its data with all others between the copy and its return.
const REMEMBERED: [&str; 1] = ["a store whose peers knew that it was rolled back"];
