//! An exhaustive model of GC rounds that ask only the holders of a slice (REPLICATION.md, sections 5 and 9).
//!
//! The model shares no code with the product. The fallbacks of a slice change from epoch to epoch, and each node adopts
//! views late or skips them. Meanwhile the owner purges a tombstone, or closes an origin or a generation. No fallback
//! may then have a twin of the deleted write, or a write of the closed origin, since its handoff would resurrect the
//! twin or lose the write. A breadth-first search finds the shortest way to each violation.
//!
//! The model follows only the first durable copy of a write, because a fallback keeps that copy until every owner has
//! merged it. The owners never change, no node is force-removed, and no disk is lost.

mod steps;
mod world;

use std::collections::BTreeSet;

use steps::{Rule, Rules, Step, Turn};
use world::{A, D, E, F, Goal, NODES, Node, NodeSet, Round, Scope, View, World};

const AD: NodeSet = NodeSet::list(D);
const AE: NodeSet = NodeSet::list(E);
const ADE: NodeSet = AD.with(E);

const JOINS: &[NodeSet] = &[AE, AD];
const LEAVES: &[NodeSet] = &[AD, AE];
const STAYS_AWAY: &[NodeSet] = &[AD, AE, AE];
const VISITS: &[NodeSet] = &[AE, AD, AE];
const RETURNS: &[NodeSet] = &[AD, AE, AD];
/// Like `RETURNS`, but with far fewer states, since E never becomes a former holder.
const RETURNS_BESIDE_E: &[NodeSet] = &[ADE, AE, ADE];

const CLOSE_ORIGIN: Goal = Goal::CloseOrigin { other_holders: ADE };

/// Visits states until one `is_wanted`. Returns the number of states, or the steps to that state.
fn search(rules: Rules, scope: Scope, is_wanted: impl Fn(&World) -> bool) -> Result<usize, Vec<Step>> {
    let all_steps = Step::all(scope);
    let mut seen = BTreeSet::from([World::FIRST]);
    // Each state has the index of its predecessor, and the step from there.
    let mut queue: Vec<(World, Option<(usize, Step)>)> = vec![(World::FIRST, None)];
    let mut next = 0;
    while let Some(&(world, _)) = queue.get(next) {
        if is_wanted(&world) {
            let mut steps = Vec::new();
            while let Some((before, step)) = queue[next].1 {
                steps.insert(0, step);
                next = before;
            }
            return Err(steps);
        }
        let mut turn = Turn { world, rules, scope };
        // No violation can follow once the goal is reached and D can't make the write any more.
        let is_settled = world.round == Round::Done && !world.is_source_live;
        for &step in if is_settled { &[][..] } else { &all_steps } {
            if turn.take(step) {
                if turn.world != world && seen.insert(turn.world) {
                    queue.push((turn.world, Some((next, step))));
                }
                turn.world = world;
            }
        }
        next += 1;
    }
    Ok(queue.len())
}

/// Whether the handoff from D would resurrect a deleted value, or lose an acknowledged write.
fn is_violation(world: &World) -> bool {
    world.round == Round::Done && world.has_write
}

/// Also checks that D can't make the write after the first of three GC rounds. The second GC round then finds a copy
/// that D has sent to another fallback, as it finds a twin.
fn assert_safe(rules: Rules, goal: Goal, lists: &[NodeSet]) {
    let scope = Scope { goal, lists };
    match search(rules, scope, |world| is_violation(world) || world.passed > 0 && world.is_source_live) {
        Ok(states) => println!("{states} states within {scope:?}"),
        Err(steps) => panic!("a violation within {scope:?}: {steps:?}"),
    }
}

fn without(rule: Rule) -> Rules {
    Rules { without: Some(rule), ..Rules::default() }
}

/// Whether A purges the tombstone in its current GC round, if all nodes but one keep up.
fn purges_without(down: Node, mut turn: Turn) -> bool {
    let up = || NODES.into_iter().filter(|&node| node != down);
    for node in up() {
        turn.take(Step::Adopt(node, turn.world.newest));
    }
    turn.take(Step::EndAging);
    if down != D {
        turn.take(Step::HandOff);
    }
    for step in up().map(Step::Ask).chain([Step::EndAsking, Step::EndExchanges]) {
        turn.take(step);
    }
    turn.world.round == Round::Done
}

/// Searches for a state in which a node that is not a holder can block the purge by staying down.
fn search_blocked_purge(rules: Rules, lists: &[NodeSet]) -> Result<usize, Vec<Step>> {
    let scope = Scope { goal: Goal::Purge, lists };
    search(rules, scope, |&world| {
        let turn = || Turn { world, rules, scope };
        let holders = turn().holders(world.newest);
        NODES.into_iter().any(|node| !holders.has(node) && !purges_without(node, turn()))
    })
}

