//! The start of a node's actors, in order.

use std::sync::Arc;

use actix::Addr;
use cartwheel::clock_offset::ClockOffsets;
use cartwheel::coordination::CoordinatorOptions;
use cartwheel::node::ShardId;
use tokio::sync::oneshot;

use super::parts::{Mailboxes, NodeParts, ShardMailboxes, hint_bounds};
use super::{StartError, millis};
use crate::background::{AntiEntropyActor, HintStoreActor, HintStoreParts, ScrubActor};
use crate::bridge::LinkKeeper;
use crate::cluster::{
    BucketSync, ChangeWatch, ChangeWatchParts, ClockWatch, GossipActor, GossipParts, RingActor,
};
use crate::runtime::{Board, Mailbox, RangeReader};
use crate::shard::{
    CoordinatorActor, CoordinatorParts, ReplicaActor, ReplicaParts, ShardFigures, StartNumbers,
};

impl NodeParts {
    /// Starts all actors but the clock watch.
    pub async fn start_actors(&self, mailboxes: Mailboxes) -> Result<(), StartError> {
        let Mailboxes {
            ring,
            ranges,
            hints,
            anti_entropy,
            bucket_sync,
            gossip,
            shards,
        } = mailboxes;
        let (node, store) = (self.options.config.node.id, &self.options.runtime.store);
        let ring_actor = RingActor::new(
            node,
            self.ring.clone(),
            Arc::clone(store),
            self.services.rebuild.completeness(),
            Arc::clone(&self.options.fatal),
        )?;
        let ring_address = ring.address();
        self.supervision.start("ring", ring, ring_actor);
        let handed_on = Arc::default();
        let hint_store = HintStoreActor::new(HintStoreParts {
            node,
            round: millis(self.options.config.repair.hint_round_ms),
            bounds: hint_bounds(&self.options.config),
            move_rest_factor: self.options.config.repair.move_rest_factor,
            room: self.hint_room.clone(),
            ledger: Arc::clone(&self.hint_ledger),
            handed_on: Arc::clone(&handed_on),
            peers: self.peers.clone(),
            delivering: Arc::clone(&self.anti_entropy.delivering),
            shards: Arc::clone(&self.services.shards),
            ranges: ranges.address(),
        });
        let range_reader = RangeReader::new(node, Arc::clone(store));
        self.supervision.start("range reader", ranges, range_reader);
        self.supervision.start("hint store", hints, hint_store);
        let sync = BucketSync::new(self.buckets.clone());
        self.supervision.start("bucket sync", bucket_sync, sync);
        let starts = Arc::new(StartNumbers::default());
        for (shard, mailboxes) in (0..).zip(shards) {
            let started = self.start_shard(ShardId(shard), mailboxes, &starts);
            started.await.map_err(|_| StartError::Shard { shard })?;
        }
        let links = self.link_keeper();
        links.follow(self.members.current().list());
        self.supervision.start("gossip", gossip, self.gossip(links));
        let comparisons = AntiEntropyActor::new(self.anti_entropy.clone());
        self.supervision
            .start("anti-entropy", anti_entropy, comparisons);
        let changes = ChangeWatch(self.change_watch(ring_address, handed_on));
        self.supervision
            .start("change watch", Mailbox::new(), changes);
        let scrub = ScrubActor::new(
            self.anti_entropy.clone(),
            self.options.runtime.entropy.fork(),
        );
        self.supervision.start("scrub", Mailbox::new(), scrub);
        Ok(())
    }

    fn change_watch(
        &self,
        ring_actor: Addr<RingActor>,
        handed_on: Arc<Board<u64>>,
    ) -> ChangeWatchParts {
        ChangeWatchParts {
            node: self.options.config.node.id,
            round: millis(self.options.config.gossip.round_ms),
            ring: self.ring.clone(),
            ring_actor,
            members: self.members.clone(),
            peers: self.peers.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            takeover: Arc::clone(&self.anti_entropy.takeover),
            handed_on,
        }
    }

