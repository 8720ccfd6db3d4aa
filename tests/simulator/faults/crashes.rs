//! Nodes that end: by a power cut of their machine, or by the end of their process alone.

use std::rc::Rc;
use std::time::Duration;

use turmoil::Sim;

use super::snapshots::RESTORE_TIME;
use super::{Fault, FaultInjector, disk};
use crate::clients::drop_remaining_tasks;
use crate::cluster::{DRAINED, name};
use crate::network::{Outage, Wires};

/// How the reason of a node begins that ends because of its store.
const STORE_FAILED: &str = "the store failed to ";

/// What a node says that ends because the others have gone on without it.
const FORCE_REMOVED: &str = "was force-removed";

/// What a node says that ends because its store is too old a copy.
const OUTDATED: &str = "is an outdated copy";

/// How long a node that gave up stays down, at most, in milliseconds.
const DOWN_MS_MAX: u64 = 1_000;

impl FaultInjector {
    /// The machine of a node loses power.
    pub(super) fn crash(&mut self, sim: &mut Sim<'_>, node: u64) {
        self.wires.outages().begin(&name(node), Outage::Power);
        // Two faults may overlap, so it may be without power already.
        if sim.is_host_running(name(node)) {
            sim.crash(name(node));
        }
        self.lose_unsynced(sim, node);
        self.note_end(sim, node);
    }

    /// The process of a node is killed, if it runs; its machine keeps what was written.
    pub(super) fn kill(&mut self, sim: &mut Sim<'_>, node: u64) {
        if self.runs(sim, node) {
            end_process(sim, &self.wires, &name(node));
            let disk = Rc::clone(self.disk(node));
            self.track_unsynced_loss(node, sim.elapsed(), |_| disk.lose_process());
            self.note_end(sim, node);
        }
    }

    /// The process of a node is killed, and the next one has other ports.
    pub(super) fn move_node(&mut self, sim: &mut Sim<'_>, node: u64) {
        self.kill(sim, node);
        self.addresses.move_node(node);
    }

    /// The process of a node is killed, and a node of another cluster starts on its host.
    pub(super) fn start_stranger(&mut self, sim: &mut Sim<'_>, node: u64) {
        self.kill(sim, node);
        self.wires.outages().begin(&name(node), Outage::Stranger);
        sim.bounce(name(node));
    }

    pub(super) fn stop(&self, node: u64) {
        self.environments[usize::try_from(node - 1).unwrap_or(0)].machine.stop.notify_waiters();
    }

    /// A node that says that it can't go on is a process that has ended.
    pub(super) fn give_up(&mut self, sim: &mut Sim<'_>, node: u64, reason: &str) {
        self.trace.note(sim.elapsed(), &format!("{} gave up: {reason}", name(node)));
        if reason.contains(FORCE_REMOVED) {
            if !self.may_lose.contains(&node) {
                let failure = format!("{} must not be lost: {reason}", name(node));
                self.trace.fail(failure);
            }
            self.history.borrow_mut().lost.insert(node);
            self.history.borrow_mut().happened("a lost node that has ended");
            return end_process(sim, &self.wires, &name(node));
        }
        if reason.contains(OUTDATED) && self.may_lose.contains(&node) {
            return self.kill(sim, node);
        }
        if reason.contains(OUTDATED) && self.rebuild_outdated(sim, node) {
            return;
        }
        if reason == DRAINED {
            self.history.borrow_mut().happened("a node that has drained");
            self.kill(sim, node);
            return self.restart_soon(sim, node);
        }
        // A disk that was told to fail excuses that it did, and nothing else.
        let of_the_store = reason.starts_with(STORE_FAILED);
        if of_the_store && disk(&self.disks, node).was_told_to_fail() {
            self.history.borrow_mut().happened("a store that failed");
        } else {
            self.trace.fail(format!("{} gave up: {reason}", name(node)));
        }
        if self.runs(sim, node) {
            end_process(sim, &self.wires, &name(node));
        }
        // What a disk has failed to sync may be gone without a power cut.
        self.lose_unsynced(sim, node);
        self.note_end(sim, node);
        self.restart_soon(sim, node);
    }

