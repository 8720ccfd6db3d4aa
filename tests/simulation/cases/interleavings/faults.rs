//! Faults, a layout change, and the fences and exchanges that background jobs run for them.

use cartwheel::layout::Phase;
use cartwheel::message::register::PromisesRaise;
use cartwheel::node::OperationId;
use cartwheel::register::{Fence, FencePurpose, Fenced, Recovery, Stage, Voters};
use cartwheel::replica::Action;

use super::node::{coordinator, id};
use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Hold,
    Break,
    Copy,
    Crash,
    CrashAll,
    RestartReplica,
    Wipe,
    Join,
    RollBack,
}

impl World {
    pub fn inject(&mut self, fault: Fault) {
        let nodes = if self.newest == 0 { 3 } else { 5 };
        let [node, peer] = [(); 2].map(|()| self.dice.below(nodes) as usize);
        match fault {
            Fault::Hold => {
                let until = self.now_us + self.dice.below(700_000);
                (0..5).filter(|_| self.dice.one_in(2)).for_each(|to| self.held_us[node][to] = until);
            }
            Fault::Break if node != peer => {
                let micros = self.dice.below(300_000);
                self.disconnect(node, peer, micros);
            }
            Fault::Copy => self.copy(peer, node),
            Fault::Crash => self.crash(node),
            Fault::CrashAll => (0..5).for_each(|node| self.crash(node)),
            Fault::RestartReplica => {
                self.nodes[node].store.write_queued();
                self.nodes[node].store.sync();
                self.restart(node);
                self.coordinate(node, |coordinator, now, effects| coordinator.on_replica_restarted(now, effects));
            }
            Fault::Wipe if self.are_recovered() => {
                self.nodes[node].store.wipe();
                self.nodes[node].is_rebuilding = true;
                self.crash(node);
            }
            Fault::RollBack => {
                let image = self.nodes[node].store.snapshot();
                self.after(50_000, move |world| {
                    if world.are_recovered() {
                        world.nodes[node].store.restore(image);
                        world.crash(node);
                    }
                });
            }
            Fault::Join => self.change_layout(),
            Fault::Break | Fault::Wipe => {}
        }
    }

    fn crash(&mut self, node: usize) {
        self.nodes[node].store.crash(0);
        self.nodes[node].coordinator = coordinator(node, self.nodes[node].starts, &self.ring(node));
        self.restart(node);
    }

    fn restart(&mut self, node: usize) {
        self.nodes[node].restart_replica(&mut self.dice);
        (0..5).filter(|peer| *peer != node).for_each(|peer| self.disconnect(peer, node, 0));
    }

    fn copy(&mut self, from: usize, to: usize) {
        if let Some(record) = self.nodes[from].record(&self.key) {
            self.execute(to, None, OperationId::default(), Action::Merge(record));
            self.sync(to);
        }
    }

    fn recovery(&self, node: usize) -> Recovery {
        self.nodes[node].replica.promises().recovery(self.key.slice()).clone()
    }

    fn votes(&self, node: usize) -> bool {
        Voters::of(self.ring(node).layout(), self.key.slice()).place(id(node)).is_some()
    }

    fn are_recovered(&self) -> bool {
        (0..5)
            .all(|node| !(self.votes(node) || self.nodes[node].is_rebuilding) || self.recovery(node) == Recovery::Done)
    }

    /// Takes the next step of a node's recovery.
    pub fn recover(&mut self, node: usize) {
        match self.recovery(node) {
            _ if !self.votes(node) => {}
            recovery if recovery.needs_fence(Stage::of(self.ring(node).layout().view()), |_| false) => {
                self.fence(node, FencePurpose::Recovery, None);
            }
            Recovery::Pulling(_, Fenced { peers, slice, .. }) => {
                let peer = *self.dice.pick(&Vec::from_iter(peers));
                let began = self.now();
                self.copy(peer.0 as usize, node);
                self.nodes[node].replica.exchanged(peer, began, [slice]);
            }
            _ => self.nodes[node].is_rebuilding = false,
        }
    }

    fn fence(&mut self, node: usize, purpose: FencePurpose, silent: Option<usize>) -> Option<Fenced> {
        let ring = self.ring(node);
        let stage = Stage::of(ring.layout().view());
        let mut fence = Fence::new((id(node), purpose), ring.layout(), [self.key.slice()], |_| false);
        for _step in 0..2 {
            for (owner, rounds) in fence.requests().into_iter().filter(|(owner, _)| Some(*owner) != silent.map(id)) {
                let ring = self.ring(owner.0 as usize);
                let raise = PromisesRaise { stage, rounds };
                let promises = self.synced(owner.0 as usize, |replica, effects| {
                    replica.raise_promises((&ring, owner), raise, effects)
                });
                fence.replied(owner, &promises);
            }
            fence.end_step();
        }
        let mut fences = fence.finish();
        let now = self.now();
        self.synced(node, |replica, effects| replica.fenced((replica.origin(), purpose), fences.clone(), now, effects));
        fences.pop()
    }

    /// Begins the next phase, and tells some nodes of it.
    fn change_layout(&mut self) {
        let is_copying = self.rings[self.newest].layout().view().phase == Phase::Copying;
        if self.newest + 1 < self.rings.len() && (!is_copying || (3..5).all(|node| self.transfer(node))) {
            self.newest += 1;
        }
        for node in (0..5).filter(|node| *node >= 3 || self.dice.one_in(if *node == self.laggard { 30 } else { 2 })) {
            self.nodes[node].view = self.newest;
        }
    }

    /// Transfers the slice from two old owners. Returns whether the transfer is complete.
    fn transfer(&mut self, node: usize) -> bool {
        if !self.votes(node) {
            return true;
        }
        let silent = (0..3).find(|source| self.nodes[*source].is_rebuilding).unwrap_or(self.laggard);
        let sources = || (0..3).filter(move |source| *source != silent);
        sources().for_each(|source| self.nodes[source].view = self.newest);
        let is_fenced = self.fence(node, FencePurpose::Transfer, Some(silent)).is_some();
        sources().for_each(|source| self.copy(source, node));
        // The new owner misses the next writes.
        let until = self.now_us + self.dice.below(1_000_000);
        (0..3).for_each(|old| self.held_us[old][node] = until);
        is_fenced
    }
}
