//! Faults, and the fences and exchanges with which stores recover from them.

use cartwheel::consensus::messages::register::PromisesRaise;
use cartwheel::consensus::register::{Fence, FencePurpose, Fenced, Recovery, Stage, Voters};
use cartwheel::node::OperationId;
use cartwheel::replica::Action;
use cartwheel_memory_store::Image;

use super::node::id;
use super::world::{Setting, World};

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
    Cancel,
    ForceRemove,
    /// A store goes back by 50 ms, which no peer notices.
    RollBack,
    /// A store goes back by seconds, and is rebuilt.
    RestoreOldCopy,
}

impl World {
    /// One of the first owners, or any node once the layout changes.
    pub fn draw_node(&mut self) -> usize {
        let nodes = if self.newest == 0 { self.key.slice().keyspace.initial_n().into() } else { 5 };
        self.dice.below(nodes) as usize
    }

    pub fn inject(&mut self, fault: Fault) {
        let node = self.draw_node();
        let peer = self.draw_node();
        match fault {
            Fault::Hold => {
                let until = self.now_us + self.dice.below(700_000);
                (0..5).filter(|_| self.dice.one_in(2)).for_each(|to| self.held_us[node][to] = until);
            }
            Fault::Break if node != peer => {
                let micros = self.dice.below(300_000);
                self.disconnect(node, peer, micros);
            }
            Fault::Copy if !self.is_cut[node][peer] => self.copy(peer, node),
            Fault::Crash => self.crash(node),
            Fault::CrashAll => (0..5).for_each(|node| self.crash(node)),
            Fault::RestartReplica => {
                self.nodes[node].store.write_queued();
                self.nodes[node].store.sync();
                self.restart(node);
                self.coordinate(node, |coordinator, now, effects| coordinator.on_replica_restarted(now, effects));
            }
            Fault::Wipe if self.may_lose_a_store() => self.rebuild_from(node, Image::default()),
            Fault::RestoreOldCopy => {
                let image = self.nodes[node].store.snapshot();
                let age_us = self.dice.below(6_000_000);
                self.after(age_us, move |world| {
                    if world.may_lose_a_store() {
                        world.rebuild_from(node, image);
                    }
                });
            }
            Fault::RollBack => {
                let image = self.nodes[node].store.snapshot();
                self.after(50_000, move |world| {
                    if world.may_lose_a_store() {
                        world.nodes[node].store.restore(image);
                        world.crash(node);
                    }
                });
            }
            Fault::Join => self.change_layout(),
            Fault::Cancel => self.cancel_at_random(),
            Fault::ForceRemove => self.force_remove_at_random(node),
            Fault::Break | Fault::Copy | Fault::Wipe => {}
        }
    }

    /// Starts a node with a store that is known to have lost writes.
    pub fn rebuild_from(&mut self, node: usize, image: Image) {
        self.nodes[node].store.restore(image);
        self.nodes[node].is_rebuilding = true;
        self.crash(node);
    }

    pub fn crash(&mut self, node: usize) {
        let ring = self.ring(node);
        self.nodes[node].store.crash(0);
        self.nodes[node].restart_actors(node, &ring);
        self.restart(node);
        for peer in 0..5 {
            if self.is_cut[node][peer] {
                self.disconnect(node, peer, 0);
            }
        }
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

    /// Takes the records of a peer at once, for a recovery or a transfer. Returns whether the node has got them.
    pub fn catch_up(&mut self, node: usize, peer: usize) -> bool {
        if self.setting == Setting::Join {
            self.copy(peer, node);
            return true;
        }
        let Some(pulled) = self.pull(node, peer) else {
            return false;
        };
        self.merge(pulled).is_some_and(|exchanged| !exchanged.readable.is_empty())
    }

    fn recovery(&self, node: usize) -> Recovery {
        self.nodes[node].replica.promises().recovery(self.key.slice()).clone()
    }

    pub fn votes(&self, node: usize) -> bool {
        Voters::of(self.ring(node).layout(), self.key.slice()).place(id(node)).is_some()
    }

    /// Whether a majority of the owners keeps its data if one more store is lost.
    fn may_lose_a_store(&self) -> bool {
        let mut doubtful = 0;
        for node in 0..5 {
            let is_doubtful = if self.members.is_lost(id(node)) {
                !self.is_replaced(node)
            } else {
                (self.votes(node) || self.nodes[node].is_rebuilding) && self.recovery(node) != Recovery::Done
            };
            doubtful += u8::from(is_doubtful);
        }
        doubtful < self.key.slice().keyspace.initial_n() / 2
    }

    /// Takes the next step of a node's recovery.
    pub fn recover(&mut self, node: usize) {
        let stage = Stage::of(self.ring(node).layout().view());
        match self.recovery(node) {
            _ if !self.votes(node) || self.members.is_lost(id(node)) => {}
            recovery if recovery.needs_fence(stage, |owner| self.members.is_lost(owner)) => {
                self.fence(node, FencePurpose::Recovery, None);
            }
            Recovery::Pulling(_, Fenced { peers, slice, .. }) => {
                let peer = *self.dice.pick(&Vec::from_iter(peers));
                let began = self.now();
                if self.catch_up(node, peer.0 as usize) {
                    self.nodes[node].replica.exchanged(peer, began, [slice]);
                }
            }
            _ => self.nodes[node].is_rebuilding = false,
        }
    }

    pub fn fence(&mut self, node: usize, purpose: FencePurpose, silent: Option<usize>) -> Option<Fenced> {
        let ring = self.ring(node);
        let stage = Stage::of(ring.layout().view());
        let mut fence =
            Fence::new((id(node), purpose), ring.layout(), [self.key.slice()], |owner| self.members.is_lost(owner));
        for _step in 0..2 {
            for (owner, rounds) in fence.requests() {
                if Some(owner) == silent.map(id) || self.is_cut[node][owner.0 as usize] {
                    continue;
                }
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
}
