//! The tests of the tests: each planted bug must turn a check of the simulation red.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use bugs::BUGS;
use bugs::Shown::{self, In, Only, Showing, With};
use cartwheel::failpoints::{PlantedBug, plant};
use cartwheel_simulation::Report;
use cartwheel_simulation::campaign::simulation_with;
use cartwheel_simulation::checker::Violation;
use cartwheel_simulation::{FaultKind, Feature};

#[path = "planted/bugs.rs"]
mod bugs;
#[expect(dead_code, reason = "the suite `simulation` runs the other cases")]
mod cases;

/// The first red seed is enough.
const SEEDS_MAX: u64 = 20;

/// All that no history may show, by name.
macro_rules! kinds_of_violations {
    ($($kind:ident)*) => {
        const KINDS: &[&str] = &[$(stringify!($kind)),*];

        fn kind(violation: &Violation) -> &'static str {
            match violation {
                $(Violation::$kind { .. } => stringify!($kind),)*
            }
        }
    };
}

kinds_of_violations! {
    Lost Resurrected Expired Undone Invented Missed Reappeared FalseSibling DuplicateSibling TwoValues StaleRead WrongStamp
    Unavailable StampBehind StampAhead NotListed WronglyListed ListedTwice ListedOutOfOrder PageTooLong
    IncompleteElsewhere PagePastDeadline DotReused PastDeadline QuorumNotMet NotLinearizable NotSerializable
}

/// One test for all, because what is planted is planted for the whole process.
/// A bug is planted in the whole process.
static PLANTING: Mutex<()> = Mutex::new(());

#[test]
fn orphan_records_stop_neither_a_join_nor_anti_entropy() {
    let _alone = PLANTING.lock();
    plant(Some(PlantedBug::DropDeletedBucketIds));
    let reports = [1, 2].map(|seed| cases::lost_majorities::with_orphan_records(seed).run());
    plant(None);
    // The checks don't know either that the bucket is deleted, and miss its records.
    let mut complaints: Vec<_> =
        reports.iter().flat_map(Report::complaints).map(|complaint| complaint.to_string()).collect();
    complaints.retain(|complaint| !complaint.contains(" lost/"));
    assert_eq!(complaints, [""; 0]);
}

#[test]
fn every_planted_bug_is_found_and_all_of_them_show_every_violation() {
    let _alone = PLANTING.lock();
    let (mut unnoticed, mut shown) = (Vec::new(), BTreeSet::new());
    let chosen = std::env::var("CARTWHEEL_BUG").ok().and_then(|name| PlantedBug::of_name(&name));
    for (bug, by) in BUGS.iter().filter(|(bug, _)| chosen.is_none_or(|c| c == *bug)) {
        plant(Some(*bug));
        let first_red = (1..=SEEDS_MAX).find_map(|seed| Some((seed, red(by, seed)?)));
        plant(None);
        match first_red {
            Some((seed, report)) => {
                // The suite `simulation` runs seed 1 of each scenario without a bug.
                let control = if matches!(by, In(_)) && seed == 1 { None } else { red(by, seed) };
                assert!(control.is_none(), "seed {seed} is red without {bug:?}: {:?}", control.as_ref().map(told));
                println!("{bug:?}: seed {seed} of {}", told(&report));
                shown.extend(report.violations.iter().map(kind));
            }
            None => unnoticed.push(bug),
        }
    }
    assert!(unnoticed.is_empty(), "nothing noticed {unnoticed:?}");
    let unshown: Vec<_> = KINDS.iter().filter(|kind| !shown.contains(*kind)).collect();
    assert!(chosen.is_some() || unshown.is_empty(), "nothing shows {unshown:?}");
}

