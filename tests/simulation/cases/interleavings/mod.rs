//! One register on the real coordinators and replicas, without actors, sockets or gossip. Every message may overtake
//! every other, and a run takes milliseconds, so these runs reach races that whole clusters meet too seldom.

mod faults;
mod node;
mod world;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::layout::{Epoch, Layout, LayoutMember, LayoutState, Phase};
use cartwheel::message::client::{ClientReply, Condition, Delete, Expiry, Get, Operation, Put, QuorumOptions, Store};
use cartwheel::ring::Ring;
use cartwheel::version::{ConflictRule, Issued, RequestId, Stamp};
use cartwheel_simulation::checker::check_register;
use cartwheel_simulation::history::{Does, Expects, NEVER, RegisterCall, Told};
use cartwheel_simulation::{Dice, millis};
use faults::Fault;
use node::{Node, ReplyTo, id};
use world::World;

const KEY: Bytes = Bytes::from_static(b"key");

/// The work of one client.
#[derive(Clone, Copy)]
struct Load {
    counts: bool,
    ttl: Option<Duration>,
    rest_us: u64,
    /// How many of ten calls are gets.
    gets: u64,
    until_us: u64,
}

/// Runs a seed. Returns the number of calls with a result, or the first result that is not linearizable.
pub fn run(seed: u64) -> Result<usize, String> {
    let mut world = world(Dice::new(seed, "interleavings"));
    let dice = &mut world.dice;
    let mut load = Load {
        counts: dice.one_in(2),
        ttl: dice.one_in(3).then_some(millis(30)),
        rest_us: *dice.pick(&[2_000, 20_000, 100_000]),
        gets: *dice.pick(&[3, 8]),
        until_us: 3_000_000,
    };
    let all = [Fault::Hold, Fault::Break, Fault::Copy, Fault::Crash, Fault::RestartReplica, Fault::Wipe, Fault::Join];
    let mut faults: Vec<_> = all.into_iter().flat_map(|fault| vec![fault; *dice.pick(&[0, 0, 1, 4])]).collect();
    faults.extend(dice.one_in(4).then_some(Fault::CrashAll));
    match dice.below(8) {
        // An old copy is safe only while no other owner seems to be down (LIMITATIONS.md).
        0 => (faults, world.stalls) = (vec![Fault::RollBack], (3, 45)),
        // Only an attempt that is seconds late can outlive the dedup entry of its repeat.
        1 => (faults, world.stalls, load.until_us) = (Vec::new(), (1_000, 6_000), 7_000_000),
        _ => {
            world.stalls = *dice.pick(&[(3, 40), (10, 300), (100, 1_000)]);
            world.breaks = (*dice.pick(&[3, 6, 30]), *dice.pick(&[15, 60, 300]));
        }
    }
    let rarity = *dice.pick(&[2, 8]);
    (0..6).for_each(|_| world.begin(load));
    for tick in (0..load.until_us + 1_000_000).step_by(10_000) {
        let fault = (!faults.is_empty() && world.dice.one_in(rarity)).then(|| *world.dice.pick(&faults));
        world.after(tick, move |world| {
            (0..5).for_each(|node| world.coordinate(node, |coordinator, now, effects| coordinator.sweep(now, effects)));
            let node = world.dice.below(5) as usize;
            world.recover(node);
            fault.into_iter().for_each(|fault| world.after(100, move |world| world.inject(fault)));
        });
    }
    while let Some((now_us, event)) = world.events.pop_first() {
        world.now_us = now_us;
        event(&mut world);
    }
    check_register(&Vec::from_iter(&world.calls)).map_err(|first| format!("seed {seed} with {faults:?}: {first}"))?;
    Ok(world.calls.iter().filter(|call| call.told.version().is_some()).count())
}

