//! The connections of peers to this node, by the incarnation of the peer that opened them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use cartwheel::node::{IncarnationId, NodeId};

use crate::frames::Outbox;

type Inbound = BTreeMap<NodeId, Vec<(IncarnationId, Weak<Outbox>)>>;

/// The open connections by peer. A closed connection is removed when the peer opens a new connection.
#[derive(Default)]
pub struct PeerConnections {
    inbound: Mutex<Inbound>,
}

impl PeerConnections {
    /// Registers a peer's connection. Returns whether it is the first connection of the incarnation.
    pub fn add(&self, peer: NodeId, incarnation: IncarnationId, outbox: &Arc<Outbox>) -> bool {
        let mut inbound = self.inbound();
        let connections = inbound.entry(peer).or_default();
        let is_first = connections.iter().all(|(known, _)| *known != incarnation);
        connections.retain(|(_, outbox)| outbox.strong_count() > 0);
        connections.push((incarnation, Arc::downgrade(outbox)));
        is_first
    }

    /// Whether the peer has connected since this node's start.
    pub fn has_connected(&self, peer: NodeId) -> bool {
        self.inbound().contains_key(&peer)
    }

    /// Closes a peer's connections, except for those of the incarnation that replies at the peer's address.
    pub fn end_others(&self, peer: NodeId, at_address: IncarnationId) {
        let mut inbound = self.inbound();
        let Some(connections) = inbound.get_mut(&peer) else {
            return;
        };
        connections.retain(|(incarnation, outbox)| {
            let outbox = outbox.upgrade();
            let other = *incarnation != at_address;
            if let Some(outbox) = outbox.as_ref().filter(|_| other) {
                outbox.close();
            }
            outbox.is_some() && !other
        });
    }

    fn inbound(&self) -> MutexGuard<'_, Inbound> {
        let inbound = self.inbound.lock();
        inbound.unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connections_of_other_incarnations_are_closed() {
        let connections = PeerConnections::default();
        let outbox = || Arc::new(Outbox::between_nodes());
        let (old, new, other) = (outbox(), outbox(), outbox());
        connections.add(NodeId(1), IncarnationId(1), &old);
        connections.add(NodeId(1), IncarnationId(2), &new);
        connections.add(NodeId(2), IncarnationId(3), &other);
        connections.end_others(NodeId(1), IncarnationId(2));
        let closed = [&old, &new, &other].map(|outbox| outbox.is_closed());
        assert_eq!(closed, [true, false, false]);
    }
}