#[test]
fn every_planted_bug_of_consensus_is_found_among_the_interleavings() {
    let _alone = PLANTING.lock();
    let is_unnoticed = |(bug, from): &&(PlantedBug, u64)| {
        plant(Some(*bug));
        let red = (*from..from + 5_000).find_map(|seed| cases::interleavings::run(seed).err());
        plant(None);
        println!("{bug:?}: {red:?}");
        red.is_none()
    };
    let unnoticed: Vec<_> = bugs::OF_CONSENSUS.iter().filter(|(bug, _)| is_chosen(*bug)).filter(is_unnoticed).collect();
    assert!(unnoticed.is_empty(), "nothing noticed {unnoticed:?}");
}

#[test]
fn every_directed_schedule_of_the_interleavings_is_red_with_its_bug() {
    let _alone = PLANTING.lock();
    let mut unnoticed = Vec::new();
    for (bug, schedule) in bugs::OF_SCHEDULES.iter().filter(|(bug, _)| is_chosen(*bug)) {
        for seed in 1..=SEEDS_MAX {
            assert_eq!(schedule(seed).err(), None, "seed {seed} is red without {bug:?}");
            plant(Some(*bug));
            let outcome = schedule(seed);
            plant(None);
            match outcome {
                Err(first) if seed == 1 => println!("{bug:?}: {first}"),
                Err(_) => {}
                Ok(_) => unnoticed.push((bug, seed)),
            }
        }
    }
    assert!(unnoticed.is_empty(), "nothing noticed {unnoticed:?}");
}

#[test]
fn every_setting_of_the_interleavings_finds_a_planted_bug() {
    let _alone = PLANTING.lock();
    let mut unnoticed = Vec::new();
    for (bug, setting, from) in bugs::OF_SETTINGS.iter().filter(|(bug, ..)| is_chosen(*bug)) {
        plant(Some(*bug));
        let red = (*from..from + 300).find_map(|seed| cases::interleavings::run_in(*setting, seed).err());
        plant(None);
        println!("{bug:?}: {red:?}");
        if red.is_none() {
            unnoticed.push(bug);
        }
    }
    assert!(unnoticed.is_empty(), "nothing noticed {unnoticed:?}");
}

/// Whether `CARTWHEEL_BUG` names this bug, or none.
fn is_chosen(bug: PlantedBug) -> bool {
    let chosen = std::env::var("CARTWHEEL_BUG").ok().and_then(|name| PlantedBug::of_name(&name));
    chosen.is_none_or(|chosen| chosen == bug)
}

/// The report of a run that shows what it must not.
fn red(shown: &Shown, seed: u64) -> Option<Report> {
    let report = match shown {
        Only(features) | Showing(_, features) => simulation_with(seed, &features.iter().copied().collect()),
        With(features) => {
            use FaultKind::*;
            let faults =
                [CrashOne, CrashAll, KillOne, Cut, Hold, Break, Isolate, Pause, SlowDisk, ClockJump, KillClient];
            let gc = seed.is_multiple_of(2).then_some(Feature::TombstoneGc);
            let everyday = faults.map(Feature::Fault).into_iter().chain([Feature::Values, Feature::Panics]).chain(gc);
            simulation_with(seed, &everyday.chain(features.iter().copied()).collect())
        }
        In(case) => case(seed),
    };
    let report = report.run();
    assert!(!report.trace.is_empty());
    let is_red = match shown {
        Showing(wanted, _) => report.violations.iter().any(|violation| kind(violation) == *wanted),
        _ => !report.violations.is_empty() || !report.failures.is_empty(),
    };
    is_red.then_some(report)
}

/// The first violation of each kind.
fn told(report: &Report) -> String {
    let mut first = BTreeMap::new();
    for violation in &report.violations {
        first.entry(kind(violation)).or_insert(violation);
    }
    let first: Vec<_> = first.into_values().collect();
    let (name, length, count) = (&report.name, report.length, report.violations.len());
    let failure = report.failures.first();
    format!("{name}: {count} violations in {length:?}, {first:?}, failures {failure:?}")
}
