//! The start of a node's actors, in order.

use std::sync::Arc;

use cartwheel::coordination::CoordinatorOptions;
use cartwheel::gossip::clock_offset::ClockOffsets;
use cartwheel::gossip::failure::stall_tolerance;
use cartwheel::node::ShardId;
use tokio::sync::oneshot;

use super::parts::{Mailboxes, NodeParts, ShardMailboxes};
use super::{StartError, millis};
use crate::anti_entropy::{AntiEntropyActor, GcActor, TransferActor, purge_tombstones, recover, release_slices, scrub};
use crate::background::{JobActor, NodeContext, SchedulerActor};
use crate::bridge::LinkKeeper;
use crate::cluster::{LayoutSyncActor, Phases};
use crate::consensus::{backfill_dedup_histories, catch_up};
use crate::coordination::transaction::ResolverActor;
use crate::coordination::{CoordinatorActor, CoordinatorParts, StartNumbers};
use crate::feed::inherit_log_ends;
use crate::feed::trim;
use crate::gossip::{ClockWatch, GossipActor, GossipParts, MonitorActor, MonitorParts};
use crate::hints::HintStoreActor;
use crate::maintenance::{cleanup, compact, expire, publish_sizes, purge_local_removals, sweep_deleted_buckets};
use crate::replica::{ReplicaActor, ReplicaParts};
use crate::ring::RingActor;
use crate::runtime::{Mailbox, SharedStats};
use crate::shard::ShardStats;

impl NodeParts {
    /// Starts all actors except `ClockWatch`.
    pub async fn start_actors(&self, mailboxes: Mailboxes) -> Result<(), StartError> {
        let (node, store) = (self.options.config.node.id, &self.options.runtime.store);
        let ring_actor = RingActor::new(
            node,
            Arc::clone(&self.options.runtime.clock),
            self.ring.clone(),
            Arc::clone(store),
            self.services.rebuild.completeness(),
            Arc::clone(&self.options.fatal),
        )?;
        let supervision = &self.supervision;
        supervision.start("ring", mailboxes.ring, ring_actor);
        let starts = Arc::new(StartNumbers::default());
        for (shard, mailboxes) in (0..).zip(mailboxes.shards) {
            let started = self.start_shard(ShardId(shard), mailboxes, &starts);
            started.await.map_err(|_| StartError::Shard { shard })?;
        }
        self.start_monitor(mailboxes.monitor);
        let mut links = self.link_keeper();
        links.follow(&self.members.current(), self.options.runtime.clock.now());
        supervision.start("gossip", mailboxes.gossip, self.gossip(links));
        let sync = LayoutSyncActor::new(self.buckets.clone(), self.phases());
        supervision.start("layout sync", mailboxes.layout_sync, sync);
        let resolver = ResolverActor::new(Arc::clone(&self.transaction_steps), self.peers.clone());
        supervision.start("resolver", mailboxes.resolver, resolver);

        let (node, gc) = (|| Arc::clone(&self.background), mailboxes.gc.address());
        let scrub_rate = self.background.config.scrub_bytes_per_second;
        let scheduler =
            SchedulerActor::new(Arc::clone(&self.services.shards), Arc::clone(&self.services.rebuild), scrub_rate);
        supervision.start("scheduler", mailboxes.scheduler, scheduler);
        supervision.start("transfer", Mailbox::new(), TransferActor::new(node()));
        supervision.start("hint store", mailboxes.hints, HintStoreActor::new(node()));
        supervision.start("anti-entropy", mailboxes.anti_entropy, AntiEntropyActor::new(node(), gc.clone()));
        supervision.start("gc", mailboxes.gc, GcActor::new(node()));
        self.start_job("recovery", recover);
        self.start_job("catch-up", catch_up);
        self.start_job("dedup backfill", backfill_dedup_histories);
        self.start_job("cleanup", cleanup);
        self.start_job("release", release_slices);
        self.start_job("deleted buckets", sweep_deleted_buckets);
        self.start_job("expiry", expire);
        self.start_job("local indexes", purge_local_removals);
        self.start_job("trim", trim);
        self.start_job("bucket sizes", publish_sizes);
        let tails = Arc::clone(&self.tails);
        self.start_job("tails", move |node| Arc::clone(&tails).run(node));
        self.start_job("log ends", inherit_log_ends);
        self.start_job("compaction", compact);
        let collector = gc.clone();
        self.start_job("tombstones", move |node| purge_tombstones(node, collector.clone()));
        self.start_job("scrub", move |node| scrub(node, gc.clone()));
        Ok(())
    }

    fn start_job<Run>(&self, name: &'static str, run: impl Fn(Arc<NodeContext>) -> Run + Unpin + 'static)
    where
        Run: Future<Output = ()> + 'static,
    {
        let node = Arc::clone(&self.background);
        let job = JobActor(move || run(Arc::clone(&node)));
        self.supervision.start(name, Mailbox::new(), job);
    }