    fn gossip(&self, links: LinkKeeper) -> GossipActor {
        GossipActor::new(GossipParts {
            store: Arc::downgrade(&self.options.runtime.store),
            ring_actor: self.buckets.ring_actor.clone(),
            peers: self.peers.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            entropy: self.options.runtime.entropy.fork(),
            round: millis(self.options.config.gossip.round_ms),
            snapshot: self.members.snapshot.clone(),
            links,
            seeds: self.seeds(),
        })
    }

    /// Starts replica and coordinator on their shard. The returned channel closes with an error if the
    /// shard has stopped.
    fn start_shard(
        &self,
        shard: ShardId,
        mailboxes: ShardMailboxes,
        starts: &Arc<StartNumbers>,
    ) -> oneshot::Receiver<()> {
        let replica_parts = self.replica_parts(shard, &mailboxes);
        let coordinator_parts = self.coordinator_parts(shard, &mailboxes, starts);
        let ShardMailboxes {
            replica,
            coordinator,
        } = mailboxes;
        let supervision = Arc::clone(&self.supervision);
        let (sender, started) = oneshot::channel();
        let start = move || {
            supervision.start("replica", replica, ReplicaActor::new(replica_parts));
            let actor = CoordinatorActor::new(coordinator_parts);
            supervision.start("coordinator", coordinator, actor);
            // The node may have aborted its start.
            let _ = sender.send(());
        };
        self.options.runtime.shards.run(shard, Box::new(start));
        started
    }

    fn replica_parts(&self, shard: ShardId, mailboxes: &ShardMailboxes) -> ReplicaParts {
        let config = &self.options.config;
        let cache_bytes = self.options.record_cache_bytes / u64::from(self.options.shards.max(1));
        ReplicaParts {
            node: config.node.id,
            shard,
            shards: self.options.shards,
            secret: config.cluster.secret.clone(),
            cache_bytes: usize::try_from(cache_bytes).unwrap_or(usize::MAX),
            ring: self.ring.clone(),
            hint_room: self.hint_room.clone(),
            forgettable: self.anti_entropy.forgettable.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
            figures: self.figures(shard),
            runtime: self.options.runtime.clone(),
            coordinator: mailboxes.coordinator.address(),
            observers: self.observers.clone(),
            store_failed: Arc::clone(&self.options.fatal),
        }
    }

    fn figures(&self, shard: ShardId) -> Arc<Board<ShardFigures>> {
        Arc::clone(&self.services.shards.figures[shard.index()])
    }

    fn coordinator_parts(
        &self,
        shard: ShardId,
        mailboxes: &ShardMailboxes,
        starts: &Arc<StartNumbers>,
    ) -> CoordinatorParts {
        let config = &self.options.config;
        CoordinatorParts {
            node: config.node.id,
            shard,
            starts: Arc::clone(starts),
            ring: self.ring.clone(),
            cluster_clock: self.services.cluster_clock.clone(),
            gossip: self.members.snapshot.clone(),
            peer_states: Arc::clone(&self.peer_states),
            figures: self.figures(shard),
            secret: config.cluster.secret.clone(),
            options: CoordinatorOptions {
                read_fanout: config.coordination.read_fanout,
                hedge_min: millis(config.coordination.hedge_min_ms),
                hedge_max: millis(config.coordination.hedge_max_ms),
                silent_after: millis(config.coordination.silent_ms),
                slow_after: millis(config.repair.slow_request_ms),
                attempt_age_max: millis(config.repair.write_life_ms) / 3,
            },
            sweep: millis(config.coordination.sweep_ms),
            clock: Arc::clone(&self.options.runtime.clock),
            replica: mailboxes.replica.address(),
            links: self.links.lane(shard).clone(),
        }
    }

    /// Measures the clocks once before the node takes writes, and keeps measuring.
    pub async fn start_clock_watch(&self) {
        let max_offset = millis(self.options.config.lww.max_offset_ms);
        let mut watch = ClockWatch {
            peers: self.peers.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            snapshot: self.clocks.clone(),
            ring: self.ring.clone(),
            offsets: ClockOffsets::unverified(max_offset),
            refuses: false,
        };
        watch.round().await;
        self.supervision.start("clock watch", Mailbox::new(), watch);
    }
}
