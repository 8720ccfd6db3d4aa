//! The job `hints`: hinted handoff (the Dynamo paper, 4.6; REPLICATION.md, "Hints").
//!
//! ```text
//!   owner ── HintPull ──► node with hints ── HandOff ──► coordinator ── ReplicaPut ──► owner
//!         ◄── delivered ──                ◄─ removed ───             ◄── synced ──────
//! ```
//!
//! A hint names an owner and a record that the owner has missed. In each round a node tells the owners for which
//! it has hints, the owners pull them, and the node sends the hinted records as ordinary replica writes. The actor
//! also scans the stored hints, for `cartwheel hints` and for the replicas' quota. If the actor restarts, the next round
//! retries the interrupted pulls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, ResponseActFuture, Supervised, WrapFuture};
use bytes::Bytes;
use cartwheel::background::{ClientLoad, JobProgress, RemoteLoad};
use cartwheel::hints::{HintCounts, HintQuota, HintScan, HintStats};
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{HintPull, HintsPulled, HintsWaiting};
use cartwheel::store::{DirtySlice, hint_recorded};
use cartwheel::time::Moment;

use super::deliveries::Deliveries;
use crate::anti_entropy::exchange::Exchanges;
use crate::anti_entropy::trees::{dirty_slices_of, post_removals};
use crate::background::context::NodeContext;
use crate::bridge::{Call, CallError};
use crate::runtime::StoreReader;

/// The minimum interval between hint scans. It is short because operators poll the stats.
const SCAN_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Limits hint scans to 5% of a reader's time. Scans bypass the scheduler, so the quota holds while the job is paused.
const SCAN_INTERVAL_FACTOR: u32 = 19;

/// The timeout of a hint pull: longer than a page of hints takes even if every delivery times out.
const PULL_TIMEOUT: Duration = Duration::from_secs(45);

/// The longest time for which the hints from a remote zone wait for the exchanges in the own zone.
const OWN_ZONE_TIMEOUT: Duration = Duration::from_secs(60);

/// After a partition, a remote holder may reach this node before its own zone counts as healthy again.
const OWN_ZONE_RECOVERY: Duration = Duration::from_secs(10);

/// The time between two replays of the hints for former members.
const REPLAY_INTERVAL: Duration = Duration::from_secs(5);

pub struct HintStoreActor {
    node: Arc<NodeContext>,
    stats: HintStats,
    /// The peak backlog since the backlog was last empty.
    backlog_max: u64,
    /// The client load of the owners that pull from this node.
    loads: BTreeMap<NodeId, RemoteLoad>,
    /// The cursor of the next pull from each peer, so that undeliverable records do not block the rest.
    cursors: BTreeMap<NodeId, Bytes>,
    pulling: BTreeSet<NodeId>,
    /// The holders whose hints wait for the exchanges in the own zone.
    remote_holders: Vec<NodeId>,
    /// When the last of these exchanges ended.
    pulled_from_own_zone: Option<Moment>,
}

impl HintStoreActor {
    pub fn new(node: Arc<NodeContext>) -> Self {
        node.published.delivering.replace(BTreeSet::new());
        Self {
            stats: HintStats::clone(&node.published.hint_stats.read()),
            backlog_max: 0,
            loads: BTreeMap::new(),
            cursors: BTreeMap::new(),
            pulling: BTreeSet::new(),
            remote_holders: Vec::new(),
            pulled_from_own_zone: None,
            node,
        }
    }

    fn tell_owners_later(&mut self, context: &mut Context<Self>) {
        let round = Duration::from_millis(self.node.config.hint_round_ms.into());
        context.run_later(round, |actor, context| {
            actor.tell_owners(context);
            actor.tell_owners_later(context);
        });
    }

    fn tell_owners(&self, context: &mut Context<Self>) {
        for owner in self.stats.owners().into_iter().filter(|owner| *owner != self.node.node) {
            let (peers, holder) = (self.node.peers.clone(), self.node.node);
            // The next round tells the owner again.
            context.spawn(async move { _ = peers.call(owner, HintsWaiting { holder }).await }.into_actor(self));
        }
    }

