//! Two nodes with copies of one data directory: a second process with a node's id, at an address
//! of its own, opens a copy of what the first one has.

use std::rc::Rc;

use turmoil::Sim;

use super::FaultInjector;
use super::crashes::end_process;
use crate::cluster::{ExitedNodes, NodeEnvironment, duplicate_name, live};
use crate::dice::Dice;
use crate::disk::Disk;

/// What a second opening must say when it ends.
const REFUSED: &str = "is running twice";

/// A second process with the id of a node.
pub struct Duplicate {
    node: u64,
    exited_nodes: ExitedNodes,
    pub(super) ended: bool,
}

impl FaultInjector {
    /// Once a run for each node: a host stays for as long as its run, and each costs at every step.
    pub(super) fn start_duplicate(&mut self, sim: &mut Sim<'_>, node: u64) {
        if self.duplicates.iter().any(|duplicate| duplicate.node == node) {
            return;
        }
        let at = usize::try_from(node - 1).unwrap_or(0);
        let first = &self.environments[at];
        let dice = Dice::new(first.seed, &format!("{} store", duplicate_name(node)));
        let disk = Disk::new(dice);
        disk.store.memory().restore(first.disk.store.memory().snapshot());
        let exited_nodes = ExitedNodes::default();
        let environment = NodeEnvironment {
            host: duplicate_name(node),
            disk: Rc::new(disk),
            machine: Default::default(),
            panics_until: Default::default(),
            exited_nodes: exited_nodes.clone(),
            // Nobody hears of a second process.
            members: Default::default(),
            addresses: Default::default(),
            ..first.clone()
        };
        sim.host(duplicate_name(node), move || live(environment.clone()));
        self.history.borrow_mut().duplicated.insert(node);
        let ended = false;
        self.duplicates.push(Duplicate { node, exited_nodes, ended });
    }

    /// Twins that have given up are processes that have ended.
    pub(super) fn end_duplicates(&mut self, sim: &mut Sim<'_>) {
        for duplicate in &mut self.duplicates {
            let host = duplicate_name(duplicate.node);
            for reason in duplicate.exited_nodes.take().into_values() {
                self.trace.note(sim.elapsed(), &format!("{host} gave up: {reason}"));
                if !reason.contains(REFUSED) {
                    self.trace.fail(format!("{host} gave up: {reason}"));
                }
                end_process(sim, &self.wires, &host);
                duplicate.ended = true;
                self.history.borrow_mut().happened("a second opening that was refused");
            }
        }
    }

    /// At the end none may live.
    pub fn count_duplicates(&self) {
        for duplicate in self.duplicates.iter().filter(|duplicate| !duplicate.ended) {
            let host = duplicate_name(duplicate.node);
            self.trace.fail(format!("{host} has not ended"));
        }
    }
}