    pub(super) fn restart_soon(&mut self, sim: &Sim<'_>, node: u64) {
        let back = sim.elapsed() + Duration::from_millis(self.dice.between(50, DOWN_MS_MAX));
        let at = self.planned.partition_point(|(at, _)| *at <= back);
        self.planned.insert(at, (back, Fault::Restart(vec![node])));
    }

    /// Two faults may overlap, so the node may run already.
    pub(super) fn restart(&self, sim: &mut Sim<'_>, node: u64) {
        let is_lost = self.history.borrow().lost.contains(&node);
        let rollback = self.history.borrow().rollback;
        let is_being_restored = rollback.is_some_and(|rollback| sim.elapsed() < rollback.at + RESTORE_TIME);
        if !is_lost && !is_being_restored && !self.runs(sim, node) {
            self.wires.outages().end(&name(node));
            sim.bounce(name(node));
        }
    }

    /// The leaves of the trees are the sums of the records, and the clocks are true, whatever a crash has kept.
    pub fn check_store(&self, node: u64) {
        if self.ledger.old_copy != Some(node) {
            self.check_clocks(node);
        }
        let partition_bits = self.ledger.placement().partition_bits();
        if let Some(wrong) = self.disk(node).wrong_leaf(partition_bits) {
            self.trace.fail(format!("{}: {wrong}", name(node)));
        }
    }

    fn note_end(&self, sim: &Sim<'_>, node: u64) {
        self.check_store(node);
        let ended = (sim.elapsed(), node);
        self.history.borrow_mut().ended.push(ended);
    }

    fn runs(&self, sim: &mut Sim<'_>, node: u64) -> bool {
        sim.is_host_running(name(node)) && self.wires.outages().of(&name(node)).is_none()
    }

    fn lose_unsynced(&mut self, sim: &Sim<'_>, node: u64) {
        let disk = Rc::clone(self.disk(node));
        let (mut kept, mut unsynced) = (0, 0);
        self.track_unsynced_loss(node, sim.elapsed(), |fault_injector| {
            (kept, unsynced) = disk.lose_power(&mut fault_injector.dice);
        });
        let what = format!("{} kept {kept} of {unsynced} unsynced batches", name(node));
        self.trace.note(sim.elapsed(), &what);
    }
}

/// The process on a host ends. The host goes on without it: it refuses whoever connects.
pub(super) fn end_process(sim: &mut Sim<'_>, wires: &Wires, host: &str) {
    wires.outages().begin(host, Outage::Process);
    sim.crash(host);
    sim.bounce(host);
}
impl FaultInjector {
    /// The operations in flight are abandoned when the process ends.
    pub(super) fn kill_client(&mut self, sim: &mut Sim<'_>, client: &String) {
        match self.killers.get(client) {
            None => self.trace.fail(format!("{client} is no client")),
            Some(killer) if sim.is_host_running(client.as_str()) => {
                killer.kill();
                self.killed.insert(client.clone());
            }
            Some(_) => {}
        }
    }

    /// Clients whose incarnation has ended begin anew, without what they have left running.
    pub(super) fn restart_clients(&mut self, sim: &mut Sim<'_>) {
        let killed = std::mem::take(&mut self.killed);
        let now = sim.elapsed();
        for client in killed {
            if sim.is_host_running(client.as_str()) {
                self.killed.insert(client);
            } else {
                drop_remaining_tasks(&self.history, now, || sim.bounce(client.as_str()));
            }
        }
    }

    /// The clients that are still at work.
    pub fn at_work(&self, sim: &mut Sim<'_>) -> Vec<String> {
        self.killers.keys().filter(|client| sim.is_host_running(client.as_str())).cloned().collect()
    }
}
