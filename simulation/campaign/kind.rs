//! The kinds of runs that our own campaigns consist of.

use std::iter;
use std::ops::Range;
use std::time::Duration;

use super::policies::policies;
use crate::clients::{Notebook, Temper, change_layouts, work};
use crate::convergence::Alone;
use crate::dice::Dice;
use crate::faults::Mix;
use crate::simulation::{Simulation, millis, secs};

/// Once in so many seeds there are as many partitions as by default.
const SEEDS_PER_DEFAULT: u64 = 8;

/// The time between two comparisons of a node where there are many: by default there are three in a run.
const COMPARE_MS: u32 = 400;

/// The time between two rounds of gossip where layouts change: each phase of a change takes a few of them.
const GOSSIP_MS: u32 = 100;

/// The longest life of a write there: clients send one again for five seconds, and so long may its coordinator
/// linger. Deleted keys are forgotten after it.
const WRITE_LIFE_MS: u32 = 10_000;

/// The rest of the clients there, after which they go on with keys whose records are forgotten.
const REST: Duration = secs(30);

/// How long they go on.
const WORK_AGAIN: Duration = secs(2);

/// The time in which origins are closed there, and all tombstones and ghosts go.
const SETTLING: Duration = secs(180);

/// A kind of run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    /// What it is called.
    pub name: &'static str,
    /// How many nodes there are; each key of `default` has three owners among them.
    pub nodes: u64,
    /// Whether disks also fail, lie and are lost, within what the copies of a key can bear.
    pub bad_disks: bool,
    /// What alone brings owners the writes that they have missed; nothing: all that there is.
    pub alone: Option<Alone>,
    /// Whether nodes leave and join again, the last one for the first time.
    pub changes_layout: bool,
}

/// Every node owns every key.
pub const THREE_NODES: Kind = Kind {
    name: "three nodes",
    nodes: 3,
    bad_disks: false,
    alone: None,
    changes_layout: false,
};

/// Of the requests that a node takes some belong to others, and are handed on.
pub const FIVE_NODES: Kind = Kind {
    name: "five nodes",
    nodes: 5,
    bad_disks: false,
    alone: None,
    changes_layout: false,
};

/// Every node owns every key, and must not trust its disk.
pub const BAD_DISKS: Kind = Kind {
    name: "bad disks",
    nodes: 3,
    bad_disks: true,
    alone: None,
    changes_layout: false,
};

/// All of it.
pub const FIVE_BAD_DISKS: Kind = Kind {
    name: "five bad disks",
    nodes: 5,
    bad_disks: true,
    alone: None,
    changes_layout: false,
};

/// Read repair is off. One fallback of most keys has hints, and where it is no help the coordinator.
pub const HINTS_ALONE: Kind = Kind {
    name: "hints alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::Hints),
    changes_layout: false,
};

/// No hint is delivered.
pub const READ_REPAIR_ALONE: Kind = Kind {
    name: "read repair alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::ReadRepair),
    changes_layout: false,
};

/// No hint is delivered, and no read writes anything back.
pub const ANTI_ENTROPY_ALONE: Kind = Kind {
    name: "anti-entropy alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::AntiEntropy),
    changes_layout: false,
};

/// The same with disks that must not be trusted.
pub const ANTI_ENTROPY_BAD_DISKS: Kind = Kind {
    name: "anti-entropy on bad disks",
    bad_disks: true,
    ..ANTI_ENTROPY_ALONE
};

/// A new node joins, and others leave and join again, with all that goes wrong elsewhere.
pub const CHANGING_LAYOUTS: Kind = Kind {
    name: "changing layouts",
    nodes: 6,
    bad_disks: false,
    alone: None,
    changes_layout: true,
};

