//! Keeps a node's links in line with the member list. No other code changes the set of links.
//!
//! ```text
//!   gossip: members ─┐                ┌─► a new link in each lane
//!   ring: owners    ─┼─► LinkKeeper ──┼─► a link that goes to another address
//!   configuration   ─┘                └─► a link that ends
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::membership::{MemberList, NamedBySeeds, linked_peers};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::Ring;

use super::link::{Link, LinkOptions, PeerIdentity};
use super::peers::{Links, ShardLinks};
use crate::runtime::Snapshot;

/// Opens and closes the links of a node.
pub struct LinkKeeper {
    pub links: Links,
    pub identity: PeerIdentity,
    /// The timeouts of new links.
    pub options: LinkOptions,
    /// The addresses of the other founding members.
    pub configured: BTreeMap<NodeId, String>,
    /// The addresses learned from seeds.
    pub named: NamedBySeeds,
    /// The ring, which names the nodes that own data.
    pub ring: Snapshot<Ring>,
    /// Starts the actor of a new link, on the first of the shards that share the link.
    pub start: Box<dyn Fn(ShardId, Arc<Link>) + Send>,
}

impl LinkKeeper {
    /// Opens, redirects and closes links to match the members.
    pub fn follow(&self, members: &MemberList) {
        let ring = self.ring.current();
        let owners = ring.layout().members().iter().filter(|owner| !ring.layout().lineage().has_lost(owner.node));
        let owners: BTreeMap<NodeId, &str> = owners.map(|owner| (owner.node, owner.bridge.as_str())).collect();
        let peers = linked_peers(self.identity.node, members, &owners, &self.configured, &self.named);
        for (number, lane) in (0..).zip(self.links.lanes()) {
            self.follow_in(number, lane, &peers);
        }
    }

    fn follow_in(&self, number: u16, lane: &Snapshot<ShardLinks>, peers: &BTreeMap<NodeId, Vec<&str>>) {
        let present = lane.current();
        for (peer, link) in &*present {
            match peers.get(peer) {
                Some(addresses) => link.go_to(addresses),
                None => link.end(),
            }
        }
        if present.keys().eq(peers.keys()) {
            return;
        }
        let link = |(peer, addresses): (&NodeId, &Vec<&str>)| {
            let known = present.get(peer).cloned();
            (*peer, known.unwrap_or_else(|| self.link(*peer, addresses, number)))
        };
        let links: ShardLinks = peers.iter().map(link).collect();
        let new = links.iter().filter(|(peer, _)| !present.contains_key(peer));
        let new: Vec<_> = new.map(|(_, link)| Arc::clone(link)).collect();
        // Publish the links before connecting: a coordinator looks up a link as soon as the link is reported up.
        lane.replace(links);
        new.into_iter().for_each(|link| (self.start)(ShardId(number), link));
    }

    fn link(&self, peer: NodeId, addresses: &[&str], lane: u16) -> Arc<Link> {
        Link::new(peer, addresses, lane, self.identity.clone(), self.options)
    }
}
