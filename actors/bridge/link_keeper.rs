//! Keeps a node's links in line with the member list. No other code changes the set of links.
//!
//! ```text
//!   gossip: members ─┐                ┌─► a new link in each lane
//!   ring: owners    ─┼─► LinkKeeper ──┼─► a link that goes to another address
//!   configuration   ─┘                └─► a link that ends
//! ```
//!
//! A node of a large cluster keeps only the links to its co-owners, to its neighbours, and to the members that no
//! neighbour reaches. Its other links open on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use cartwheel::gossip::membership::{Gossip, MemberList, NamedBySeeds, linked_peers};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;

use super::link::{Link, LinkOptions, PeerIdentity, Upkeep};
use super::peers::{Links, ShardLinks};
use crate::runtime::Snapshot;

/// Opens and closes the links of a node.
pub struct LinkKeeper {
    pub links: Links,
    pub identity: PeerIdentity,
    pub options: LinkOptions,
    /// The addresses of the other founding members.
    pub configured: BTreeMap<NodeId, String>,
    /// The addresses learned from seeds.
    pub named: NamedBySeeds,
    /// The ring, which names the nodes that own data.
    pub ring: Snapshot<Ring>,
    /// `None` until the first call of [`Self::follow`].
    pub followed: Option<Followed>,
    /// Starts the actor of a new link, on the first of the shards that share the link.
    pub start: Box<dyn Fn(ShardId, Arc<Link>) + Send>,
}

/// The inputs that the links were last matched to. Most gossip rounds change none of them.
pub struct Followed {
    ring: Weak<Ring>,
    /// The co-owners of this node in `ring`.
    co_owners: BTreeSet<NodeId>,
    members: MemberList,
    detached: Vec<NodeId>,
    named: NamedBySeeds,
}

impl LinkKeeper {
    /// Opens, redirects and closes links to match the members.
    pub fn follow(&mut self, gossip: &Gossip, now: Moment) {
        let (ring, members, node) = (self.ring.current(), gossip.list(), self.identity.node);
        let detached = Vec::from_iter(gossip.detached(now));
        let co_owners = match self.followed.as_ref().filter(|last| last.ring.as_ptr() == Arc::as_ptr(&ring)) {
            Some(last) if (&last.members, &last.detached, &last.named) == (members, &detached, &self.named) => return,
            Some(last) => last.co_owners.clone(),
            None => ring.co_owners(node),
        };
        let owners = ring.layout().members().iter().filter(|owner| !ring.layout().lineage().has_lost(owner.node));
        let owners: BTreeMap<NodeId, &str> = owners.map(|owner| (owner.node, owner.bridge.as_str())).collect();
        let mut upkeeps = BTreeMap::new();
        if ring.layout().is_large() {
            upkeeps.extend(co_owners.iter().map(|peer| (*peer, Upkeep::Kept)));
            let detached = detached.iter().copied().filter(|peer| !ring.has_left(*peer, members));
            upkeeps.extend(detached.chain(ring.neighbours(node, members)).map(|peer| (peer, Upkeep::Watched)));
        }
        let otherwise = if ring.layout().is_large() { Upkeep::OnDemand } else { Upkeep::Watched };
        let peers = linked_peers(node, members, &owners, &self.configured, &self.named).into_iter();
        let peers =
            peers.map(|(peer, addresses)| (peer, (upkeeps.get(&peer).copied().unwrap_or(otherwise), addresses)));
        let peers = peers.collect();
        for (number, lane) in (0..).zip(self.links.lanes()) {
            self.follow_in(number, lane, &peers);
        }
        let (members, named) = (members.clone(), self.named.clone());
        self.followed = Some(Followed { ring: Arc::downgrade(&ring), co_owners, members, detached, named });
    }

    fn follow_in(&self, number: u16, lane: &Snapshot<ShardLinks>, peers: &BTreeMap<NodeId, (Upkeep, Vec<&str>)>) {
        let present = lane.current();
        for (peer, link) in &*present {
            match peers.get(peer) {
                Some((upkeep, addresses)) => {
                    link.go_to(addresses);
                    link.set_upkeep(*upkeep);
                }
                None => link.end(),
            }
        }
        if present.keys().eq(peers.keys()) {
            return;
        }
        let link = |(peer, (upkeep, addresses)): (&NodeId, &(Upkeep, Vec<&str>))| {
            let new = || Link::new((*peer, *upkeep), addresses, number, self.identity.clone(), self.options);
            (*peer, present.get(peer).cloned().unwrap_or_else(new))
        };
        let links: ShardLinks = peers.iter().map(link).collect();
        let new = links.iter().filter(|(peer, _)| !present.contains_key(peer));
        let new: Vec<_> = new.map(|(_, link)| Arc::clone(link)).collect();
        // Publish the links before connecting: a coordinator looks up a link as soon as the link is reported up.
        lane.replace(links);
        new.into_iter().for_each(|link| (self.start)(ShardId(number), link));
    }
}