/// The same with disks that must not be trusted.
pub const CHANGING_BAD_DISKS: Kind = Kind {
    name: "changing layouts on bad disks",
    bad_disks: true,
    ..CHANGING_LAYOUTS
};

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 10] = [
        THREE_NODES,
        FIVE_NODES,
        BAD_DISKS,
        FIVE_BAD_DISKS,
        HINTS_ALONE,
        READ_REPAIR_ALONE,
        ANTI_ENTROPY_ALONE,
        ANTI_ENTROPY_BAD_DISKS,
        CHANGING_LAYOUTS,
        CHANGING_BAD_DISKS,
    ];

    /// The run of a seed.
    pub fn simulation(self, seed: u64) -> Simulation {
        let mix = match self.bad_disks {
            true => Mix::bad_disks(),
            false => Mix::everyday(),
        };
        let forgets = Dice::new(seed, "comparisons").one_in(2);
        let shifts = shifts(mix.ends(), forgets);
        let joining = u64::from(self.changes_layout);
        let founding = self.nodes - joining;
        let buckets = policies(seed, founding);
        let (others, same_shifts) = (buckets.clone(), shifts.clone());
        let [notebook, another] = [Notebook::default(), Notebook::default()];
        let simulation = match self.alone {
            Some(alone) => Simulation::from_seed(seed).converges_by(alone),
            None => Simulation::from_seed(seed),
        };
        let compares = !matches!(self.alone, Some(Alone::Hints | Alone::ReadRepair));
        let simulation = match forgets && compares {
            true => simulation.settles_within(SETTLING),
            false => simulation,
        };
        let simulation = match self.changes_layout {
            true => {
                let until = mix.ends();
                simulation
                    .client("operator", move |cluster| change_layouts(cluster, until))
                    .client("rival", move |cluster| change_layouts(cluster, until))
            }
            false => simulation,
        };
        simulation
            .named(self.name)
            .nodes(founding)
            .joining(joining)
            .faults(mix)
            .configure(move |config| {
                config.ring.partitions = partitions(seed);
                if self.changes_layout {
                    config.gossip.round_ms = GOSSIP_MS;
                }
                if forgets {
                    config.repair.compare_round_ms = COMPARE_MS;
                    config.repair.write_life_ms = WRITE_LIFE_MS;
                }
            })
            .step(step(seed))
            .client("patient", move |cluster| {
                work(cluster, Temper::Patient, buckets, shifts, notebook)
            })
            .client("hasty", move |cluster| {
                work(cluster, Temper::Hasty, others, same_shifts, another)
            })
            .at_most(match self.changes_layout {
                true => secs(240),
                false => secs(120),
            })
    }

    /// What must happen in some of so many runs, or they test less than they say.
    pub fn sometimes(self, runs: u64) -> Vec<&'static str> {
        match self.alone {
            Some(Alone::Hints) => return BY_HINTS.to_vec(),
            Some(Alone::ReadRepair) => return BY_READ_REPAIR.to_vec(),
            Some(Alone::AntiEntropy) => return BY_ANTI_ENTROPY.to_vec(),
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

/// When the clients work: while there are faults, and again once deleted keys are forgotten.
fn shifts(until: Duration, forgets: bool) -> Vec<Range<Duration>> {
    let again = until + REST;
    let again = forgets.then_some(again..again + WORK_AGAIN);
    iter::once(secs(0)..until).chain(again).collect()
}

/// Mostly fewer partitions than by default, so that some of them hold several keys and a listing
/// takes no more than its share of a run.
fn partitions(seed: u64) -> u32 {
    let mut dice = Dice::new(seed, "partitions");
    match dice.one_in(SEEDS_PER_DEFAULT) {
        true => 256,
        false => 1 << dice.between(1, 6),
    }
}

/// Where steps are long much arrives at once, and where they are short hardly anything does.
fn step(seed: u64) -> Duration {
    let mut dice = Dice::new(seed, "step");
    millis(2 << dice.below(3))
}

/// What must happen sometimes in every kind.
const SOMETIMES: [&str; 49] = [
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
    "a panic of the bucket sync",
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