fn world(mut dice: Dice) -> World {
    let members = (0..5).map(|node| LayoutMember { node: id(node), client: String::new(), bridge: String::new() });
    let first =
        Epoch { owners: vec![[0, 1, 2].map(id).into()], ..Layout::first(members.collect(), 0).state().epoch.clone() };
    let owners = dice.pick(&[[0, 2, 3], [3, 1, 2], [3, 4, 0]]).map(id);
    let stable = LayoutState { epoch: first.clone(), phase: Phase::Stable, former: None };
    let announced = stable.next(Epoch { number: 2, owners: vec![owners.into()], ..first });
    let phases = std::iter::successors(Some(Phase::Announced), |phase| phase.next());
    let bucket = Bucket { conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
    let states = [stable].into_iter().chain(phases.map(|phase| announced.clone().in_phase(phase)));
    let rings: Vec<_> =
        states.map(|state| Arc::new(Ring::new(Arc::new(Layout::new(state)), [bucket.clone()]))).collect();
    World {
        now_us: 0,
        events: Default::default(),
        nodes: (0..5).map(|node| Node::new(node, &rings[0], &mut dice)).collect(),
        key: rings[0].locate("default", &KEY).expect("the bucket exists").stored,
        rings,
        newest: 0,
        stalls: (1, 1),
        held_us: Default::default(),
        breaks: (u64::MAX, 1),
        sync_us: *dice.pick(&[1, 1, 30_000]),
        start_ms: *dice.pick(&[1_700_000_000_000, 1_800_000_000_000]),
        laggard: dice.below(3) as usize,
        calls: Vec::new(),
        replies: Default::default(),
        dice,
    }
}

/// A call while its client waits.
struct Pending {
    load: Load,
    call: usize,
    request: KeyRequest,
    attempt: u32,
    is_in_doubt: bool,
    gives_up_us: u64,
}

impl World {
    fn begin(&mut self, load: Load) {
        if self.now_us >= load.until_us {
            return;
        }
        let call = self.calls.len();
        let seen = self.calls.iter().rev().find_map(|call| call.told.version()).unwrap_or(0);
        let expects = self.dice.pick(&[Expects::Anything, Expects::Version(0), Expects::Version(seen)]).clone();
        // Each write of unknown outcome doubles the checker's search.
        let may_write = self.calls.iter().filter(|call| call.told == Told::Unknown).count() < 4;
        let (does, expects) = match self.dice.below(10) {
            choice if choice < load.gets || !may_write => (Does::Get, Expects::Anything),
            _ if load.counts => (Does::Add(call as i64 + 1, None), Expects::Anything),
            _ if self.dice.one_in(3) => (Does::Delete, expects),
            _ => (Does::Put(call.to_string(), load.ttl), expects),
        };
        let mut request = request_of(&does, &expects, RequestId::new(call as u128));
        request.issue(Issued { stamp: Stamp::next(self.wall(), Stamp::ZERO), is_final: false }, None);
        let asked = Duration::from_micros(self.now_us);
        self.calls.push(RegisterCall {
            key: String::new(),
            asked,
            ended: NEVER,
            does,
            expects,
            told: Told::Refused,
            context: Bytes::new(),
        });
        self.attempt(Pending { load, call, request, attempt: 0, is_in_doubt: false, gives_up_us: 0 });
    }

    fn attempt(&mut self, pending: Pending) {
        let Pending { call, attempt, is_in_doubt, .. } = pending;
        let node = self.dice.below(5) as usize;
        let request = pending.request.clone();
        self.soon(move |world| world.request(node, ReplyTo::Client { call, attempt }, request, is_in_doubt));
        let gives_up_us = self.now_us + self.dice.between(60_000, 300_000);
        self.wait(Pending { gives_up_us, ..pending });
    }

    fn wait(&mut self, mut pending: Pending) {
        let told = match self.replies.remove(&(pending.call, pending.attempt)) {
            None if self.now_us < pending.gives_up_us => return self.after(2_000, |world| world.wait(pending)),
            Some(Ok(ClientReply::Got(got))) => {
                Told::found(got.version.unwrap_or(0), got.values.first().map(|found| &found.value))
            }
            Some(Ok(ClientReply::Put(done))) => Told::Written(done.version.unwrap_or(0), done.total),
            Some(Ok(ClientReply::Deleted(done))) => Told::Written(done.version.unwrap_or(0), None),
            Some(Err(error)) if error.settles_all_attempts() => Told::of_error(Some(&error), false),
            failure => {
                let is_refused = matches!(failure, Some(Err(error)) if !error.leaves_the_outcome_open());
                pending.is_in_doubt |= pending.request.is_write() && !is_refused;
                if pending.attempt < 20 {
                    return self.attempt(Pending { attempt: pending.attempt + 1, ..pending });
                }
                Told::of_error(None, pending.is_in_doubt)
            }
        };
        self.calls[pending.call].told = told;
        self.calls[pending.call].ended = Duration::from_micros(self.now_us);
        let rest = self.dice.below(pending.load.rest_us);
        self.after(rest, move |world| world.begin(pending.load));
    }
}

fn request_of(does: &Does, expects: &Expects, request: RequestId) -> KeyRequest {
    let bucket = "default".to_owned();
    let options = QuorumOptions::default();
    let condition = if let Expects::Version(version) = expects { Some(Condition::Version(*version)) } else { None };
    let (operation, ttl) = match does {
        Does::Put(value, ttl) => {
            (Operation::Store(Store { value: value.clone().into(), condition, ..Store::default() }), *ttl)
        }
        Does::Add(delta, _) => (Operation::Increment(*delta), None),
        Does::Delete => {
            return KeyRequest::Delete(Delete {
                bucket,
                key: KEY,
                context: Bytes::new(),
                request,
                options,
                issued: None,
                condition,
            });
        }
        Does::Get | Does::Backup => {
            return KeyRequest::Get(Get { bucket, key: KEY, context: Bytes::new(), options, part: None });
        }
    };
    let expiry = ttl.map(|ttl| Expiry::After(ttl.as_millis() as u64));
    KeyRequest::Put(Put { bucket, key: KEY, operation, request, options, issued: None, expiry })
}
