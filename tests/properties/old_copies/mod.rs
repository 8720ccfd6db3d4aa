//! An exhaustive model of the rules for old copies and generations (REPLICATION.md, rule 5(d); `src/anti_entropy/gc/copies.rs`).
//!
//! The model shares no code with the product. A cluster has three founders, or grows from one node to three. One node
//! returns to a snapshot from any earlier moment, and may then restart, write, commit layouts and close generations in
//! any order, while a peer loses its disk. A breadth-first search finds the shortest way to each violation.

mod steps;
mod world;

use std::collections::BTreeSet;

use steps::{Bounds, MANY_EPOCHS, MANY_GENERATIONS, Rule, Rules, STEPS, Step, Turn, Violation};
use world::World;

/// Visits states until a step shows a violation that `is_wanted`. Returns the number of states, or the steps so far.
fn search(
    rules: Rules,
    bounds: Bounds,
    is_wanted: impl Fn(Violation) -> bool,
) -> Result<usize, (Violation, Vec<Step>)> {
    let first = [World::founded(true, false), World::founded(false, false), World::founded(false, true)];
    let mut seen = BTreeSet::from(first);
    // Each state has the index of its predecessor, and the step from there.
    let mut queue: Vec<(World, Option<(usize, Step)>)> = first.map(|world| (world, None)).into();
    let mut next = 0;
    while let Some(&(world, _)) = queue.get(next) {
        for step in STEPS {
            let mut turn = Turn { world, rules, bounds };
            match turn.take(step) {
                Ok(()) if turn.world != world && seen.insert(turn.world) => {
                    queue.push((turn.world, Some((next, step))))
                }
                Err(violation) if is_wanted(violation) => {
                    let mut steps = vec![step];
                    while let Some((before, step)) = queue[next].1 {
                        steps.insert(0, step);
                        next = before;
                    }
                    return Err((violation, steps));
                }
                _ => {}
            }
        }
        next += 1;
    }
    Ok(queue.len())
}

#[test]
fn no_old_copy_replaces_or_discards_an_acknowledged_write() {
    for bounds in [MANY_EPOCHS, MANY_GENERATIONS] {
        let states = search(Rules::default(), bounds, |_| true).unwrap();
        println!("{states} states within {bounds:?}");
    }
}

#[test]
fn each_rule_for_old_copies_is_needed() {
    let needed = [
        (Rule::GrowthProves, MANY_EPOCHS, Violation::RegisterReplaced),
        (Rule::GrowthProves, MANY_GENERATIONS, Violation::WriteDiscarded),
        (Rule::GrowthProvesDespiteCommits, MANY_EPOCHS, Violation::CopyStays),
        (Rule::AgeProves, MANY_EPOCHS, Violation::RegisterReplaced),
        (Rule::AloneUntilConfirmed, MANY_EPOCHS, Violation::RegisterReplaced),
        (Rule::CheckAtExchange, MANY_EPOCHS, Violation::RegisterReplaced),
        (Rule::CheckAtFollow, MANY_EPOCHS, Violation::RegisterReplaced),
        (Rule::KeepForksApart, MANY_EPOCHS, Violation::LayoutReplaced),
        (Rule::DurableRefusal, MANY_EPOCHS, Violation::CopyServes),
        (Rule::AwaitSeed, MANY_EPOCHS, Violation::CopyServes),
        (Rule::SpareTheConfirmer, MANY_EPOCHS, Violation::NeedlessRefusal),
        (Rule::SpareAnIncompleteStore, MANY_EPOCHS, Violation::NeedlessRefusal),
        (Rule::GenerationsProve, MANY_GENERATIONS, Violation::WriteDiscarded),
        (Rule::GenerationsNeedARollback, MANY_GENERATIONS, Violation::NeedlessRefusal),
        (Rule::ProvisionalOrigins, MANY_GENERATIONS, Violation::WriteDiscarded),
        (Rule::UnknownGeneration, MANY_GENERATIONS, Violation::WriteDiscarded),
    ];
    for (rule, bounds, violation) in needed {
        let found = search(Rules { without: Some(rule), ..Rules::default() }, bounds, |found| found == violation);
        println!("without {rule:?}: {found:?}");
        assert!(found.is_err(), "no {violation:?} without {rule:?}");
    }
}

/// REPLICATION.md and CONSENSUS.md list these cases under "Combined faults".
#[test]
fn a_copy_does_harm_if_its_first_peer_is_another_owner_that_has_lost_its_disk() {
    let rules = Rules { has_combined_faults: true, ..Rules::default() };
    for violation in [Violation::WriteDiscarded, Violation::RegisterReplaced] {
        assert!(search(rules, MANY_GENERATIONS, |found| found == violation).is_err(), "no {violation:?}");
    }
}
