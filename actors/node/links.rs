//! Sets up the link keeper and the seeds, and starts the link actors.

use std::sync::Arc;

use cartwheel::membership::NamedBySeeds;
use cartwheel::node::ShardId;

use super::millis;
use super::parts::NodeParts;
use crate::bridge::{Link, LinkActor, LinkKeeper, LinkOptions, LinkParts, Seed};
use crate::cluster::ForceRemoved;
use crate::runtime::Mailbox;

impl NodeParts {
    /// A link keeper without links yet.
    pub fn link_keeper(&self) -> LinkKeeper {
        let config = &self.options.config;
        let founding = config.peers();
        LinkKeeper {
            links: self.links.clone(),
            identity: self.services.identity.clone(),
            options: LinkOptions {
                connect_timeout: millis(config.links.connect_timeout_ms),
                idle_timeout: millis(config.links.idle_timeout_ms),
                reconnect_min: millis(config.links.reconnect_min_ms),
                reconnect_max: millis(config.links.reconnect_max_ms),
            },
            configured: founding.map(|member| (member.id, member.bridge.clone())).collect(),
            named: NamedBySeeds::new(),
            ring: self.ring.clone(),
            start: self.link_start(),
        }
    }

    /// The seeds to ask for the members.
    pub fn seeds(&self) -> Vec<Seed> {
        let config = &self.options.config;
        let seeds = config.seeds().map(|address| Seed {
            address: address.to_owned(),
            cluster: config.cluster.id,
            node: config.node.id,
            runtime: self.options.runtime.clone(),
            pause: millis(config.links.reconnect_max_ms),
        });
        seeds.collect()
    }

    /// Starts the actor of a link on its shard.
    fn link_start(&self) -> Box<dyn Fn(ShardId, Arc<Link>) + Send> {
        let (parts, supervision) = (self.link_parts(), Arc::clone(&self.supervision));
        Box::new(move |shard, link| {
            let (actor_parts, supervision) = (parts.clone(), Arc::clone(&supervision));
            let start = move || {
                let needed = Arc::clone(&link);
                let is_needed = move || !needed.has_ended();
                let actor = LinkActor::new(link, actor_parts, shard.index());
                supervision.start_while("link", Mailbox::new(), actor, is_needed);
            };
            parts.runtime.shards.run(shard, Box::new(start));
        })
    }

    fn force_removed(&self) -> ForceRemoved {
        ForceRemoved {
            ring: self.ring.clone(),
            members: self.members.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
            ring_actor: self.buckets.ring_actor.clone(),
            fatal: Arc::clone(&self.options.fatal),
        }
    }

    fn link_parts(&self) -> LinkParts {
        let coordinators = self.services.shards.coordinators.iter().cloned();
        let (ring, members, has_tls) = (self.ring.clone(), self.members.clone(), self.services.auth.is_on);
        LinkParts {
            is_revoked: Arc::new(move |peer| has_tls && ring.read().has_left(peer, members.current().list())),
            rebuild: Arc::clone(&self.services.rebuild),
            runtime: self.options.runtime.clone(),
            coordinators: coordinators.map(|actor| actor.recipient()).collect(),
            layout_sync: self.services.layout_sync.clone().recipient(),
            peer_connections: Arc::clone(&self.services.peer_connections),
            force_removed: self.force_removed().on_refusal(),
            fatal: Arc::clone(&self.options.fatal),
        }
    }
}
