//! The kinds of runs that our own campaigns consist of.

use std::iter;
use std::ops::Range;
use std::time::Duration;

use super::fault_class::FaultClass;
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
const MAX_WRITE_AGE_MS: u32 = 10_000;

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
    /// The one class of faults in a short run; nothing: all faults, in a long one.
    pub only: Option<FaultClass>,
}

/// Every node owns every key.
pub const THREE_NODES: Kind = Kind {
    name: "three nodes",
    nodes: 3,
    bad_disks: false,
    alone: None,
    changes_layout: false,
    only: None,
};

/// Of the requests that a node takes some belong to others, and are handed on.
pub const FIVE_NODES: Kind = Kind {
    name: "five nodes",
    nodes: 5,
    bad_disks: false,
    alone: None,
    changes_layout: false,
    only: None,
};

/// Every node owns every key, and must not trust its disk.
pub const BAD_DISKS: Kind = Kind {
    name: "bad disks",
    nodes: 3,
    bad_disks: true,
    alone: None,
    changes_layout: false,
    only: None,
};

/// All of it.
pub const FIVE_BAD_DISKS: Kind = Kind {
    name: "five bad disks",
    nodes: 5,
    bad_disks: true,
    alone: None,
    changes_layout: false,
    only: None,
};

/// Read repair is off. One fallback of most keys has hints, and where it is no help the coordinator.
pub const HINTS_ALONE: Kind = Kind {
    name: "hints alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::Hints),
    changes_layout: false,
    only: None,
};

/// No hint is delivered.
pub const READ_REPAIR_ALONE: Kind = Kind {
    name: "read repair alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::ReadRepair),
    changes_layout: false,
    only: None,
};

/// No hint is delivered, and no read writes anything back.
pub const ANTI_ENTROPY_ALONE: Kind = Kind {
    name: "anti-entropy alone",
    nodes: 4,
    bad_disks: false,
    alone: Some(Alone::AntiEntropy),
    changes_layout: false,
    only: None,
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
    only: None,
};

/// The same with disks that must not be trusted.
pub const CHANGING_BAD_DISKS: Kind = Kind {
    name: "changing layouts on bad disks",
    bad_disks: true,
    ..CHANGING_LAYOUTS
};

/// A short run with two or three changes of the layout. Among all faults at once, few changes get far enough to meet
/// a fault in their later phases.
const fn layouts(name: &'static str, class: FaultClass) -> Kind {
    Kind {
        name,
        nodes: 5,
        only: Some(class),
        ..CHANGING_LAYOUTS
    }
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 15] = [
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
        layouts("layouts alone", FaultClass::None),
        layouts("layouts with partitions", FaultClass::Partitions),
        layouts("layouts with crashes", FaultClass::Crashes),
        layouts("layouts with clocks", FaultClass::Clocks),
        layouts("layouts with disks", FaultClass::Disks),
    ];

    fn mix(self) -> Mix {
        match (self.only, self.bad_disks) {
            (Some(class), _) => class.mix(),
            (None, true) => Mix::bad_disks(),
            (None, false) => Mix::everyday(),
        }
    }

    /// The run of a seed.
    pub fn simulation(self, seed: u64) -> Simulation {
        let mix = self.mix();
        let forgets = self.only.is_none() && Dice::new(seed, "comparisons").one_in(2);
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
                    config.repair.interval_ms = COMPARE_MS;
                    config.repair.max_write_age_ms = MAX_WRITE_AGE_MS;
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
