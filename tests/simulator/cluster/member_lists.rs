//! The member lists of the running nodes, for clients and for the last look.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};

use cartwheel::node::NodeId;
use cartwheel_actors::Members;

/// The member list of each node, in its newest incarnation.
#[derive(Clone, Default)]
pub struct MemberLists(Rc<RefCell<BTreeMap<u64, Members>>>);

impl MemberLists {
    /// A node serves.
    pub fn add(&self, node: u64, members: Members) {
        self.0.borrow_mut().insert(node, members);
    }

    /// The list of a node; `None` until it serves.
    pub fn of(&self, node: u64) -> Option<Members> {
        self.0.borrow().get(&node).cloned()
    }

    /// Whether all nodes have the same list, but for those that were declared lost: nobody talks to them.
    pub fn agree(&self) -> bool {
        let nodes = self.0.borrow();
        let lists: Vec<_> = nodes.iter().map(|(node, members)| (NodeId(*node), members.current())).collect();
        let is_lost = |node| lists.iter().any(|(_, list)| list.list().is_lost(node));
        let mut kept = lists.iter().filter(|(node, _)| !is_lost(*node));
        let Some((_, first)) = kept.next() else {
            return true;
        };
        kept.all(|(_, list)| list.list() == first.list())
    }
}
/// The nodes that can't go on, with their reasons.
#[derive(Clone, Default)]
pub struct ExitedNodes(Arc<Mutex<BTreeMap<u64, String>>>);

impl ExitedNodes {
    /// A node ends; the first reason is the one that counts.
    pub fn add(&self, node: u64, reason: &str) {
        let mut nodes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.entry(node).or_insert_with(|| reason.to_owned());
    }

    /// Those that have said so since this was last called.
    pub fn take(&self) -> BTreeMap<u64, String> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
