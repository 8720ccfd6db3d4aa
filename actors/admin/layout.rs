//! Membership and layout requests, from operators and nodes.

use std::future::ready;
use std::sync::{Arc, Weak};

use actix::Addr;
use cartwheel::cluster::{Reports, check_guarantees};
use cartwheel::gossip::membership::{Gossip, Member, MemberState, PHI_DOWN, Presence, check_command, check_replaced};
use cartwheel::message::client::{
    BucketSizes, Cluster, ClusterDescription, ClusterMember, JobKind, LayoutCommit, LayoutHistory, LayoutPlan,
    MemberChange, PlannedLayout, RequestError, StagedChange,
};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Epoch;
use cartwheel::ring::layout::{Authority, Principal};
use cartwheel::ring::messages::{LayoutPropose, LayoutPull, LayoutPush, LayoutRemove, ReadinessQuery};
use cartwheel::store::ReplicaStore;
use cartwheel::time::Moment;
use tokio::sync::Mutex;

use super::flatten;
use crate::bridge::{Envelope, Peers, Router};
use crate::cluster::AskForBuckets;
use crate::gossip::{ClusterClock, Members};
use crate::maintenance::partition_bytes;
use crate::ring::{Follow, RingActor, VOTE_TIMEOUT};
use crate::runtime::{Clock, EntropySource, Snapshot, StoreReader};
use crate::shard::ShardDispatcher;

#[derive(Clone)]
pub struct LayoutAdmin {
    pub node: NodeId,
    pub ring: Snapshot<Ring>,
    /// The only writer of the ring.
    pub ring_actor: Addr<RingActor>,
    pub members: Members,
    /// Calls the members, which vote in Paxos.
    pub peers: Peers,
    /// Jitter for the retries of competing proposers.
    pub entropy: Arc<dyn EntropySource>,
    /// The shards, whose Merkle trees provide the record counts.
    pub shards: Arc<ShardDispatcher>,
    /// Samples records to estimate the partition size.
    pub reader: StoreReader,
    /// The store, for its disk usage. The reference is weak because the handlers outlive the store at shutdown.
    pub store: Weak<dyn ReplicaStore>,
    pub clock: Arc<dyn Clock>,
    /// The clock by which a forwarded removal expires.
    pub cluster_clock: ClusterClock,
    /// Serializes commands from check to member list update: two removals, each safe alone, may lose all replicas.
    pub deciding: Arc<Mutex<()>>,
    /// The client whose command this clone runs.
    pub authority: Option<Authority>,
}

impl LayoutAdmin {
    pub fn routes(self, router: &mut Router) {
        let admin = self.clone();
        router.route(move |_: Cluster| ready(Ok(admin.describe())));
        let admin = self.clone();
        router.route_command(move |change, envelope| {
            admin.on_behalf_of(&envelope).change_or_remove(change, envelope.wait)
        });
        let admin = self.clone();
        router.route(move |LayoutPlan { force }| admin.clone().describe_plan(force));

        let admin = self.clone();
        router.route(move |_: ReadinessQuery| {
            let readiness = admin.clone().readiness();
            async move { Ok(readiness.await) }
        });
        let admin = self.clone();
        router.route_command(move |commit: LayoutCommit, envelope| admin.on_behalf_of(&envelope).commit(commit));
        let admin = self.clone();
        router.route_within(move |command: LayoutRemove, wait| admin.clone().remove(command, wait));
        let ring = self.ring.clone();
        router.route(move |_: LayoutHistory| {
            let history = ring.read().layout().state().epoch.history.clone();
            async move { Ok(history) }
        });
        let admin = self.clone();
        router.route(move |LayoutPropose { epoch }| admin.clone().propose(epoch, VOTE_TIMEOUT, 0));
        let (node, ring_actor) = (self.node, self.ring_actor.clone());
        router.route(move |LayoutPush { state }| {
            let followed = ring_actor.send(Follow(state));
            async move { flatten(node, followed.await) }
        });
        router.route(move |_: LayoutPull| {
            let state = self.ring.read().layout().state().clone();
            async move { Ok(state) }
        });
    }

    pub(super) fn on_behalf_of(&self, envelope: &Envelope) -> Self {
        Self { authority: envelope.authority.clone(), ..self.clone() }
    }

