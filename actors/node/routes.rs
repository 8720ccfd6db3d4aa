//! The handlers of a node, by kind of message.

use std::sync::Arc;

use cartwheel::counters::{OutcomeCounters, ScrubCounters};
use cartwheel::gc::SliceClocks;
use cartwheel::hints::HintLedger;
use cartwheel::message::{Path, TABLE};
use cartwheel::transfer::Takeover;

use super::parts::Mailboxes;
use super::{NodeOptions, millis};
use crate::admin::{
    BucketAdmin, LayoutAdmin, ListAdmin, StatusAdmin, TransferAdmin, founding_routes, ring_routes,
};
use crate::background::{AntiEntropyActor, AntiEntropyParts, HintStoreActor};
use crate::bridge::{Links, MissingHandler, PeerIdentity, Peers, Router};
use crate::cluster::{BucketSource, ClockWatch, ClusterClock, GossipActor, Members, RingActor};
use crate::extension::Registered;
use crate::runtime::{Board, Snapshot, StoreRebuild};
use crate::shard::{PeerStates, ShardDispatcher};
use crate::supervision::Supervision;

/// The dependencies of the handlers.
pub struct Routes<'a> {
    pub options: &'a NodeOptions,
    pub mailboxes: &'a Mailboxes,
    pub extensions: &'a Registered,
    pub identity: PeerIdentity,
    pub supervision: Arc<Supervision>,
    pub shards: Arc<ShardDispatcher>,
    pub links: Links,
    pub peer_states: Arc<PeerStates>,
    pub peers: Peers,
    pub members: Members,
    pub cluster_clock: ClusterClock,
    pub hints: Arc<Board<HintLedger>>,
    pub forgettable: Snapshot<SliceClocks>,
    pub scrubbed: Arc<Board<Option<ScrubCounters>>>,
    pub rebuild: Arc<StoreRebuild>,
    pub takeover: Arc<Board<Takeover>>,
}

impl Routes<'_> {
    /// A router with a handler for every message of the table that does not take the hot path.
    pub fn router(&self) -> Result<Router, MissingHandler> {
        let mut router = Router::default();
        let layouts = self.layouts();
        self.buckets(layouts.clone()).routes(&mut router);
        let lists = Arc::default();
        self.lists(&lists).routes(&mut router);
        self.status(lists).routes(&mut router);
        let buckets = &self.shards.unknown.buckets;
        ring_routes(&mut router, buckets, &self.members, &self.options.config);
        founding_routes(&mut router, &self.options.config);
        layouts.routes(&mut router);
        let node = self.identity.node;
        RingActor::routes(node, &self.mailboxes.ring.address(), &mut router);
        HintStoreActor::routes(node, &self.mailboxes.hints.address(), &mut router);
        self.anti_entropy().routes(&mut router);
        self.transfers().routes(&mut router);
        let comparing = self.mailboxes.anti_entropy.address();
        AntiEntropyActor::routes(node, &comparing, &mut router);
        self.anti_entropy().tombstone_routes(comparing, &mut router);
        GossipActor::routes(node, &self.mailboxes.gossip.address(), &mut router);
        ClockWatch::routes(&mut router, Arc::clone(&self.shards.clock));
        let cold = TABLE.iter().filter(|entry| entry.path == Path::Cold);
        router.check(cold.map(|entry| entry.kind))?;
        self.extensions
            .routes(&self.options.runtime.shards, &mut router);
        Ok(router)
    }

    /// The dependencies of anti-entropy.
    pub fn anti_entropy(&self) -> AntiEntropyParts {
        AntiEntropyParts {
            node: self.identity.node,
            round: millis(self.options.config.repair.compare_round_ms),
            write_life: millis(self.options.config.repair.write_life_ms),
            scrub_bytes_per_second: self.options.config.repair.scrub_bytes_per_second,
            move_rest_factor: self.options.config.repair.move_rest_factor,
            forgettable: self.forgettable.clone(),
            scrubbed: Arc::clone(&self.scrubbed),
            unreadable: Arc::default(),
            store: Arc::downgrade(&self.options.runtime.store),
            awaited: Arc::default(),
            rebuild: Arc::clone(&self.rebuild),
            takeover: Arc::clone(&self.takeover),
            ring_actor: self.mailboxes.ring.address(),
            peers: self.peers.clone(),
            members: self.members.clone(),
            delivering: Arc::default(),
            shards: Arc::clone(&self.shards),
            ranges: self.mailboxes.ranges.address(),
        }
    }

    fn buckets(&self, layouts: LayoutAdmin) -> BucketAdmin {
        BucketAdmin {
            layouts,
            source: BucketSource {
                peers: self.peers.clone(),
                ring: self.shards.ring.clone(),
                ring_actor: self.mailboxes.ring.address(),
            },
        }
    }

    fn layouts(&self) -> LayoutAdmin {
        LayoutAdmin {
            deciding: Arc::default(),
            store: Arc::downgrade(&self.options.runtime.store),
            cluster_clock: self.cluster_clock.clone(),
            node: self.identity.node,
            ring: self.shards.ring.clone(),
            ring_actor: self.mailboxes.ring.address(),
            members: self.members.clone(),
            peers: self.peers.clone(),
            shards: Arc::clone(&self.shards),
            ranges: self.mailboxes.ranges.address(),
            entropy: Arc::clone(&self.options.runtime.entropy),
            clock: Arc::clone(&self.shards.clock),
        }
    }

    fn transfers(&self) -> TransferAdmin {
        TransferAdmin {
            node: self.identity.node,
            ring: self.shards.ring.clone(),
            members: self.members.clone(),
            takeover: Arc::clone(&self.takeover),
            clock: Arc::clone(&self.shards.clock),
        }
    }

    fn lists(&self, outcomes: &Arc<Board<OutcomeCounters>>) -> ListAdmin {
        ListAdmin {
            node: self.identity.node,
            ring: self.shards.ring.clone(),
            buckets: self.shards.unknown.buckets.clone(),
            clock: Arc::clone(&self.shards.clock),
            peers: self.peers.clone(),
            rebuild: Arc::clone(&self.rebuild),
            ranges: self.mailboxes.ranges.address(),
            bucket_sync: self.mailboxes.bucket_sync.address().recipient(),
            outcomes: Arc::clone(outcomes),
        }
    }

    fn status(&self, lists: Arc<Board<OutcomeCounters>>) -> StatusAdmin {
        StatusAdmin {
            identity: self.identity.clone(),
            host: Arc::clone(&self.options.host),
            started: self.shards.clock.now(),
            store: Arc::downgrade(&self.options.runtime.store),
            cluster_clock: self.cluster_clock.clone(),
            clock_limit_ms: self.options.config.lww.max_offset_ms.into(),
            supervision: Arc::clone(&self.supervision),
            shards: Arc::clone(&self.shards),
            links: self.links.clone(),
            peer_states: Arc::clone(&self.peer_states),
            members: self.members.clone(),
            hints: Arc::clone(&self.hints),
            lists,
            rebuild: Arc::clone(&self.rebuild),
            scrubbed: Arc::clone(&self.scrubbed),
            extensions: self.extensions.inspections(&self.options.runtime.shards),
        }
    }
}
