//! An exhaustive model of transactions (TRANSACTIONS.md).
//!
//! The model shares no code with the product, and takes each register for perfect. Coordinators stall or crash at any
//! step, clients retry through other nodes, any message has a late duplicate, a resolver takes any coordinator for dead,
//! values and transaction records expire, and tombstones are purged. A breadth-first search finds the shortest way to a
//! violation.

mod steps;
mod world;

use std::collections::BTreeSet;

use steps::{Rule, Step, Turn};
use world::{ABSENT, Budget, Change, Item, Request, Scope, Violation, World};

const INCREMENT: Item = Item { expects: None, change: Change::Increment };
const CHECK: Item = Item { expects: Some(1), change: Change::Check };
const CREATE: Item = Item { expects: Some(ABSENT), change: Change::Store(5) };
const DELETE: Item = Item { expects: None, change: Change::Store(ABSENT) };

const NOTHING: Budget = Budget { duplicates: 0, resolvers: 0, writes: 0, purges: 0 };
const ALONE: Scope = Scope {
    values: [1, ABSENT],
    requests: &[Request { id: 0, items: [INCREMENT, CREATE] }],
    attempts: &[0],
    budget: Budget { duplicates: 2, resolvers: 2, writes: 1, purges: 1 },
    has_reader: false,
};
const RETRY: Scope = Scope {
    requests: &[Request { id: 0, items: [INCREMENT, INCREMENT] }],
    attempts: &[0, 0],
    budget: Budget { duplicates: 1, resolvers: 1, ..NOTHING },
    ..ALONE
};
const RETRIED_CONDITION: Scope = Scope {
    values: [1, 1],
    attempts: &[0, 0],
    budget: Budget { duplicates: 1, resolvers: 1, writes: 1, purges: 0 },
    ..ALONE
};
const WRITE_SKEW: Scope = Scope {
    values: [1, 1],
    requests: &[Request { id: 0, items: [CHECK, INCREMENT] }, Request { id: 1, items: [INCREMENT, CHECK] }],
    attempts: &[0, 1],
    ..RETRY
};
const RIVALS: Scope = Scope {
    requests: &[Request { id: 0, items: [INCREMENT, CREATE] }, Request { id: 1, items: [INCREMENT, DELETE] }],
    attempts: &[0, 1],
    budget: Budget { duplicates: 1, resolvers: 1, writes: 0, purges: 1 },
    ..ALONE
};
const REUSED_ID: Scope = Scope {
    requests: &[Request { id: 0, items: [INCREMENT, CREATE] }, Request { id: 0, items: [INCREMENT, DELETE] }],
    attempts: &[0, 1],
    ..RETRY
};
const SNAPSHOT: Scope = Scope {
    values: [ABSENT, ABSENT],
    requests: &[Request { id: 0, items: [CREATE, CREATE] }, Request { id: 1, items: [DELETE, INCREMENT] }],
    attempts: &[0, 1],
    budget: Budget { writes: 1, ..NOTHING },
    has_reader: true,
};
const MOVING_VALUE: Scope = Scope {
    values: [ABSENT, 9],
    requests: &[],
    attempts: &[],
    budget: Budget { writes: 6, ..NOTHING },
    has_reader: true,
};
const SCOPES: [Scope; 8] = [ALONE, RETRY, RETRIED_CONDITION, WRITE_SKEW, RIVALS, REUSED_ID, SNAPSHOT, MOVING_VALUE];

/// Visits states until one `is_wanted`. Returns the number of states, or that state's violation and the steps to it.
fn search(
    scope: Scope,
    without: Option<Rule>,
    is_wanted: impl Fn(&World) -> bool,
) -> Result<usize, (Option<Violation>, Vec<Step>)> {
    let mut seen = BTreeSet::from([World::first(scope)]);
    // Each state has the index of its predecessor, and the step from there.
    let mut queue: Vec<(World, Option<(usize, Step)>)> = vec![(World::first(scope), None)];
    let mut next = 0;
    while let Some(&(world, mut came_from)) = queue.get(next) {
        if is_wanted(&world) {
            let mut steps = Vec::new();
            while let Some((before, step)) = came_from {
                steps.insert(0, step);
                came_from = queue[before].1;
            }
            return Err((world.violation, steps));
        }
        for step in (Turn { scope, without, world }).possible_steps() {
            let after = Turn { scope, without, world }.take(step);
            if seen.insert(after) {
                queue.push((after, Some((next, step))));
            }
        }
        next += 1;
    }
    Ok(seen.len())
}

#[test]
fn no_execution_with_all_rules_has_a_violation() {
    for scope in SCOPES {
        match search(scope, None, |world| world.violation.is_some()) {
            Ok(states) => println!("{states} states"),
            Err((violation, steps)) => panic!("{violation:?} after {steps:#?}"),
        }
    }
}

#[test]
fn transactions_commit_and_snapshots_end_in_the_model() {
    assert!(search(RIVALS, None, |world| world.is_applied[..2] == [true, true]).is_err());
    assert!(search(RETRIED_CONDITION, None, |world| world.was_told_failure[0]).is_err());
    assert!(
        search(SNAPSHOT, None, |world| world.reader.reads == 4 && world.reader.first.map(|key| key.value) == [5, 5])
            .is_err()
    );
}

#[test]
fn each_rule_has_an_execution_that_fails_without_it() {
    for (rule, scope, expected) in [
        (Rule::BeginBeforePrepare, ALONE, Violation::WrongValue),
        (Rule::CheckTakesAnIntent, WRITE_SKEW, Violation::FalseCondition),
        (Rule::PrepareMeetsNoIntent, RIVALS, Violation::WrongValue),
        (Rule::CommitNamesItsBegin, ALONE, Violation::WrongValue),
        (Rule::CommitNamesItsIntents, ALONE, Violation::WrongValue),
        (Rule::ResolveNamesItsAttempt, RIVALS, Violation::WrongValue),
        (Rule::AbortBeforeDiscard, ALONE, Violation::WrongValue),
        (Rule::RecordOutlivesIntents, ALONE, Violation::WrongValue),
        (Rule::RecordOutlivesRetries, RETRY, Violation::AppliedTwice),
        (Rule::FailureIsRecorded, RETRIED_CONDITION, Violation::AppliedAfterFailure),
        (Rule::RecordHasADigest, REUSED_ID, Violation::NotApplied),
        (Rule::ReadWaits, SNAPSHOT, Violation::TornSnapshot),
        (Rule::WriteWaits, ALONE, Violation::FalseCondition),
        (Rule::PurgeWaits, ALONE, Violation::WrongValue),
        (Rule::SnapshotReadsTwice, SNAPSHOT, Violation::TornSnapshot),
        (Rule::SnapshotComparesBallots, MOVING_VALUE, Violation::TornSnapshot),
    ] {
        let found = search(scope, Some(rule), |world| world.violation == Some(expected));
        let (_, steps) = found.expect_err(&format!("no {expected:?} without {rule:?}"));
        println!("without {rule:?}: {steps:?}");
    }
}