    /// Authorizes the command against the metadata that it is committed on. This node may have had older users when the
    /// command arrived.
    pub(super) fn authorize(&self, ring: &Ring) -> Result<(), RequestError> {
        self.authority.iter().try_for_each(|Authority { principal, kind, bucket }| {
            ring.users().authorize(principal, *kind, bucket.as_deref())
        })
    }

    /// Fetches the members' newest users if possible, and authorizes the command. For commands that spread by gossip.
    pub(super) async fn authorize_afresh(&self) -> Result<(), RequestError> {
        if self.authority.as_ref().is_some_and(|own| own.principal != Principal::Anonymous) {
            // Ignore a failure: operators need these commands to recover from the loss of a majority.
            let _ = self.shards.unknown.buckets.ask.send(AskForBuckets).await;
        }
        self.authorize(&self.ring.current())
    }

    /// Plans the next epoch from the changes that are staged at all reachable nodes.
    pub(super) async fn plan(&self) -> Result<(Arc<Ring>, Epoch), RequestError> {
        self.exchange_members().await?;
        let ring = self.ring.current();
        let next = ring.plan(self.members.current().list())?;
        Ok((ring, next))
    }

    pub(super) async fn exchange_members(&self) -> Result<(), RequestError> {
        let exchanged = self.members.exchange_all().await;
        exchanged.map_err(|_| RequestError::Restarted { node: self.node })
    }

    async fn describe_plan(self, force: bool) -> Result<PlannedLayout, RequestError> {
        let (ring, next) = self.plan().await?;
        let mut plan = ring.describe_plan(&next);
        if !force {
            self.check_plan(&mut plan).await?;
        }
        self.add_bytes(&mut plan).await;
        plan.partition_bytes = partition_bytes(&self.shards, &self.reader).await;
        Ok(plan)
    }

    /// Refuses a plan that needs `force`, and adds the disk usage of its nodes.
    pub(super) async fn check_plan(&self, plan: &mut PlannedLayout) -> Result<(), RequestError> {
        // Readiness comes first: an operator who forces the quorums then knows that nothing else is overridden.
        self.check_ready(plan).await?;
        check_guarantees(plan)
    }

    /// Adds the bytes that each change of replication moves, if the sizes of the buckets are known.
    async fn add_bytes(&self, plan: &mut PlannedLayout) {
        if plan.replication.is_empty() {
            return;
        }
        let Ok(sizes) = self.peers.call(self.node, BucketSizes {}).await else {
            return;
        };
        for change in &mut plan.replication {
            let moving = sizes.iter().filter(|size| change.buckets.iter().any(|bucket| bucket.name == size.name));
            let copy: u128 = moving.map(|size| u128::from(size.bytes)).sum();
            change.bytes = u64::try_from(copy * u128::from(change.moved) / u128::from(plan.partitions.max(1))).ok();
        }
    }

    pub(super) async fn presence(&self, node: NodeId) -> Presence {
        match self.peers.call(node, LayoutPull {}).await {
            Ok(_) => Presence::Up,
            Err(_) => self.members.current().presence(node, self.clock.now()),
        }
    }

    /// Stages a change, after validating it against the member lists of all reachable nodes.
    pub(super) async fn stage(self, change: StagedChange) -> Result<ClusterDescription, RequestError> {
        self.exchange_members().await?;
        let rebuilding = match change {
            StagedChange::Replace { old, is_lost: true, .. } => self.rebuilding(old).await,
            _ => Vec::new(),
        };
        let taken = match change {
            StagedChange::Replace { old, is_lost, .. } => Some((old, is_lost, self.presence(old).await)),
            StagedChange::RemoveWithData { node } => Some((node, true, self.presence(node).await)),
            _ => None,
        };
        let deciding = self.deciding.lock().await;
        let gossip = self.members.current();
        if let Some((old, is_lost, presence)) = taken {
            let checked = check_replaced(gossip.list(), old, is_lost, presence);
            checked.map_err(|error| refused(&error))?;
        }
        let staged = self.ring.read().stage(gossip.list(), &change, &rebuilding);
        let staged = self.members.add(staged.map_err(|error| refused(&error))?);
        let restarted = |_| RequestError::Restarted { node: self.node };
        staged.await.map_err(restarted)?;
        drop(deciding);
        self.exchange_members().await?;
        Ok(self.describe())
    }

