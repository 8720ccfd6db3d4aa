//! Directed schedules: for a rule of CONSENSUS.md, the shortest execution that goes wrong without the rule.
//!
//! Each returns the number of calls with a result, or the first result that is not linearizable. A, B and C are the
//! first owners. The writes are increments, so a total shows the value that a write has built on.

use std::time::Duration;

use cartwheel::consensus::messages::register::RecoveredPromises;
use cartwheel::ring::layout::Phase;
use cartwheel_simulation::history::Does::{Add, Delete, Get};
use cartwheel_simulation::history::Expects;
use cartwheel_simulation::millis;

use super::catch_up::Attempt;
use super::clients::Pending;
use super::node::MAX_WRITE_AGE;
use super::steering::Request::{Accept, Prepare, Pull};
use super::world::{Setting, World};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const D: usize = 3;
const E: usize = 4;

pub type Schedule = fn(u64) -> Result<usize, String>;

pub const ALL: &[Schedule] = &[
    copy_completes_a_read,
    empty_store_completes_a_read,
    owner_misses_a_delete,
    accept_after_a_purge,
    old_copy_is_rebuilt_after_a_purge,
    old_copy_is_pulled_after_a_purge,
    repeat_after_a_purge,
    accept_of_a_crashed_proposer,
    copy_from_a_crashed_proposer,
    vote_from_a_cancelled_change,
    one_round_for_two_proposers,
    majority_is_force_removed,
    write_after_a_catch_up,
    catch_up_from_an_old_copy,
    rollback_during_a_catch_up,
];

/// A alone has a write, and B alone a later one. C copies A's write, and A reads with C.
pub fn copy_completes_a_read(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    world.hold(A, &[B, C], Accept);
    world.call(A, Add(1, None));
    world.lose_held(A, &[B, C]);
    world.cut(B, &[A]);
    world.hold(B, &[C], Accept);
    world.call(B, Add(4, None));
    world.lose_held(B, &[C]);
    world.isolate(B);
    assert!(world.catch_up(C, A));
    world.succeed(A, Get);
    world.read_and_check(B)
}

/// A and B acknowledge a write. B goes down, A loses its disk, and reads with C.
pub fn empty_store_completes_a_read(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    world.isolate(C);
    world.succeed(A, Add(1, None));
    world.mend(C);
    world.isolate(B);
    world.rebuild_from(A, Default::default());
    world.run_for(millis(10));
    world.call(A, Get);
    world.read_and_check(A)
}

/// B is down during a delete and for many grace periods, and then proposes.
pub fn owner_misses_a_delete(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    world.succeed(A, Add(1, None));
    world.isolate(B);
    world.succeed(A, Delete);
    world.run_gc(MAX_WRITE_AGE);
    world.mend(B);
    world.run_for(millis(10));
    world.succeed(B, Get);
    world.read_and_check(A)
}

/// The Accept of a deleted value reaches C after the purge.
pub fn accept_after_a_purge(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    // An acceptor with the right time refuses so old a request. The slice clock must suffice alone.
    world.message_life = Duration::MAX;
    world.hold(A, &[C], Accept);
    world.succeed(A, Add(1, None));
    let late = world.take_held(A, C);
    delete_and_purge(&mut world);
    world.deliver(late);
    world.read_and_check(C)
}

/// B starts from a copy with a value whose tombstone is purged, is rebuilt, and proposes.
pub fn old_copy_is_rebuilt_after_a_purge(seed: u64) -> Result<usize, String> {
    with_an_old_copy_after_a_purge(seed).read_and_check(B)
}

/// A pulls a value whose tombstone is purged from the old copy of B.
pub fn old_copy_is_pulled_after_a_purge(seed: u64) -> Result<usize, String> {
    let mut world = with_an_old_copy_after_a_purge(seed);
    world.succeed(A, Add(4, None));
    world.read_and_check(A)
}

fn with_an_old_copy_after_a_purge(seed: u64) -> World {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    world.succeed(A, Add(1, None));
    let image = world.nodes[B].store.snapshot();
    delete_and_purge(&mut world);
    world.rebuild_from(B, image);
    world.run_for(millis(10));
    world
}