    /// Pulls hints from a holder. If the holder is remote, this node first gets what its own zone has, unless it has just
    /// done so. The holder then skips the records that this node's slice clocks cover.
    fn begin_pulls(&mut self, holder: NodeId, context: &mut Context<Self>) {
        let is_recent =
            self.pulled_from_own_zone.is_some_and(|at| self.node.now().since(at) < self.node.repair_interval());
        if !self.node.is_remote(holder) || is_recent || self.node.rebuild.is_rebuilding() {
            return self.pull(holder, context);
        }
        self.remote_holders.push(holder);
        if self.remote_holders.len() > 1 {
            return;
        }
        let node = Arc::clone(&self.node);
        let from_own_zone = async move {
            // A throttled repair must not hold up the hints for long.
            let _ = tokio::time::timeout(OWN_ZONE_TIMEOUT, catch_up_from_own_zone(&node)).await;
        };
        context.spawn(from_own_zone.into_actor(self).map(|(), actor, context| {
            actor.pulled_from_own_zone = Some(actor.node.now());
            for holder in std::mem::take(&mut actor.remote_holders) {
                actor.pull(holder, context);
            }
        }));
    }

    /// Pulls hints from a peer until the peer has no more hints for this node, or delivers no hint of a page.
    fn pull(&mut self, peer: NodeId, context: &mut Context<Self>) {
        let ClientLoad { answered, slow } = self.node.shards.client_load();
        let pull = HintPull {
            owner: self.node.node,
            after: self.cursors.get(&peer).cloned().unwrap_or_default(),
            requests: (answered, slow),
        };
        let peers = self.node.peers.clone();
        let pulled = async move { peers.call_within(peer, pull, PULL_TIMEOUT).await };
        context.spawn(pulled.into_actor(self).map(move |pulled, actor, context| {
            let has_more = actor.pulled(peer, pulled);
            actor.publish_delivering(peer, has_more);
            if has_more {
                actor.pull(peer, context);
            } else {
                actor.pulling.remove(&peer);
            }
        }));
    }

    /// Handles the reply to a hint pull. Returns whether the peer has more hints to deliver.
    fn pulled(&mut self, peer: NodeId, pulled: Result<HintsPulled, CallError>) -> bool {
        match pulled {
            Ok(HintsPulled { delivered, through, .. }) => {
                let has_more = delivered > 0 && !through.is_empty();
                self.cursors.insert(peer, through);
                return has_more;
            }
            Err(CallError::Unreachable { .. }) => {}
            Err(error) => tracing::warn!(%peer, %error, "could not pull hints from a peer"),
        }
        false
    }

    fn publish_delivering(&self, peer: NodeId, delivers: bool) {
        let published = &self.node.published.delivering;
        if published.read().contains(&peer) != delivers {
            published.replace(&*published.current() ^ &BTreeSet::from([peer]));
        }
    }

    fn scan(&mut self, context: &mut Context<Self>) {
        let (began, reader) = (self.node.now(), self.node.reader.clone());
        context.spawn(count(reader).into_actor(self).map(move |counts, actor, context| {
            match counts {
                Ok(counts) => actor.counted(counts),
                Err(error) => tracing::warn!(%error, "could not count the hints"),
            }
            let interval = actor.node.now().since(began) * SCAN_INTERVAL_FACTOR;
            context.run_later(interval.max(SCAN_INTERVAL_MIN), Self::scan);
        }));
    }

    fn counted(&mut self, counts: HintCounts) {
        let node = &self.node;
        let quota = HintQuota::new(node.config.hint_bounds(), &counts, node.shards.shards());
        node.published.hint_quota.replace(quota);
        self.stats.counted(counts, node.now());
        node.published.hint_stats.replace(self.stats.clone());
        let backlog = self.stats.backlog();
        if backlog > 0 || self.backlog_max > 0 {
            let total = if backlog == 0 { 0 } else { self.backlog_max.max(backlog) };
            self.backlog_max = total;
            node.scheduler.set_progress(JobKind::Hints, JobProgress { done: total - backlog, total });
            let owner = self.stats.owners().first().map(|owner| format!("{owner} to pull its hints"));
            node.scheduler.set_wait(JobKind::Hints, owner);
        }
    }
}

async fn count(reader: StoreReader) -> Result<HintCounts, RequestError> {
    let mut scan = HintScan::default();
    loop {
        if let Some(counts) = scan.count(&reader.read(scan.range()).await?) {
            return Ok(counts);
        }
    }
}

