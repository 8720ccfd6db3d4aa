//! The tests of the tests: each planted bug must turn a check of the simulation red. `make planted` runs them.
//!
//! `CARTWHEEL_BUG=name` chooses the rows of one bug, and `CARTWHEEL_SHARE=3/8` the fourth row of every eight.

mod bugs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::thread::{available_parallelism, scope};

use bugs::BUGS;
use bugs::Shown::{self, In, Only, Showing, With};
use cartwheel::failpoints::{PlantedBug, plant_on_thread};
use cartwheel_simulation::campaign::simulation_with;
use cartwheel_simulation::checker::Violation;
use cartwheel_simulation::{FaultKind, Feature, Report};

use crate::cases;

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

#[test]
fn orphan_records_stop_neither_a_join_nor_anti_entropy() {
    let run = |seed| cases::lost_majorities::with_orphan_records(seed).run();
    let reports = with_bug(PlantedBug::DropDeletedBucketIds, || [1, 2].map(run));
    // The checks don't know either that the bucket is deleted, and miss its records.
    let mut complaints: Vec<_> =
        reports.iter().flat_map(Report::complaints).map(|complaint| complaint.to_string()).collect();
    complaints.retain(|complaint| !complaint.contains(" lost/"));
    assert_eq!(complaints, [""; 0]);
}

#[test]
#[ignore = "run by `make planted`"]
fn every_planted_bug_is_found_and_all_of_them_show_every_violation() {
    let shown = Mutex::new(BTreeSet::new());
    let tried = assert_found(BUGS.iter().map(|(bug, by)| (*bug, by)), |bug, by| {
        let (seed, report) = with_bug(bug, || (1..=SEEDS_MAX).find_map(|seed| Some((seed, red(by, seed)?))))?;
        // The directed scenarios run seed 1 without a bug.
        let control = if matches!(by, In(_)) && seed == 1 { None } else { red(by, seed) };
        assert!(control.is_none(), "seed {seed} is red without {bug:?}: {:?}", control.as_ref().map(told));
        shown.lock().unwrap().extend(report.violations.iter().map(kind));
        Some(format!("seed {seed} of {}", told(&report)))
    });
    let shown = shown.into_inner().unwrap();
    let unshown: Vec<_> = KINDS.iter().filter(|kind| !shown.contains(*kind)).collect();
    assert!(tried < BUGS.len() || unshown.is_empty(), "nothing shows {unshown:?}");
}

#[test]
#[ignore = "run by `make planted`"]
fn every_planted_bug_of_consensus_is_found_among_the_interleavings() {
    assert_found(bugs::OF_CONSENSUS.iter().copied(), |bug, from| {
        with_bug(bug, || (from..from + 5_000).find_map(|seed| cases::interleavings::run(seed).err()))
    });
}

#[test]
#[ignore = "run by `make planted`"]
fn every_directed_schedule_of_the_interleavings_is_red_with_its_bug() {
    assert_found(bugs::OF_SCHEDULES.iter().copied(), |bug, schedule| {
        let mut failures = Vec::new();
        for seed in 1..=SEEDS_MAX {
            assert_eq!(schedule(seed).err(), None, "seed {seed} is red without {bug:?}");
            failures.push(with_bug(bug, || schedule(seed)).err()?);
        }
        failures.into_iter().next()
    });
}

#[test]
#[ignore = "run by `make planted`"]
fn every_setting_of_the_interleavings_finds_a_planted_bug() {
    let rows = bugs::OF_SETTINGS.iter().map(|(bug, setting, from)| (*bug, (*setting, *from)));
    assert_found(rows, |bug, (setting, from)| {
        with_bug(bug, || (from..from + 300).find_map(|seed| cases::interleavings::run_in(setting, seed).err()))
    });
}

/// Searches for the bug of each chosen row, on all cores, and prints what `search` has found. Returns the number of
/// chosen rows.
fn assert_found<Row: Send>(
    rows: impl Iterator<Item = (PlantedBug, Row)>,
    search: impl Fn(PlantedBug, Row) -> Option<String> + Sync,
) -> usize {
    let chosen: Vec<_> = rows.enumerate().filter(|(at, (bug, _))| is_chosen(*at, *bug)).collect();
    let count = chosen.len();
    let (chosen, unnoticed) = (Mutex::new(chosen.into_iter()), Mutex::new(Vec::new()));
    let next = || chosen.lock().expect("no search panics with a lock").next();
    scope(|threads| {
        for _ in 0..available_parallelism().map_or(1, usize::from) {
            threads.spawn(|| {
                while let Some((_, (bug, row))) = next() {
                    match search(bug, row) {
                        Some(found) => println!("{bug:?}: {found}"),
                        None => unnoticed.lock().expect("no search panics with a lock").push(bug),
                    }
                }
            });
        }
    });
    assert_eq!(unnoticed.into_inner().expect("no search has panicked"), [], "nothing noticed these bugs");
    count
}

fn is_chosen(row: usize, bug: PlantedBug) -> bool {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    if let Some(name) = variable("CARTWHEEL_BUG") {
        let chosen = PlantedBug::of_name(&name).unwrap_or_else(|| panic!("wire/failpoints.rs has no bug {name}"));
        return bug == chosen;
    }
    let Some(share) = variable("CARTWHEEL_SHARE") else { return true };
    let (share, shares) = share.split_once('/').expect("CARTWHEEL_SHARE is like 3/8");
    let (share, shares): (usize, usize) = (share.parse().expect("a number"), shares.parse().expect("a number"));
    row % shares == share % shares
}

fn with_bug<T>(bug: PlantedBug, run: impl FnOnce() -> T) -> T {
    plant_on_thread(Some(bug));
    let outcome = run();
    plant_on_thread(None);
    outcome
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