/// A client misses the reply to its increment, and retries it after the dedup entry is purged.
pub fn repeat_after_a_purge(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    let increment = world.open_call(Add(1, None), Expects::Anything);
    world.send_attempt(A, &increment);
    world.run_for(millis(200));
    world.succeed(A, Get);
    delete_and_purge(&mut world);
    let repeat = world.send_last_attempt(A, Pending { is_in_doubt: true, ..increment });
    world.end_call(repeat);
    world.read_and_check(A)
}

fn delete_and_purge(world: &mut World) {
    world.succeed(A, Delete);
    world.run_gc(MAX_WRITE_AGE);
    assert!(world.nodes.iter().all(|node| node.record(&world.key).is_none()), "every owner purges the tombstone");
}

/// A alone has the write that B has lost in a crash. B and C get A's tombstone before that write reaches A.
pub fn accept_of_a_crashed_proposer(seed: u64) -> Result<usize, String> {
    let mut world = with_a_proposal_that_overtakes_a_tombstone(seed);
    world.crash(B);
    world.lose_held(B, &[C]);
    world.run_gc(millis(10));
    world.release(B, A);
    world.isolate(A);
    world.run_gc(MAX_WRITE_AGE);
    world.succeed(B, Get);
    world.read_and_check(B)
}

/// A pulls the write that B then loses in a crash, and merges it only after B's recovery and a second of exchanges.
pub fn copy_from_a_crashed_proposer(seed: u64) -> Result<usize, String> {
    let mut world = with_a_proposal_that_overtakes_a_tombstone(seed);
    world.nodes[B].store.write_queued();
    let late = world.begin_exchange(A, B).expect("A reaches B");
    world.crash(B);
    world.lose_held(B, &[A, C]);
    world.run_recovery(B);
    world.run_gc(millis(100));
    world.isolate(A);
    world.succeed(B, Get);
    world.end_exchange(late);
    world.read_and_check(A)
}

/// A alone has a tombstone. In a later round, B has just built on the deleted value: its vote is not synced, and its
/// Accepts are held back.
fn with_a_proposal_that_overtakes_a_tombstone(seed: u64) -> World {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    world.succeed(A, Add(1, None));
    world.hold(A, &[B, C], Accept);
    world.call(A, Delete);
    world.lose_held(A, &[B, C]);
    world.hold(B, &[A], Pull);
    world.hold(B, &[A, C], Accept);
    world.begin_call(B, Add(4, None));
    world.run_until_held(B, C, Accept);
    world
}

/// A and D vote for a write in a change that is cancelled. C alone has a later write. D joins again, and reads with A.
pub fn vote_from_a_cancelled_change(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::Cancel, seed);
    world.commit([A, C, D]);
    world.advance_to(Phase::WritingBoth);
    world.run_recovery(D);
    world.hold(A, &[B, C], Accept);
    world.call(A, Add(1, None));
    world.lose_held(A, &[B, C]);

    assert!(world.cancel());
    world.tell_all();
    world.cut(C, &[A]);
    world.hold(C, &[B], Accept);
    world.call(C, Add(4, None));
    world.lose_held(C, &[B]);
    world.isolate(C);

    world.commit([A, C, D]);
    world.advance_to(Phase::Copying);
    assert!(world.transfer(D, C));
    world.advance_to(Phase::Stable);
    world.succeed(D, Get);
    world.read_and_check(C)
}