#[derive(Clone, Copy)]
struct FormerMembers<'a>(&'a NodeContext);

impl FormerMembers<'_> {
    /// Replays the hints for former members to the current owners, since former members no longer pull hints. If all
    /// owners of a key were lost, only fallbacks have the key's later writes.
    async fn replay_for_former_members(self) -> Result<(), RequestError> {
        let (ring, stats) = (self.0.ring(), self.0.published.hint_stats.current());
        let is_former = |owner: &NodeId| ring.layout().member(*owner).is_none();
        for owner in stats.owners().into_iter().filter(is_former) {
            let (mut after, mut delivered) = (Bytes::new(), 0);
            while !self.0.is_paused(JobKind::Hints) {
                let page = Deliveries(self.0).deliver(owner, after, ClientLoad::default()).await?;
                (after, delivered) = (page.through, delivered + page.delivered);
                if after.is_empty() {
                    tracing::info!(%owner, delivered, "replayed the hints of a former member to the current owners");
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Clears the dirty slices that no exchange will clear: this node no longer shares the slice with the owner, or its clock
/// has gone back behind the time of the mark. Dirty slices only inform operators, so no repair depends on them.
async fn clear_stranded_dirty_slices(node: &NodeContext) -> Result<(), RequestError> {
    for owner in node.published.hint_stats.current().dirty_owners() {
        let marks = node.reader.read(dirty_slices_of(owner)).await?.entries;
        let shared = node.ring().slices_of(node.node, owner);
        let now = node.shards.clock.wall();
        let mut stranded = Vec::new();
        for (key, value) in marks {
            let is_shared = DirtySlice::parse(&key).is_some_and(|mark| shared.binary_search(&mark.slice).is_ok());
            if !is_shared || hint_recorded(&value) > Some(now) {
                stranded.push(key);
            }
        }
        post_removals(&node.shards, stranded.into_iter());
    }
    Ok(())
}

async fn catch_up_from_own_zone(node: &NodeContext) {
    let ring = node.ring();
    let slices = BTreeSet::from_iter(ring.slices_of(node.node, node.node));
    let is_alone =
        ring.co_owners(node.node).into_iter().all(|peer| ring.layout().are_in_different_zones(node.node, peer));
    let until = node.now().after(OWN_ZONE_RECOVERY);
    while !is_alone && !Exchanges(node).pull_from_own_zone(&slices).await && node.now() < until {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

impl Actor for HintStoreActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.tell_owners_later(context);
        self.scan(context);
        let node = Arc::clone(&self.node);
        context.spawn(actix::fut::wrap_future(async move {
            loop {
                tokio::time::sleep(REPLAY_INTERVAL).await;
                if let Err(error) = FormerMembers(&node).replay_for_former_members().await {
                    tracing::warn!(%error, "could not read the hints for former members");
                }
                if let Err(error) = clear_stranded_dirty_slices(&node).await {
                    tracing::warn!(%error, "could not read the dirty slices");
                }
            }
        }));
    }
}

impl Supervised for HintStoreActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(Arc::clone(&self.node));
    }
}

impl Handler<Call<HintsWaiting>> for HintStoreActor {
    type Result = Result<(), RequestError>;

    fn handle(
        &mut self,
        Call(HintsWaiting { holder }): Call<HintsWaiting>,
        context: &mut Self::Context,
    ) -> Self::Result {
        if self.node.peers.link(holder).is_some() && self.pulling.insert(holder) {
            self.begin_pulls(holder, context);
        }
        Ok(())
    }
}

impl Handler<Call<HintPull>> for HintStoreActor {
    type Result = ResponseActFuture<Self, Result<HintsPulled, RequestError>>;

    fn handle(&mut self, Call(pull): Call<HintPull>, _: &mut Self::Context) -> Self::Result {
        let (node, owner) = (Arc::clone(&self.node), pull.owner);
        let remote = self.loads.entry(owner).or_default().observe(pull.requests);
        let page = async move { Deliveries(&node).deliver(owner, pull.after, remote).await };
        Box::pin(page.into_actor(self).map(move |page, actor, _| {
            if let Ok(HintsPulled { delivered: records @ 1.., .. }) = &page {
                actor.stats.delivered(owner, (*records).into(), actor.node.now());
                actor.node.published.hint_stats.replace(actor.stats.clone());
            }
            page
        }))
    }
}
