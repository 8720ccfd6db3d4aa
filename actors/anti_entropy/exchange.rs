//! One exchange with a peer, for repair, rebuild and rebalance.
//!
//! ```text
//!   owner ── TreeRoots ───► peer      which slices differ
//!         ── TreeChildren ►           … which quarter of them, down to the leaves
//!         ── KeyLogRead ──►           which keys of large leaves have changed
//!         ── KeysPull ────►           their records
//!         ── RecordsPull ─►           the records that this node lacks in all other leaves
//!   replica ◄── merges ──
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel::anti_entropy::gc::SliceClocks;
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::anti_entropy::messages::{TreeChildren, TreeRoots, TreeRootsRead};
use cartwheel::anti_entropy::repair::{Ended, Exchange, ExchangeStats, Exchanged, Found};
use cartwheel::background::RemoteLoad;
use cartwheel::cluster::Rebalance;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::shard_of;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::ring::layout::View;
use cartwheel::store::{DiskPressure, DiskUsage, SliceId};
use cartwheel::time::WallTime;
use cartwheel::version::Origin;

use super::key_pulls::KeyPulls;
use super::record_pulls::Pulled;
use super::record_pulls::RecordPulls;
use super::recovery::Fences;
use super::streams::SliceStreams;
use crate::background::NodeContext;
use crate::background::exchange_error::{ExchangeError, REPLY_TIMEOUT};
use crate::replica::JoinClocks;
use crate::runtime::post;

#[derive(Clone, Copy)]
pub(crate) struct Exchanges<'a>(pub(crate) &'a NodeContext);

