//! One register on the real coordinators and replicas, without actors, sockets or gossip. Every message may overtake
//! every other, and a run takes milliseconds, so these runs reach races that whole clusters meet too seldom.
//!
//! The races that take twenty steps are too rare even here, and have [`schedules`] of their own.

mod catch_up;
mod clients;
mod faults;
mod layouts;
mod node;
mod repair;
pub mod schedules;
mod steering;
mod world;

use cartwheel_simulation::{Dice, millis};
use clients::{BURST_EVERY_US, BURST_US, Load};
use faults::Fault;
pub use world::Setting;
use world::World;

const TICK_US: u64 = 10_000;

/// What a linearizable run has reached.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reached {
    /// The calls with a result.
    pub results: usize,
    /// The tombstones that owners have purged.
    pub purges: usize,
    /// The catch-ups that have reached a quorum.
    pub catch_ups: usize,
    /// The epoch of the last stable layout.
    pub epoch: u64,
}

/// Runs a seed of [`Setting::Join`]. Returns the number of calls with a result, or the first result that is not
/// linearizable.
pub fn run(seed: u64) -> Result<usize, String> {
    let mut world = World::new(Setting::Join, Dice::new(seed, "interleavings"));
    let mut load = draw_load(&mut world.dice);
    let dice = &mut world.dice;
    let mut faults = draw_faults(dice, &[Fault::Join]);
    match dice.below(8) {
        // An old copy is safe only while no other owner seems to be down (LIMITATIONS.md).
        0 => (faults, world.stalls) = (vec![Fault::RollBack], (3, 45)),
        // Only an attempt that is seconds late can outlive the dedup entry of its retry.
        1 => (faults, world.stalls, load.until_us) = (Vec::new(), (1_000, 6_000), 7_000_000),
        _ => draw_network(&mut world),
    }
    play(&mut world, load, &faults).map_err(|first| format!("seed {seed} with {faults:?}: {first}"))
}

/// Runs a seed of a setting with anti-entropy and tombstone GC. The error is the first result that is not linearizable.
pub fn run_in(setting: Setting, seed: u64) -> Result<Reached, String> {
    let mut world = World::new(setting, Dice::new(seed, &format!("interleavings with {setting:?}")));
    world.shorten_write_age(millis(1_200));
    let mut load = draw_load(&mut world.dice);
    if setting == Setting::TombstoneGc || world.dice.one_in(4) {
        load = Load { is_bursty: true, until_us: 2 * BURST_EVERY_US + BURST_US, ..load };
    }
    let mut faults = draw_faults(&mut world.dice, &[Fault::RestoreOldCopy]);
    faults.extend_from_slice(match setting {
        Setting::Join | Setting::TombstoneGc | Setting::FiveOwners => &[],
        Setting::CatchUp => &[Fault::Join],
        Setting::Cancel => &[Fault::Join, Fault::Join, Fault::Join, Fault::Join, Fault::Cancel],
        Setting::ForceRemoval => &[Fault::ForceRemove, Fault::Join, Fault::Join, Fault::Join, Fault::Cancel],
    });
    draw_network(&mut world);
    // Anti-entropy spreads records, and so hides the races that need owners to differ for long.
    let exchange_every_us = if load.is_bursty { 6_000 } else { *world.dice.pick(&[10_000, 100_000]) };
    for at in (0..load.until_us).step_by(exchange_every_us) {
        world.after(at, World::exchange_at_random);
    }
    if setting == Setting::CatchUp {
        for at in (0..load.until_us).step_by(TICK_US as usize) {
            world.after(at, World::begin_catch_ups);
        }
    }
    let results = play(&mut world, load, &faults)
        .map_err(|first| format!("seed {seed} of {setting:?} with {faults:?}: {first}"))?;
    Ok(Reached { results, purges: world.purges, catch_ups: world.catch_ups, epoch: world.stable_epoch() })
}

fn draw_load(dice: &mut Dice) -> Load {
    Load {
        counts: dice.one_in(2),
        ttl: dice.one_in(3).then_some(millis(30)),
        rest_us: *dice.pick(&[2_000, 20_000, 100_000]),
        gets: *dice.pick(&[3, 8]),
        until_us: 3_000_000,
        is_bursty: false,
    }
}

/// Each of the common faults and of `more` is left out, or listed once or four times.
fn draw_faults(dice: &mut Dice, more: &[Fault]) -> Vec<Fault> {
    let common = [Fault::Hold, Fault::Break, Fault::Copy, Fault::Crash, Fault::RestartReplica, Fault::Wipe];
    let mut faults = Vec::new();
    for fault in common.iter().chain(more) {
        faults.extend(vec![*fault; *dice.pick(&[0, 0, 1, 4])]);
    }
    if dice.one_in(4) {
        faults.push(Fault::CrashAll);
    }
    faults
}

fn draw_network(world: &mut World) {
    world.stalls = *world.dice.pick(&[(3, 40), (10, 300), (100, 1_000)]);
    world.breaks = (*world.dice.pick(&[3, 6, 30]), *world.dice.pick(&[15, 60, 300]));
}

/// Runs six clients under the faults, and checks their calls.
fn play(world: &mut World, load: Load, faults: &[Fault]) -> Result<usize, String> {
    let rarity = *world.dice.pick(&[2, 8]);
    for _client in 0..6 {
        world.begin(load);
    }
    for tick in (0..load.until_us + 1_000_000).step_by(TICK_US as usize) {
        // A crash begins the GC round of its node again.
        let is_quiet = load.is_bursty && tick % BURST_EVERY_US > BURST_US;
        let mut fault = None;
        if !faults.is_empty() && world.dice.one_in(if is_quiet { 20 * rarity } else { rarity }) {
            fault = Some(*world.dice.pick(faults));
        }
        world.after(tick, move |world| {
            world.sweep();
            let node = world.dice.below(5) as usize;
            world.recover(node);
            if let Some(fault) = fault {
                world.after(100, move |world| world.inject(fault));
            }
        });
    }
    while world.run_next_event(u64::MAX) {}
    world.check()
}