#[test]
fn no_twin_on_a_fallback_outlives_the_purge_of_its_dedup_id() {
    for lists in [VISITS, STAYS_AWAY, RETURNS] {
        assert_safe(Rules::default(), Goal::Purge, lists);
    }
}

#[test]
fn no_write_of_a_fallback_is_lost_to_a_closed_origin() {
    for lists in [JOINS, LEAVES, RETURNS_BESIDE_E] {
        assert_safe(Rules::default(), CLOSE_ORIGIN, lists);
    }
}

#[test]
fn no_write_of_a_fallback_is_lost_to_a_closed_generation() {
    for lists in [JOINS, LEAVES] {
        assert_safe(Rules::default(), Goal::CloseGeneration, lists);
    }
}

#[test]
fn each_rule_for_holders_is_needed() {
    let needed = [
        (Rule::FormerHolders, Goal::Purge, LEAVES),
        (Rule::CarryFormerHolders, Goal::Purge, STAYS_AWAY),
        (Rule::ReleaseAfterRequests, Goal::Purge, LEAVES),
        (Rule::FreshOriginAtRelease, CLOSE_ORIGIN, RETURNS_BESIDE_E),
        (Rule::IgnoreLaterReleases, Goal::Purge, RETURNS_BESIDE_E),
        (Rule::RefuseOutsideList, Goal::Purge, LEAVES),
        (Rule::RefuseWhileAnnounced, Goal::Purge, RETURNS_BESIDE_E),
        (Rule::AnnounceToOldList, Goal::Purge, JOINS),
        (Rule::EqualViews, Goal::Purge, JOINS),
        (Rule::CurrentHolders, Goal::Purge, JOINS),
        (Rule::SameHolders, CLOSE_ORIGIN, JOINS),
        (Rule::SameHoldersInEachRound, CLOSE_ORIGIN, RETURNS_BESIDE_E),
        (Rule::GenerationGossip, Goal::CloseGeneration, JOINS),
        (Rule::GossipBeforeRounds, Goal::CloseGeneration, JOINS),
    ];
    for (rule, goal, lists) in needed {
        let found = search(without(rule), Scope { goal, lists }, is_violation);
        println!("without {rule:?}: {found:?}");
        assert!(found.is_err(), "no violation without {rule:?}");
    }
}

/// A node hands off all its records before a release, so either rule alone retires the origins of these records.
#[test]
fn a_fresh_origin_at_each_handoff_can_replace_the_fresh_origin_at_a_release() {
    let rules = Rules { renews_origin_at_handoff: true, ..without(Rule::FreshOriginAtRelease) };
    assert_safe(rules, CLOSE_ORIGIN, RETURNS_BESIDE_E);
}

#[test]
fn origins_and_generations_can_be_closed() {
    for goal in [CLOSE_ORIGIN, Goal::CloseGeneration] {
        let found = search(Rules::default(), Scope { goal, lists: &[AD] }, |world| world.round == Round::Done);
        assert!(found.is_err(), "{goal:?} is never reached");
    }
}

#[test]
fn a_node_that_is_not_a_holder_blocks_no_purge() {
    for lists in [JOINS, LEAVES, RETURNS] {
        let states = search_blocked_purge(Rules::default(), lists).unwrap();
        println!("a purge follows each of {states} states within {lists:?}");
        assert!(search_blocked_purge(without(Rule::OnlyHolders), lists).is_err());
    }
}

#[test]
fn a_gc_round_goes_on_across_a_change_of_the_fallbacks() {
    let scope = Scope { goal: Goal::Purge, lists: LEAVES };
    let mut turn = Turn { world: World::FIRST, rules: Rules::default(), scope };
    let (announced, stable) = (View::FIRST.next(), scope.last_view());
    let before = [Step::EndAging, Step::Ask(D)];
    let change = [Step::Advance, Step::Adopt(A, announced), Step::Advance, Step::Advance, Step::Adopt(A, stable)];
    for step in before.into_iter().chain(change) {
        assert!(turn.take(step), "{step:?} is not possible");
    }
    assert!(!turn.take(Step::EndAsking), "E is a holder now");
    assert!(!turn.take(Step::Ask(F)), "F is not a holder");
    for step in [Step::Adopt(E, stable), Step::Ask(E), Step::EndAsking, Step::EndExchanges] {
        assert!(turn.take(step), "{step:?} is not possible");
    }
    assert_eq!(turn.world.round, Round::Done);
}
