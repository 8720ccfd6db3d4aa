//! The ports of the nodes, which change when a node moves, and the seeds by which it finds the others then.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// Where a node listens for clients until it moves. It listens for nodes on the next port.
pub const CLIENT_PORT: u16 = 7400;

/// The distance between the ports before and after a move.
const PORT_STEP: u16 = 10;

/// The addresses of all nodes of a run, as their operator knows them.
#[derive(Clone, Default)]
pub struct Addresses(Rc<RefCell<Changes>>);

#[derive(Default)]
struct Changes {
    moves: BTreeMap<u64, u16>,
    seeded: BTreeSet<u64>,
}

impl Addresses {
    /// A node gets other ports, and seeds.
    pub fn move_node(&self, node: u64) {
        *self.0.borrow_mut().moves.entry(node).or_default() += 1;
        self.give_seeds(node);
    }

    /// From now on a node starts with all others as its seeds.
    pub fn give_seeds(&self, node: u64) {
        self.0.borrow_mut().seeded.insert(node);
    }

    /// How often nodes have moved.
    pub fn moves(&self) -> u16 {
        self.0.borrow().moves.values().sum()
    }

    pub fn has_seeds(&self, node: u64) -> bool {
        self.0.borrow().seeded.contains(&node)
    }

    pub fn client_port(&self, node: u64) -> u16 {
        let moves = self.0.borrow().moves.get(&node).copied();
        CLIENT_PORT + PORT_STEP * moves.unwrap_or(0)
    }
}
