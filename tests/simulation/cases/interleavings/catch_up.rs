//! The catch-up of a proposer, with any delay between an owner's promise, the read of its records, and their merge.

use cartwheel::consensus::messages::register::RecoveredPromises;
use cartwheel::consensus::register::{CatchUp, Stage};
use cartwheel::ring::layout::Phase;

use super::node::id;
use super::repair::Pulled;
use super::world::World;

/// A catch-up in progress.
pub struct Attempt {
    node: usize,
    /// A restart of the node ends the attempt.
    starts: u32,
    catch_up: CatchUp,
}

impl World {
    /// Begins the catch-ups that are due, each with the other nodes in a random rotation.
    pub fn begin_catch_ups(&mut self) {
        for node in 0..5 {
            if let Some(attempt) = self.begin_catch_up(node) {
                let first = self.dice.below(5) as usize;
                self.ask_next_owner(attempt, (first..5).chain(0..first).collect());
            }
        }
    }

    fn ask_next_owner(&mut self, mut attempt: Attempt, mut peers: Vec<usize>) {
        let Some(peer) = peers.pop() else {
            return self.end_catch_up(attempt);
        };
        let Some(recovered) = self.ask_for_promise(&attempt, peer) else {
            return self.ask_next_owner(attempt, peers);
        };
        let node = attempt.node;
        self.send(node, peer, move |world| {
            let pulled = world.pull(node, peer);
            world.send(peer, node, move |world| {
                if let Some(pulled) = pulled {
                    world.count_exchange(&mut attempt, peer, &recovered, pulled);
                }
                world.ask_next_owner(attempt, peers);
            });
        });
    }

    /// `None` if no catch-up is due at the node.
    pub fn begin_catch_up(&mut self, node: usize) -> Option<Attempt> {
        let ring = self.ring(node);
        let view = ring.layout().view();
        let rounds = self.nodes[node].replica.take_due_catch_ups(Stage::of(view));
        if rounds.is_empty() || view.phase != Phase::Stable {
            return None;
        }
        Some(Attempt { node, starts: self.nodes[node].starts, catch_up: CatchUp::new(id(node), ring.layout(), rounds) })
    }

    /// `None` if the peer is out of reach, or is not needed.
    pub fn ask_for_promise(&mut self, attempt: &Attempt, peer: usize) -> Option<RecoveredPromises> {
        if self.is_cut[attempt.node][peer] {
            return None;
        }
        let request = attempt.catch_up.request(id(peer))?;
        let ring = self.ring(peer);
        let rounds = self.synced(peer, |replica, effects| replica.raise_promises((&ring, id(peer)), request, effects));
        Some(self.nodes[peer].replica.recovered_among(&rounds))
    }

    pub fn count_exchange(
        &mut self,
        attempt: &mut Attempt,
        peer: usize,
        recovered: &RecoveredPromises,
        pulled: Pulled,
    ) {
        if let Some(exchanged) = self.merge(pulled) {
            attempt.catch_up.exchanged(id(peer), recovered, &exchanged);
        }
    }

    pub fn end_catch_up(&mut self, Attempt { node, starts, catch_up }: Attempt) {
        if starts == self.nodes[node].starts {
            let rounds = catch_up.finish();
            self.catch_ups += rounds.len();
            self.nodes[node].replica.caught_up(&rounds);
        }
    }
}