impl Exchanges<'_> {
    /// Pulls every record that a peer has and this node lacks, and afterwards merges the peer's slice clocks into the
    /// local clocks. A node without peers passes its own id.
    pub(super) async fn run_exchange(
        self,
        kind: JobKind,
        peer: NodeId,
        complete_as_of: Option<WallTime>,
    ) -> Result<(ExchangeStats, Exchanged), ExchangeError> {
        if peer == self.0.node {
            return Ok((ExchangeStats::default(), self.alone().await?));
        }
        let began = self.0.now();
        let outcome = self.exchange(kind, peer, complete_as_of).await;
        if let Ok((_, exchanged)) = &outcome {
            Fences(self.0).exchanged(peer, began, exchanged).await;
        }
        match &outcome {
            Ok((ExchangeStats { nodes: 0, .. }, _)) => {}
            Ok((found, _)) => tracing::debug!(%peer, %kind, ?found, "an exchange has ended"),
            Err(error) if error.is_outage() => {}
            Err(error) => tracing::warn!(%peer, %kind, %error, "an exchange has failed"),
        }
        outcome
    }

    async fn exchange(
        self,
        kind: JobKind,
        peer: NodeId,
        complete_as_of: Option<WallTime>,
    ) -> Result<(ExchangeStats, Exchanged), ExchangeError> {
        let began_in = self.conditions();
        let mut exchange = SliceStreams(self.0).begin_after_streams(kind, peer, complete_as_of).await?;
        if kind == JobKind::Repair && self.0.is_remote(peer) && self.pull_from_own_zone(&exchange.differing()).await {
            exchange = self.begin(peer, complete_as_of).await?;
        }
        if failpoints::is_planted(PlantedBug::MergeClockBeforeRecords) {
            self.join_clocks(&exchange.clone().finish().complete, &exchange.own_origins);
        }
        let mut found = ExchangeStats {
            as_of: exchange.as_of,
            deferred: self.choose_slices(kind, peer, &mut exchange),
            ..ExchangeStats::default()
        };
        self.pull_differences(kind, peer, began_in, &mut exchange, &mut found).await?;
        found.unread = exchange.descent.unread();
        let exchanged = exchange.finish();
        self.join_clocks(&exchanged.complete, &exchanged.own_origins);
        Ok((found, exchanged))
    }

    /// Pulls what the healthy owners in this node's zone have of these slices, so that less has to come from a remote
    /// zone. Returns whether there is such an owner.
    pub(crate) async fn pull_from_own_zone(self, slices: &BTreeSet<SliceId>) -> bool {
        let (ring, node) = (self.0.ring(), self.0.node);
        let mut near = BTreeMap::<NodeId, BTreeSet<SliceId>>::new();
        // A rebalance throttles the transfer of a slice that moves.
        for slice in slices.iter().filter(|slice| ring.placement(**slice).joint().is_empty()) {
            for owner in ring.other_owners(*slice, node) {
                if !ring.layout().are_in_different_zones(node, owner) && self.0.is_healthy(owner) {
                    near.entry(owner).or_default().insert(*slice);
                }
            }
        }
        for (owner, slices) in &near {
            if let Err(error) = self.exchange_slices(*owner, slices).await {
                tracing::debug!(peer = %owner, %error, "could not pull from an owner of the own zone");
            }
        }
        !near.is_empty()
    }

    /// Pulls the records of `slices` that a peer has and this node lacks, as steps of the job `repair`.
    pub(crate) async fn exchange_slices(
        self,
        peer: NodeId,
        slices: &BTreeSet<SliceId>,
    ) -> Result<Exchanged, ExchangeError> {
        let began_in = self.conditions();
        let mut exchange = self.begin(peer, None).await?;
        exchange.restrict_to(slices);
        self.pull_differences(JobKind::Repair, peer, began_in, &mut exchange, &mut ExchangeStats::default()).await?;
        let exchanged = exchange.finish();
        self.join_clocks(&exchanged.complete, &exchanged.own_origins);
        Ok(exchanged)
    }

    /// Pulls the records that this node lacks outside large partition keys. The slice clocks stay as they are.
    pub(super) async fn exchange_small_leaves(self, peer: NodeId) -> Result<(), ExchangeError> {
        let began_in = self.conditions();
        let mut exchange = self.begin(peer, None).await?;
        exchange.skips_large_leaves = true;
        self.choose_slices(JobKind::Repair, peer, &mut exchange);
        self.pull_differences(JobKind::Repair, peer, began_in, &mut exchange, &mut ExchangeStats::default()).await
    }

    /// Descends the Merkle trees, and pulls the records that differ.
    async fn pull_differences(
        self,
        kind: JobKind,
        peer: NodeId,
        began_in: (View, bool),
        exchange: &mut Exchange,
        found: &mut ExchangeStats,
    ) -> Result<(), ExchangeError> {
        let mut load = RemoteLoad::default();
        while !exchange.descent.is_done() {
            let permit = self.0.scheduler.admit(kind).await?;
            self.check_conditions(began_in)?;
            match exchange.descent.next(permit.grant.size.into()) {
                Found::Inner(nodes) => self.descend(peer, nodes, exchange).await?,
                Found::Logged(slice, leaves) => {
                    // The comparison takes steps of its own.
                    drop(permit);
                    KeyPulls(self.0).pull_logged((kind, peer), (slice, leaves), exchange, found).await?;
                }
                Found::Records(nodes) => {
                    self.check_disk(nodes.iter().map(|node| node.slice))?;
                    found.nodes += nodes.len() as u64;
                    let outcome = RecordPulls(self.0).pull_records((kind, peer), &nodes, exchange).await;
                    let goes_on = exchange.descent.ended(&nodes, end_of(&outcome));
                    match outcome {
                        Ok(pulled) => {
                            found.add(pulled.merged);
                            found.compared += pulled.compared;
                            permit.finish(pulled.report(&mut load, self.0.delay_factor(kind)));
                        }
                        Err(error) if error.is_final() || !goes_on => return Err(error),
                        Err(error) => tracing::debug!(%peer, %error, "could not compare records"),
                    }
                }
                Found::Nothing => break,
            }
        }
        self.check_conditions(began_in)
    }

    /// Skips the slices that belong to another job, and reports the progress of a transfer. Returns the number of
    /// slices that a repair skips.
    fn choose_slices(self, kind: JobKind, peer: NodeId, exchange: &mut Exchange) -> u64 {
        let (ring, node) = (self.0.ring(), self.0.node);
        let Some(slices) = self.slices_to_transfer(kind) else {
            return exchange.defer_transfers(|slice| ring.gains(slice, node), |slice| ring.gains(slice, peer));
        };
        exchange.restrict_to(&slices);
        if let Some(progress) = exchange.progress(&slices) {
            self.0.scheduler.set_progress(kind, progress);
        }
        0
    }

    /// The slices that a job transfers to this node; `None` for a repair.
    pub(super) fn slices_to_transfer(self, kind: JobKind) -> Option<BTreeSet<SliceId>> {
        match kind {
            // The slices that this node shares with itself are all the slices that it owns.
            JobKind::Rebuild => Some(self.0.ring().slices_of(self.0.node, self.0.node).into_iter().collect()),
            JobKind::Rebalance => Some(Rebalance::slices(&self.0.ring(), self.0.node)),
            _ => None,
        }
    }

    /// The view of the layout, and whether the store is rebuilding.
    pub(super) fn conditions(self) -> (View, bool) {
        (self.0.shards.ring.read().layout().view(), self.0.rebuild.is_rebuilding())
    }

    /// Fails if the layout has changed or a rebuild has begun since the start of an exchange, which can last for hours.
    /// After a layout change cleanup may drain the pulled records, and the merged clocks would then cover records that
    /// this node lacks. A rebuild must not wait for the exchange either.
    pub(super) fn check_conditions(self, (view, was_rebuilding): (View, bool)) -> Result<(), ExchangeError> {
        let (now, is_rebuilding) = self.conditions();
        if now != view || is_rebuilding && !was_rebuilding {
            return Err(ExchangeError::Outdated);
        }
        Ok(())
    }

    /// Tells a peer the age of this store, as the start of an exchange does.
    pub(super) async fn announce_age(self, peer: NodeId) {
        // Exchanges report a peer that fails.
        let _ = self.begin(peer, None).await;
    }

    /// Stops a transfer to this node at the low disk watermark.
    pub(super) fn check_disk(self, mut slices: impl Iterator<Item = SliceId>) -> Result<(), ExchangeError> {
        let disk = self.0.store.upgrade().and_then(|store| store.disk_usage());
        let ring = self.0.shards.ring.read();
        let mut is_transfer = || slices.any(|slice| ring.gains(slice, self.0.node));
        let low = DiskUsage::reaches(disk, DiskPressure::Low).filter(|_| is_transfer());
        low.map_or(Ok(()), |disk| Err(ExchangeError::DiskLow(disk)))
    }

    /// Reads the Merkle roots of the slices that both nodes own: first the peer's roots, then this node's roots.
    pub(super) async fn begin(self, peer: NodeId, complete_as_of: Option<WallTime>) -> Result<Exchange, ExchangeError> {
        let age = self.0.rebuild.next_age();
        // Save the store state first: after a restart, the peer that knows of the lost writes may be down.
        if age.is_some() || self.0.rebuild.has_lost() {
            self.0.save_store_state().await?;
        }
        let roots = TreeRoots { owner: self.0.node, age, complete_as_of, growth: self.0.rebuild.last_growth() };
        let call = self.0.peers.call_within(peer, roots, REPLY_TIMEOUT);
        let there: TreeRootsRead = call.await?;
        self.0.rebuild.heard(peer, there.state, there.generation);
        let slices = self.0.ring().slices_of(self.0.node, self.0.node);
        let read = self.0.shards.read_slices(&slices).await?;
        let origins = read.iter().map(|read| read.origin).collect();
        let here = read.into_iter().flat_map(|read| read.slices);
        let mut exchange = Exchange::new(there, here.collect(), origins);
        exchange.includes_queued = age.is_none();
        exchange.use_key_logs(self.0.config.key_log_records_min);
        Ok(exchange)
    }

    /// The result of an exchange on a node without peers: the clocks of all its slices.
    async fn alone(self) -> Result<Exchanged, RequestError> {
        let ring = self.0.ring();
        let slices = ring.slices_of(self.0.node, self.0.node);
        let read = self.0.shards.read_slices(&slices).await?;
        let own_origins = read.iter().map(|read| read.origin).collect();
        let slices = read.into_iter().flat_map(|read| read.slices);
        Ok(Exchanged {
            own_origins,
            own: slices.map(|(slice, _, clock)| (slice, Arc::new(clock))).collect(),
            knows_all: true,
            view: ring.layout().view(),
            ..Exchanged::default()
        })
    }

    /// Merges a peer's slice clocks into the local clocks. Each replica first applies the records merged earlier.
    pub(super) fn join_clocks(self, clocks: &SliceClocks, origins: &[Origin]) {
        let shards = self.0.shards.shards();
        for (shard, (replica, origin)) in (0..).map(ShardId).zip(self.0.shards.replicas.iter().zip(origins)) {
            let own = |(slice, _): &(&SliceId, _)| shard_of(slice.partition, shards) == shard;
            let own = clocks.iter().filter(own);
            let joined =
                JoinClocks { origin: *origin, clocks: own.map(|(slice, clock)| (*slice, Arc::clone(clock))).collect() };
            post(replica, joined);
        }
    }

    async fn descend(self, peer: NodeId, nodes: Vec<TreeNode>, exchange: &mut Exchange) -> Result<(), ExchangeError> {
        let children = nodes.iter().copied().flat_map(TreeNode::children);
        let here = self.0.shards.read_sums(&children.collect::<Vec<_>>()).await?;
        let request = TreeChildren { nodes: nodes.clone() };
        let call = self.0.peers.call_within(peer, request, REPLY_TIMEOUT);
        if exchange.compare(&nodes, &here, &call.await?)? { Ok(()) } else { Err(ExchangeError::OtherSums) }
    }
}

fn end_of(outcome: &Result<Pulled, ExchangeError>) -> Ended {
    match outcome {
        Ok(pulled) if pulled.is_complete() => Ended::Complete,
        Ok(pulled) if pulled.has_stored_all() => Ended::Readable,
        Ok(_) => Ended::Partly,
        Err(error) => error.as_end(),
    }
}