/// Of five owners, C promises a round to A, loses its disk, and is asked for the same round by B.
pub fn one_round_for_two_proposers(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::FiveOwners, seed);
    // Before 2025 the clock sets no rounds. A uses up one round, as C's fence will do at B.
    world.start_ms = 1_700_000_000_000;
    world.cut(A, &[B, E]);
    world.cut(B, &[D]);
    world.hold(A, &[C, D], Prepare);
    let refused = world.begin_call(A, Add(9, None));
    world.run_until_held(A, C, Prepare);
    world.lose_held(A, &[C, D]);
    world.end_call(refused);
    world.hold(A, &[D], Prepare);
    let first = world.begin_call(A, Add(1, None));
    world.run_until_held(A, D, Prepare);
    world.run_for(millis(20));

    // C starts without its link to A. A keeps its link to C, or it would lack a quorum and forward the call.
    world.is_cut[C][A] = true;
    world.rebuild_from(C, Default::default());
    world.run_recovery(C);
    world.hold(B, &[C, E], Accept);
    let rival = world.begin_call(B, Add(4, None));
    world.run_for(millis(100));

    world.release(A, D);
    world.release(B, C);
    world.release(B, E);
    world.end_call(first);
    world.end_call(rival);
    world.read_and_check(A)
}

/// B and C acknowledge a write that A misses, and go down. The operator force-removes as many of them as it can.
pub fn majority_is_force_removed(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::ForceRemoval, seed);
    world.succeed(A, Add(1, None));
    world.cut(A, &[B, C]);
    world.succeed(B, Add(4, None));
    world.isolate(C);
    world.force_remove(B).expect("a majority is left");
    // The operator brings C back if the removal is refused.
    if world.force_remove(C).is_err() {
        world.mend(C);
    }
    world.commit_replacements();
    world.advance_to(Phase::Copying);
    for node in [D, E] {
        assert!(!world.votes(node) || world.transfer(node, B));
    }
    world.advance_to(Phase::Stable);
    world.read_and_check(A)
}

/// A catches up from B while C is down, and then builds on B's write although no pull gets through.
pub fn write_after_a_catch_up(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    let attempt = begin_catch_up_after_a_missed_write(&mut world);
    world.isolate(C);
    let recovered = world.ask_for_promise(&attempt, B).expect("A reaches B");
    world.hold(A, &[B, C], Pull);
    end_catch_up_and_write(&mut world, attempt, &recovered);
    world.lose_held(A, &[B, C]);
    world.read_and_check(A)
}

/// B starts from a copy without the write that A has missed, and A then tries to catch up from B.
pub fn catch_up_from_an_old_copy(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    let image = world.nodes[B].store.snapshot();
    let attempt = begin_catch_up_after_a_missed_write(&mut world);
    world.nodes[B].store.restore(image);
    world.crash(B);
    let recovered = world.ask_for_promise(&attempt, B).expect("A reaches B");
    end_catch_up_and_write(&mut world, attempt, &recovered);
    world.read_and_check(A)
}

/// B reports its recovery to A, and starts from a copy without the write that A has missed before their exchange.
pub fn rollback_during_a_catch_up(seed: u64) -> Result<usize, String> {
    let mut world = World::steered(Setting::TombstoneGc, seed);
    let image = world.nodes[B].store.snapshot();
    let attempt = begin_catch_up_after_a_missed_write(&mut world);
    let recovered = world.ask_for_promise(&attempt, B).expect("A reaches B");
    world.nodes[B].store.restore(image);
    world.crash(B);
    end_catch_up_and_write(&mut world, attempt, &recovered);
    world.read_and_check(A)
}

/// B and C acknowledge a write that A misses. A then wins a round for a get, whose pulls are lost.
fn begin_catch_up_after_a_missed_write(world: &mut World) -> Attempt {
    world.isolate(A);
    world.succeed(B, Add(1, None));
    world.mend(A);
    world.run_for(millis(10));
    world.hold(A, &[B, C], Pull);
    world.call(A, Get);
    world.lose_held(A, &[B, C]);
    assert!(world.nodes[A].record(&world.key).is_none(), "A has missed the write");
    world.begin_catch_up(A).expect("A has tried to pull in its round")
}

fn end_catch_up_and_write(world: &mut World, mut attempt: Attempt, recovered: &RecoveredPromises) {
    world.run_for(millis(10));
    let pulled = world.pull(A, B).expect("A reaches B");
    world.count_exchange(&mut attempt, B, recovered, pulled);
    world.end_catch_up(attempt);
    world.succeed(A, Add(4, None));
}