    /// Changes a member's state, after validating the change against the member lists of all reachable nodes.
    pub(super) async fn change(&self, change: MemberChange) -> Result<ClusterDescription, RequestError> {
        self.exchange_members().await?;
        let presence = self.presence(change.node).await;
        let rebuilding = match change.state {
            MemberState::Removed => Some(self.rebuilding(change.node).await),
            _ => None,
        };
        let deciding = self.deciding.lock().await;
        let gossip = self.members.current();
        check_command(gossip.list(), change, presence).map_err(|error| refused(&error))?;
        if let Some(rebuilding) = rebuilding {
            let ring = self.ring.current();
            let checked = ring.check_plain_removal(gossip.list(), change.node, &rebuilding);
            checked.map_err(|error| refused(&error))?;
        }
        let changed = self.members.change_state(change.node, change.state).await;
        let changed = changed.map_err(|_| RequestError::Restarted { node: self.node })?;
        changed.map_err(|error| refused(&error))?;
        drop(deciding);
        self.exchange_members().await?;
        Ok(self.describe())
    }

    pub(super) fn describe(&self) -> ClusterDescription {
        let (ring, gossip) = (self.ring.current(), self.members.current());
        let now = self.clock.now();
        let members = gossip.list().iter();
        let reports = Reports::of(&gossip, now).within(ring.layout().lineage());
        ClusterDescription {
            view: ring.layout().view(),
            paused_jobs: ring.job_settings().paused().filter(|kind| kind.is_in_lists()).collect(),
            is_index_paused: ring.job_settings().of(JobKind::Index).is_paused,
            is_compaction_paused: ring.job_settings().of(JobKind::Compaction).is_paused,
            erase_before_ms: ring.erase_before().map(|time| time.0),
            restoring: ring.restoring().cloned(),
            version: ring.active_version(),
            keyspaces: ring.describe_keyspaces(),
            fallbacks: ring.layout().state().epoch.fallbacks,
            buckets_with_lost_slices: ring.buckets_with_lost_slices(),
            moving: ring.moving(),
            waits_for: ring.awaited(&reports).into_iter().collect(),
            draining: ring.decommissioned(gossip.list()).map(|own| own.node).collect(),
            members: members.map(|member| describe(member, &ring, &gossip, now)).collect(),
        }
    }
}

/// The error for a refused change.
pub(super) fn refused(error: &dyn std::error::Error) -> RequestError {
    let cause = error.to_string();
    RequestError::LayoutRefused { cause }
}

/// The error for a change that members may have voted for. A refusal would promise that the change never takes effect.
pub(super) fn undecided(error: RequestError) -> RequestError {
    if error.is_ambiguous() {
        return error;
    }
    match error {
        RequestError::LayoutRefused { cause } => RequestError::LayoutUndecided { cause },
        error => RequestError::LayoutUndecided { cause: error.to_string() },
    }
}

fn describe(member: &Member, ring: &Ring, gossip: &Gossip, now: Moment) -> ClusterMember {
    let published = member.published.as_ref();
    let profile = published.map(|own| own.profile.clone()).unwrap_or_default();
    // Check the ring too: the ring learns of a new lineage before the member list does.
    let is_lost = ring.layout().lineage().has_lost(member.node);
    let (next_capacity, next_zone) = (member.capacity(), member.zone());
    let committed = ring.layout().state().epoch.settings_of(member.node);
    let (capacity, zone) = committed.unwrap_or((next_capacity, next_zone));
    ClusterMember {
        node: member.node,
        state: if is_lost || gossip.list().is_lost(member.node) { MemberState::Removed } else { member.command.state },
        client: profile.client,
        bridge: profile.bridge,
        zone: zone.to_owned(),
        capacity,
        staged_zone: (next_zone != zone).then(|| next_zone.to_owned()),
        staged_capacity: (next_capacity != capacity).then_some(next_capacity),
        is_up: gossip.phi(member.node, now) < PHI_DOWN,
        view: profile.progress.view,
        copied: profile.progress.copied,
        has_data: ring.may_have_data(member.node, gossip.list()),
        versions: published.map(|published| published.profile.versions),
    }
}
