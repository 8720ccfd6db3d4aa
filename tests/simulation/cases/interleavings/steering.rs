//! The steps of a directed schedule: single calls, requests that are held back, and jobs that run at a chosen time.
//!
//! Each step waits for an event and names no round, so a schedule outlives changes in the timing of the proposer.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::consensus::messages::register::AcceptorRequest;
use cartwheel::consensus::register::Voters;
use cartwheel::ring::layout::Phase;
use cartwheel_simulation::history::{Does, Expects, NEVER, Told};
use cartwheel_simulation::{Dice, millis};

use super::TICK_US;
use super::clients::{LAST_ATTEMPT, Pending};
use super::node::{ReplyTo, id};
use super::world::{Event, Setting, World};

/// A client waits for longer than the deadline of its request.
const PATIENCE_US: u64 = 900_000;

/// Enough exchanges with every peer for two GC rounds: the first may have taken its floor too early.
const GC_PASSES: usize = 12;

/// The requests that a schedule can hold back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Request {
    Prepare,
    Pull,
    Accept,
}

/// The requests that are held back, by sender, receiver and kind.
#[derive(Default)]
pub struct Holds(BTreeMap<(usize, usize, Request), Vec<Event>>);

impl Holds {
    /// Where a request has to wait; `None` if it may travel.
    pub fn queue_of(&mut self, from: usize, to: usize, request: &AcceptorRequest) -> Option<&mut Vec<Event>> {
        let kind = match request {
            AcceptorRequest::Prepare(..) => Request::Prepare,
            AcceptorRequest::Pull(..) => Request::Pull,
            AcceptorRequest::Accept(..) | AcceptorRequest::AcceptWithOutcomes(_) => Request::Accept,
            _ => return None,
        };
        self.0.get_mut(&(from, to, kind))
    }
}

impl World {
    /// Recovered owners on a fast network without faults. The seed decides the order of the messages that may travel.
    pub fn steered(setting: Setting, seed: u64) -> Self {
        let mut world = Self::new(setting, Dice::new(seed, "schedules"));
        world.rings.truncate(1);
        world.sync_us = 1;
        for node in 0..5 {
            world.run_recovery(node);
        }
        world
    }

    /// Runs the events of the next tick, and then the sweeps. Stops at once if `is_reached`, and returns whether it is.
    fn tick(&mut self, is_reached: &impl Fn(&Self) -> bool) -> bool {
        let end_us = self.now_us + TICK_US;
        while !is_reached(self) {
            if !self.run_next_event(end_us) {
                self.now_us = end_us;
                self.sweep();
                return false;
            }
        }
        true
    }

    fn run_until(&mut self, what: &str, is_reached: impl Fn(&Self) -> bool) {
        let is_in_time = (0..2 * PATIENCE_US / TICK_US).any(|_| self.tick(&is_reached));
        assert!(is_in_time, "the schedule waits in vain for {what}, after {:?}", self.calls);
    }

    pub fn run_for(&mut self, time: Duration) {
        for _ in 0..time.as_micros() as u64 / TICK_US {
            self.tick(&|_| false);
        }
    }

    /// Takes as many steps as a recovery among five owners needs. The recovery stays open if an owner is out of reach.
    pub fn run_recovery(&mut self, node: usize) {
        for _ in 0..6 {
            self.recover(node);
            self.tick(&|_| false);
        }
    }

    /// Lets every owner exchange with all peers that it reaches, again and again, with this pause in between.
    pub fn run_gc(&mut self, pause: Duration) {
        for _ in 0..GC_PASSES {
            for node in 0..5 {
                for peer in (0..5).filter(|peer| *peer != node) {
                    if let Some(pulled) = self.begin_exchange(node, peer) {
                        self.end_exchange(pulled);
                    }
                }
            }
            let end_us = self.now_us + pause.as_micros() as u64;
            while self.run_next_event(end_us) {}
            self.now_us = end_us;
            self.sweep();
        }
    }

    /// Advances the open change to a phase, on all nodes.
    pub fn advance_to(&mut self, phase: Phase) {
        self.newest += 1;
        while self.rings[self.newest].layout().view().phase != phase {
            self.newest += 1;
        }
        self.tell_all();
    }

