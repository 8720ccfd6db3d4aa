//! Disks that lose, mix up or garble what they keep, within what the copies of a key can bear.

use std::rc::Rc;
use std::time::Duration;

use cartwheel::node::NodeId;
use cartwheel::store::Family;
use turmoil::Sim;

use super::{FaultInjector, KeyChoice};
use crate::disk::values;
use crate::history::BucketKey;

impl FaultInjector {
    /// Returns false if the node only loses power, since its keys can't bear the loss.
    pub(super) fn wipe(&mut self, sim: &mut Sim<'_>, node: u64) -> bool {
        self.crash(sim, node);
        let is_allowed = self.ledger.allows_all(node);
        if is_allowed {
            // Without seeds, the sole founder of a cluster that has grown would found another one.
            let is_sole_founder = node == 1 && self.environments[0].founding == 1;
            if is_sole_founder && self.disks.iter().any(|disk| disk.layout().is_some()) {
                self.addresses.give_seeds(node);
            }
            let held = self.ledger.held_by(node);
            held.iter().for_each(|key| self.ledger.damage(node, key));
            self.track_unsynced_loss(node, sim.elapsed(), |fault_injector| {
                fault_injector.disk(node).store.memory().wipe();
            });
            self.note_loss_during_rebuilds(node, sim.elapsed());
            self.history.borrow_mut().wipes.push((sim.elapsed(), node));
            self.history.borrow_mut().happened("a store that was wiped");
        }
        is_allowed
    }

    pub(super) fn destroy(&mut self, sim: &mut Sim<'_>, node: u64) {
        if self.wipe(sim, node) {
            self.history.borrow_mut().lost.insert(node);
            self.history.borrow_mut().destroyed.entry(node).or_insert(sim.elapsed());
            self.history.borrow_mut().happened("a node that was destroyed");
        }
    }

    pub(super) fn lose_logs(&mut self, sim: &mut Sim<'_>, node: u64) {
        self.crash(sim, node);
        if !self.ledger.allows_all(node) {
            return;
        }
        let held = self.ledger.held_by(node);
        held.iter().for_each(|key| self.ledger.damage(node, key));
        let partition_bits = self.ledger.placement().partition_bits();
        self.track_unsynced_loss(node, sim.elapsed(), |fault_injector| {
            if let Err(error) = fault_injector.disk(node).lose_logs(partition_bits) {
                fault_injector.trace.fail(format!("node {node} can't recount its leaves: {error}"));
            }
        });
    }

    pub(super) fn roll_back(&mut self, sim: &mut Sim<'_>, node: u64) {
        // The node of a destroyed disk never starts again, so hinted handoff from its snapshot would never end.
        if self.history.borrow().lost.contains(&node) {
            return;
        }
        self.crash(sim, node);
        let mut changed = false;
        let held = self.ledger.held_by(node);
        if self.ledger.allows_all(node) {
            self.track_unsynced_loss(node, sim.elapsed(), |fault_injector| {
                changed = fault_injector.disk(node).swap_with_snapshot();
            });
        }
        if changed {
            if self.is_rollback_detectable(node) {
                held.iter().for_each(|key| self.ledger.damage(node, key));
                let what = "a store whose peers knew that it was rolled back";
                self.history.borrow_mut().happened(what);
            } else {
                self.ledger.note_undetected_loss(node, held, sim.elapsed())
            }
            self.note_loss_during_rebuilds(node, sim.elapsed());
            self.history.borrow_mut().rolled_back.insert(node, sim.elapsed());
            let what = "a store that was rolled back";
            self.history.borrow_mut().happened(what);
        }
    }

    fn note_loss_during_rebuilds(&self, node: u64, now: Duration) {
        let history = &mut *self.history.borrow_mut();
        for (wiped_at, wiped) in &history.wipes {
            if *wiped != node && !history.lost.contains(wiped) && !self.disk(*wiped).mark().is_complete {
                history.losses_during_rebuilds.push((*wiped_at, now));
            }
        }
    }

    /// Whether all other nodes know that the store of this one was older: then it replies to no read before it has
    /// merged what it lacks.
    fn is_rollback_detectable(&self, node: u64) -> bool {
        let own = self.disk(node).mark();
        let mut others = (1..).zip(&self.disks).filter(|(other, disk)| *other != node && disk.layout().is_some());
        others.all(|(_, disk)| {
            let remembered = disk.mark().of(NodeId(node));
            remembered.is_some_and(|age| own.clone().check(age))
        })
    }

    pub(super) fn corrupt_one(&mut self, node: u64, key: &KeyChoice, at: usize) {
        let key = key.of(&self.history.borrow().all_keys());
        if let Some(key) = key {
            self.corrupt(node, &key, at);
        }
    }

    fn corrupt(&mut self, node: u64, key: &BucketKey, at: usize) {
        let stored = self.ledger.placement().stored(key);
        let memory = Rc::clone(self.disk(node));
        let memory = memory.store.memory();
        let family = Family::Objects;
        if self.ledger.allows(node, key) && memory.corrupt(family, stored.as_bytes(), at) {
            self.ledger.damage(node, key);
            self.history.borrow_mut().happened("a record that was corrupted");
        }
    }

    pub(super) fn corrupt_unshared(&mut self, node: u64, lacking: u64) {
        let keys = self.history.borrow().keys.clone();
        for key in keys {
            let stored = self.ledger.placement().stored(&key);
            let known = values(self.disk(lacking).found(&stored).as_ref());
            let unshared = values(self.disk(node).found(&stored).as_ref());
            let owners = self.ledger.placement().owners(&key);
            let news = unshared.iter().any(|value| !known.contains(value));
            if owners.contains(&lacking) && news {
                let at = usize::try_from(self.dice.below(1 << 16)).unwrap_or(0);
                self.corrupt(node, &key, at);
            }
        }
    }

    pub(super) fn unreadable(&mut self, node: u64, key: &KeyChoice, times: u32) {
        let key = key.of(&self.history.borrow().all_keys());
        if let Some(key) = key.filter(|key| self.ledger.allows(node, key)) {
            self.ledger.damage(node, &key);
            let stored = self.ledger.placement().stored(&key);
            self.disk(node).store.fail_reads(stored.as_bytes(), times);
        }
    }
}