    fn start_monitor(&self, mailbox: Mailbox<MonitorActor>) {
        let parts = MonitorParts {
            coordinators: self.services.shards.coordinators.iter().map(|actor| actor.clone().recipient()).collect(),
            handle: self.services.shards.monitor.clone(),
            peers: self.peers.clone(),
            ring: self.ring.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            tolerance: stall_tolerance(millis(self.options.config.coordination.silent_ms)),
        };
        let supervision = Arc::clone(&self.supervision);
        let start = move || {
            supervision.start("monitor", mailbox, MonitorActor::new(parts));
        };
        self.options.runtime.shards.run(ShardId(0), Box::new(start));
    }

    fn phases(&self) -> Phases {
        Phases {
            node: self.options.config.node.id,
            round: millis(self.options.config.gossip.round_ms),
            ring: self.ring.clone(),
            ring_actor: self.buckets.ring_actor.clone(),
            members: self.members.clone(),
            peers: self.peers.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            rebalance: self.background.published.rebalance.clone(),
            drained_epoch: self.background.published.drained_epoch.clone(),
        }
    }

    fn gossip(&self, links: LinkKeeper) -> GossipActor {
        GossipActor::new(GossipParts {
            store: Arc::downgrade(&self.options.runtime.store),
            ring_actor: self.buckets.ring_actor.clone(),
            peers: self.peers.clone(),
            ranking: self.services.shards.monitor.ranking.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            entropy: self.options.runtime.entropy.fork(),
            round: millis(self.options.config.gossip.round_ms),
            snapshot: self.members.snapshot.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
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
        let ShardMailboxes { replica, coordinator } = mailboxes;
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
            delays: Arc::clone(&self.services.shards.monitor.delays[shard.index()]),
            large_records: Arc::clone(&self.services.shards.large_records),
            cache_bytes: usize::try_from(cache_bytes).unwrap_or(usize::MAX),
            key_log_records_min: config.repair.key_log_records_min,
            table_rules: self.options.ports.tables.clone(),
            ring: self.ring.clone(),
            hint_quota: self.background.published.hint_quota.clone(),
            gc_watermark: self.background.published.gc_watermark.clone(),
            state: Arc::clone(&self.services.shards.replica_states[shard.index()]),
            rebuild: Arc::clone(&self.services.rebuild),
            stats: self.stats(shard),
            runtime: self.options.runtime.clone(),
            cluster_clock: self.services.cluster_clock.clone(),
            log: Arc::clone(&self.background.log),
            coordinator: mailboxes.coordinator.address(),
            store_failed: Arc::clone(&self.options.fatal),
        }
    }

    fn stats(&self, shard: ShardId) -> Arc<SharedStats<ShardStats>> {
        Arc::clone(&self.services.shards.stats[shard.index()])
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
            ports: self.options.ports.clone(),
            shard,
            starts: Arc::clone(starts),
            replica_state: Arc::clone(&self.services.shards.replica_states[shard.index()]),
            coordinators: self.services.shards.coordinators.clone(),
            meter: Arc::clone(&self.services.shards.meter),
            ring: self.ring.clone(),
            cluster_clock: self.services.cluster_clock.clone(),
            gossip: self.members.snapshot.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
            monitor: self.services.shards.monitor.clone(),
            peer_states: Arc::clone(&self.peer_states),
            stats: self.stats(shard),
            secret: config.cluster.secret.clone(),
            options: CoordinatorOptions {
                read_fanout: config.coordination.read_fanout,
                hedge_min: millis(config.coordination.hedge_min_ms),
                hedge_max: millis(config.coordination.hedge_max_ms),
                silent_after: millis(config.coordination.silent_ms),
                slow_after: millis(config.repair.slow_request_ms),
                attempt_age_max: millis(config.repair.max_write_age_ms) / 3,
            },
            sweep: millis(config.coordination.sweep_ms),
            clock: Arc::clone(&self.options.runtime.clock),
            replica: mailboxes.replica.address(),
            links: self.links.lane(shard).clone(),
            relayed: Arc::clone(&self.services.shards.relayed),
            resolver: self.services.shards.resolver.clone(),
        }
    }

    /// Measures the clocks once before the node accepts writes, and keeps measuring.
    pub async fn start_clock_watch(&self) {
        let max_offset = millis(self.options.config.lww.max_offset_ms);
        let mut watch = ClockWatch {
            peers: self.peers.clone(),
            clock: Arc::clone(&self.options.runtime.clock),
            snapshot: self.services.cluster_clock.offsets.clone(),
            ring: self.ring.clone(),
            offsets: ClockOffsets::unverified(max_offset),
            refuses: false,
        };
        watch.round().await;
        self.supervision.start("clock watch", Mailbox::new(), watch);
    }
}