    pub fn tell_all(&mut self) {
        for node in 0..5 {
            self.tell(node);
        }
    }

    /// Holds back the requests of this kind from a node to these owners.
    pub fn hold(&mut self, from: usize, owners: &[usize], kind: Request) {
        for to in owners {
            self.holds.0.insert((from, *to, kind), Vec::new());
        }
    }

    /// Runs up to the instant at which such a request is held back.
    pub fn run_until_held(&mut self, from: usize, to: usize, kind: Request) {
        self.run_until(&format!("{kind:?} from {from} to {to}"), |world| !world.holds.0[&(from, to, kind)].is_empty());
    }

    /// Ends the holds on a link, and returns their requests.
    pub fn take_held(&mut self, from: usize, to: usize) -> Vec<Event> {
        let mut requests = Vec::new();
        for kind in [Request::Prepare, Request::Pull, Request::Accept] {
            requests.extend(self.holds.0.remove(&(from, to, kind)).unwrap_or_default());
        }
        requests
    }

    pub fn deliver(&mut self, requests: Vec<Event>) {
        for arrive in requests {
            arrive(self);
        }
        self.run_for(millis(50));
    }

    pub fn release(&mut self, from: usize, to: usize) {
        let requests = self.take_held(from, to);
        self.deliver(requests);
    }

    /// Loses the held requests of a node with their connections.
    pub fn lose_held(&mut self, from: usize, owners: &[usize]) {
        for to in owners {
            self.take_held(from, *to);
            self.disconnect(from, *to, 0);
        }
        self.run_for(millis(10));
    }

    /// Sends an attempt to a node. An owner that may propose does so, as if the first owner had forwarded the attempt.
    pub fn send_attempt(&mut self, node: usize, pending: &Pending) {
        let voters = Voters::of(self.ring(node).layout(), self.key.slice());
        let is_later_proposer = voters.place(id(node)).is_some_and(|at| at > 0 && voters.proposers.contains(at));
        let forwarded_by = is_later_proposer.then(|| voters.node(0));
        let client = ReplyTo::Client { call: pending.call, attempt: pending.attempt };
        self.start(node, (client, forwarded_by), pending.request.clone(), pending.is_in_doubt);
    }

    /// Sends the last attempt of a call, whose client then waits for the reply. Returns the number of the call.
    pub fn send_last_attempt(&mut self, node: usize, pending: Pending) -> usize {
        let pending = Pending { attempt: LAST_ATTEMPT, gives_up_us: self.now_us + PATIENCE_US, ..pending };
        let call = pending.call;
        self.send_attempt(node, &pending);
        self.wait(pending);
        call
    }

    /// Begins a call with one attempt, and returns its number.
    pub fn begin_call(&mut self, node: usize, does: Does) -> usize {
        let pending = self.open_call(does, Expects::Anything);
        self.send_last_attempt(node, pending)
    }

    /// Waits for the end of a call, and for the Accepts that its quorum has not needed.
    pub fn end_call(&mut self, call: usize) -> Told {
        self.run_until("the end of a call", |world| world.calls[call].ended != NEVER);
        self.run_for(millis(20));
        self.calls[call].told.clone()
    }

    pub fn call(&mut self, node: usize, does: Does) -> Told {
        let call = self.begin_call(node, does);
        self.end_call(call)
    }

    /// A call that must get a result.
    pub fn succeed(&mut self, node: usize, does: Does) {
        let told = self.call(node, does);
        assert!(told.version().is_some(), "the last call has no result: {:?}", self.calls);
    }

    /// Mends all links, reads the register at each owner, beginning with `first`, and checks the calls.
    pub fn read_and_check(mut self, first: usize) -> Result<usize, String> {
        let left = Vec::from_iter((first..5).chain(0..first).filter(|node| !self.members.is_lost(id(*node))));
        for node in &left {
            self.mend(*node);
        }
        self.run_for(millis(10));
        for node in left {
            if self.votes(node) {
                self.run_recovery(node);
                self.succeed(node, Does::Get);
                // A planted bug may go on to stop the register.
                self.check()?;
            }
        }
        self.check()
    }
}
