//! Requests for the cluster metadata: buckets and job settings.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::cluster::{CommandId, newer_metadata_may_allow};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::BucketEdit;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketDescription, BucketList, Jobs, JobsChange, JobsDescription, RequestError,
};
use cartwheel::message::client::{ClusterDescription, ClusterUpgrade, Status};
use cartwheel::message::client::{Erase, Erasure};
use cartwheel::message::client::{LayoutCancel, LayoutStage, StagedChange};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Epoch;
use cartwheel::time::Moment;
use futures::StreamExt;
use futures::future::{join, join_all};
use futures::stream::FuturesUnordered;
use tokio::sync::{Mutex, MutexGuard};

use super::LayoutAdmin;
use super::layout::undecided;
use crate::bridge::Envelope;
use crate::bridge::Router;
use crate::cluster::LayoutSource;
use crate::ring::{VOTE_TIMEOUT, push_layout};

/// The timeout for pushing a new bucket to a node. A node that misses the push fetches the bucket later.
const PUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay between two Paxos attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// The time limits within one request.
#[derive(Clone, Copy)]
pub(super) struct Deadlines {
    last_attempt: Moment,
    vote: Duration,
}

impl Deadlines {
    /// Leaves half of the time for the steps that follow.
    fn halved(self, now: Moment) -> Self {
        Self { last_attempt: now.after(self.last_attempt.since(now) / 2), ..self }
    }
}

#[derive(Clone)]
pub struct MetadataAdmin {
    pub layouts: LayoutAdmin,

    pub source: LayoutSource,
    /// The newest protocol version that this node speaks.
    pub version: u16,
    /// The queue of this node's changes, which would otherwise preempt each other.
    pub turn: Arc<Mutex<()>>,
}

impl MetadataAdmin {
    pub fn routes(self, router: &mut Router) {
        self.route_lost_slices(router);
        self.route_history_leases(router);
        let ring = self.layouts.ring.clone();
        router.route(move |_: BucketList| {
            let buckets = list(&ring.current());
            async move { Ok(buckets) }
        });
        let own = self.clone();
        router.route_command(move |LayoutCancel { request }, envelope| {
            own.on_behalf_of(&envelope).cancel(own.command_id(request, envelope.is_repeated), envelope.wait)
        });
        let own = self.clone();
        router.route_command(move |LayoutStage { change }, envelope| {
            own.on_behalf_of(&envelope).stage(change, envelope.wait)
        });
        let own = self.clone();
        router.route_command(move |change: JobsChange, envelope| {
            let command = own.command_id(change.request, envelope.is_repeated);
            own.on_behalf_of(&envelope).change_jobs(change, command, envelope.wait)
        });
        let own = self.clone();
        router.route_command(move |change: BucketChange, envelope| {
            let command = own.command_id(change.request, envelope.is_repeated);
            own.on_behalf_of(&envelope).change_bucket(change, command, envelope.wait)
        });
        let own = self.clone();
        router.route_command(move |Erase { request }, envelope| {
            let command = own.command_id(request, envelope.is_repeated);
            own.on_behalf_of(&envelope).erase(command, envelope.wait)
        });
        let own = self.clone();
        router.route_command(move |ClusterUpgrade {}, envelope| own.on_behalf_of(&envelope).upgrade(envelope.wait));
        router.route_command(move |BucketCreate { bucket, request }, envelope| {
            let command = self.command_id(request, envelope.is_repeated);
            self.on_behalf_of(&envelope).create(bucket.resolved(), command, envelope.wait)
        });
    }

    pub(super) fn on_behalf_of(&self, envelope: &Envelope) -> Self {
        Self { layouts: self.layouts.on_behalf_of(envelope), ..self.clone() }
    }

    /// The id of a command. A command without one (`request` is 0) gets a random id, by which this node detects that
    /// another proposer has completed its proposal.
    pub(super) fn command_id(&self, request: u64, is_repeated: bool) -> CommandId {
        if request == 0 || failpoints::is_planted(PlantedBug::IgnoreCommandIds) {
            return CommandId { request: self.layouts.entropy.fork().next_u64(), is_repeated: false };
        }
        CommandId { request, is_repeated }
    }

    async fn create(
        self,
        bucket: Bucket,
        command: CommandId,
        wait: Duration,
    ) -> Result<BucketDescription, RequestError> {
        let began = self.layouts.clock.now();
        let mut refreshed = None;
        if self.layouts.ring.read().bucket(&bucket.name).is_ok() {
            // The bucket may have been deleted since. After a failure, the push of an equal bucket may still succeed.
            refreshed = Some(self.refresh("new buckets").await);
            let ring = self.layouts.ring.current();
            // An application must be able to start in a minority, where this node serves the bucket that it knows.
            if let Some(Err(_)) = refreshed
                && !ring.has_applied(command.request)
                && let Ok(known) = ring.bucket(&bucket.name)
                && known.is_policy_of(&bucket)
            {
                return Ok(BucketDescription { bucket: Bucket::clone(known) });
            }
        }
        if bucket.is_linearizable() && self.layouts.ring.read().bucket(&bucket.name).is_err() {
            self.wait_for_rebuilds(began.after(wait / 2)).await?;
        }
        let time_left = || wait.saturating_sub(self.layouts.clock.now().since(began));
        let next = |ring: &Ring| Ok(ring.with_bucket(bucket.clone(), &mut *self.layouts.entropy.fork())?.into_epoch());
        let once = |ring: &Ring| ring.with_command(command, || next(ring));
        let mut revised = self.revise(time_left(), once).await;
        // This node may have missed an activation, a deletion, or an earlier attempt of this command. The refresh does not
        // come first, as for other commands: it would fail at once in a new cluster whose links are still opening.
        if let Err(refusal) = &revised
            && newer_metadata_may_allow(&bucket, refusal)
        {
            if let Some(refreshed) = refreshed {
                refreshed?;
            } else {
                self.refresh("new buckets").await?;
                revised = self.revise(time_left(), once).await;
            }
        }
        let ring = revised?;
        let bucket = Bucket::clone(ring.bucket(&bucket.name).map_err(|_| deleted_since())?);
        Ok(BucketDescription { bucket })
    }

    /// Waits for the members' rebuilds before a linearizable bucket is created: afterwards a rebuild needs all owners,
    /// even in a new cluster. Fails at `until` if no majority of stores is complete: the bucket could serve no request.
    async fn wait_for_rebuilds(&self, until: Moment) -> Result<(), RequestError> {
        let LayoutAdmin { node, ring, peers, clock, .. } = &self.layouts;
        loop {
            let ring = ring.current();
            let members = ring.layout().members();
            let timeout = PUSH_TIMEOUT.min(until.since(clock.now())).max(PAUSE);
            let statuses =
                join_all(members.iter().map(|member| peers.call_within(member.node, Status {}, timeout))).await;
            let (rebuilding, complete): (Vec<_>, Vec<_>) =
                statuses.iter().flatten().partition(|own| own.rebuild.is_some());
            let is_late = clock.now() >= until;
            if rebuilding.is_empty() || is_late && complete.len() > members.len() / 2 {
                return Ok(());
            }
            if is_late {
                let cause = format!(
                    "a linearizable bucket needs a majority of complete stores, and has {} of {}: start all members, and wait until `cartwheel health` reports no rebuild",
                    complete.len(),
                    members.len()
                );
                return Err(RequestError::NotServing { node: *node, cause });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn change_bucket(
        self,
        request: BucketChange,
        command: CommandId,
        wait: Duration,
    ) -> Result<Vec<BucketDescription>, RequestError> {
        let deadlines = self.deadlines(wait);
        self.refresh("changes of buckets").await?;
        let before = self.layouts.ring.current();
        let needs_every_member = before.needs_every_member(&request, before.has_applied(command.request));
        let BucketChange { name, id, change, .. } = request;
        if needs_every_member
            && !before.has_applied(command.request)
            && let Err(silent) = self.push_to(&before, self.members(), deadlines.halved(self.layouts.clock.now())).await
        {
            let cause = format!(
                "{silent} may be cut off, and would lose the puts that follow: nothing was changed. Start every member, or run `cartwheel bucket truncate` or `delete` with --force"
            );
            return Err(RequestError::LayoutRefused { cause });
        }
        let next = |ring: &Ring| {
            let id = id.map_or_else(|| ring.bucket(&name).map(|bucket| bucket.id), Ok)?;
            let now = (self.layouts.cluster_clock.feed_time(), self.layouts.cluster_clock.verified());
            ring.with_changed_bucket(&name, id, change.clone(), now, &mut *self.layouts.entropy.fork())
        };
        let ring = self.revise(wait, |ring| ring.with_command(command, || next(ring))).await?;
        if needs_every_member && let Err(silent) = self.push_to(&ring, self.members(), deadlines).await {
            let cause = format!(
                "the keys are deleted, but {silent} may still take puts into the old bucket: start every member"
            );
            return Err(RequestError::LayoutUndecided { cause });
        }
        if id.is_none() && change != BucketEdit::Delete && ring.bucket(&name).is_err() {
            return Err(deleted_since());
        }
        if matches!(change, BucketEdit::Update(update) if update.history_ms.is_some_and(|ms| ms > 0)) {
            self.announce_history(&ring).await?;
        }
        Ok(list(&ring))
    }

    /// Stages a change of replication in the layout, and any other change in the member list.
    async fn stage(self, change: StagedChange, wait: Duration) -> Result<ClusterDescription, RequestError> {
        if let StagedChange::Replication { bucket, replication } = &change {
            self.refresh("changes of replication").await?;
            self.revise(wait, |ring| ring.with_staged_replication(bucket, replication)).await?;
            return Ok(self.layouts.describe());
        }
        if change != StagedChange::Clear {
            return self.layouts.stage_or_remove(change, wait).await;
        }
        // This node may have missed a staged replication. The member list is cleared without a majority too.
        let (described, _) = join(self.layouts.clone().stage_or_remove(change, wait), self.source.ask_all()).await;
        let described = described?;
        // Only a staged replication needs a majority to be dropped.
        if self.layouts.ring.read().without_staged_replication().is_some() {
            self.revise(wait, |ring| Ok(ring.without_staged_replication())).await?;
            return Ok(self.layouts.describe());
        }
        Ok(described)
    }

    async fn change_jobs(
        self,
        change: JobsChange,
        command: CommandId,
        wait: Duration,
    ) -> Result<JobsDescription, RequestError> {
        self.refresh("job settings").await?;
        self.revise(wait, |ring| ring.with_command(command, || ring.with_jobs(change))).await?;
        let jobs = self.layouts.peers.call(self.layouts.node, Jobs {}).await;
        jobs.map_err(|error| undecided(error.into_refusal()))
    }

    async fn erase(self, command: CommandId, wait: Duration) -> Result<Erasure, RequestError> {
        self.refresh("erasures").await?;
        let now = self.layouts.cluster_clock.now();
        self.revise(wait, |ring| ring.with_command(command, || Ok(Some(ring.with_erasure(now))))).await?;
        Ok(Erasure { before_ms: self.layouts.ring.read().erase_before().unwrap_or(now).0 })
    }

    async fn upgrade(self, wait: Duration) -> Result<ClusterDescription, RequestError> {
        self.refresh("upgrades").await?;
        let LayoutAdmin { node, peers, .. } = &self.layouts;
        let next = |ring: &Ring| {
            let members = self.layouts.describe().members;
            // Use the gossiped versions: a link negotiates no version above this node's own.
            let newest = members
                .iter()
                .filter(|member| !member.is_gone())
                .filter_map(|member| Some(member.versions?.max))
                .fold(self.version, u16::max);
            let spoken = |member: NodeId| {
                if member == *node {
                    return Some(self.version);
                }
                // A link on demand may be closed.
                let link = peers.link(member).filter(|link| link.is_up())?;
                link.version().or_else(|| Some(members.iter().find(|own| own.node == member)?.versions?.max))
            };
            let members = members.iter().filter(|member| !member.is_gone());
            if newest > self.version {
                let cause = format!(
                    "version {newest} needs all nodes upgraded, but {node} speaks only version {}",
                    self.version
                );
                return Err(RequestError::LayoutRefused { cause });
            }
            let spoken = members.map(|member| (member.node, spoken(member.node))).collect();
            ring.with_version(newest, &spoken, self.layouts.cluster_clock.now())
        };
        self.revise(wait, next).await?;
        Ok(self.layouts.describe())
    }

    /// Fetches the newest layout: an outdated layout could make a change of `subject` look already applied.
    pub(super) async fn refresh(&self, subject: &str) -> Result<(), RequestError> {
        self.source.ask_all().await.map_err(|error| match error {
            RequestError::OwnersDown { required, up, owners } => RequestError::LayoutRefused {
                cause: format!(
                    "{subject} need a majority of {required} members, and {up} of {owners} are up: start more members"
                ),
            },
            error => error,
        })
    }

    /// Proposes the layouts that `next` returns, until `next` returns `None` and a majority has saved the current
    /// layout. Proposals of other nodes may win in between.
    pub(super) async fn revise(
        &self,
        wait: Duration,
        next: impl Fn(&Ring) -> Result<Option<Epoch>, RequestError>,
    ) -> Result<Arc<Ring>, RequestError> {
        let deadlines = self.deadlines(wait);
        let queued = deadlines.last_attempt.since(self.layouts.clock.now()) / 2;
        let turn = tokio::time::timeout(queued, self.turn.lock()).await.map_err(|_| RequestError::overloaded())?;
        let mut turn = Some(turn);
        loop {
            let ring = self.decide(deadlines, &next).await?;
            match ring.check_saved(&self.push(&ring, turn.take()).await) {
                Ok(()) => return Ok(ring),
                Err(error) => self.pause_or_fail(error, deadlines).await?,
            }
        }
    }

    /// Proposes the layouts that `next` returns, until `next` returns `None`.
    ///
    /// Any later proposer may complete a failed proposal. So every error leaves the outcome unknown, until another
    /// layout has taken that proposal's revision.
    pub(super) async fn decide(
        &self,
        deadlines: Deadlines,
        next: impl Fn(&Ring) -> Result<Option<Epoch>, RequestError>,
    ) -> Result<Arc<Ring>, RequestError> {
        let mut proposed_after = None;
        let mut lost_races = 0;
        loop {
            let ring = self.layouts.ring.current();
            let revision = ring.layout().state().epoch.revision();
            let is_proposed = proposed_after == Some(revision);
            let refusal = |error| if is_proposed { undecided(error) } else { error };
            let Some(next) = next(&ring).map_err(refusal)? else {
                return Ok(ring);
            };
            if !is_proposed && proposed_after.take().is_some() {
                // Another layout has taken the revision of the proposal, so the command has had no effect.
                if self.layouts.clock.now() >= deadlines.last_attempt {
                    return Err(RequestError::overloaded());
                }
                lost_races += 1;
            }
            self.layouts.authorize(&ring).map_err(refusal)?;
            let next = ring.with_derived_buckets(next, &mut *self.layouts.entropy.fork());
            let next = match ring.with_round_floor(next, self.layouts.cluster_clock.latest()) {
                Ok(next) => next,
                // Retry: the next clock measurement may give this node a verified time.
                Err(error) => {
                    self.pause_or_fail(refusal(error), deadlines).await?;
                    continue;
                }
            };
            if !is_proposed && let Some(number) = ring.reused_database(&next) {
                self.retire_database(&ring, number).await?;
            }
            proposed_after = Some(revision);
            let has_moved_on = || self.layouts.ring.read().layout().state().epoch.revision() != revision;
            if let Err(error) = self.layouts.agree(&ring, &next, deadlines.vote, lost_races).await {
                // A voter that has refused may follow a newer layout. The fetch is short, to leave time for the reply.
                if !has_moved_on() {
                    let _ = tokio::time::timeout(PUSH_TIMEOUT.min(deadlines.vote / 8), self.source.ask_all()).await;
                }
                if !has_moved_on() {
                    self.pause_or_fail(undecided(error), deadlines).await?;
                }
            }
        }
    }

    /// Makes sure that no node serves the former bucket of a Redis database: every node must save this layout.
    async fn retire_database(&self, ring: &Ring, number: u8) -> Result<(), RequestError> {
        let silent = self.push_to_all(ring).await;
        if silent.is_empty() {
            return Ok(());
        }
        let cause = format!(
            "{} did not reply, and may still serve the former bucket of the Redis database {number}: try again once every node is up or removed, or choose a new number",
            silent.join(", ")
        );
        Err(RequestError::LayoutRefused { cause })
    }

    /// Makes sure that no proposer leaves a change out of a history: every node must save this layout.
    async fn announce_history(&self, ring: &Ring) -> Result<(), RequestError> {
        let silent = self.push_to_all(ring).await;
        if silent.is_empty() || failpoints::is_planted(PlantedBug::SkipTheAnnouncement) {
            return Ok(());
        }
        let cause = format!(
            "the history is on, but {} did not reply, and may leave writes out of it: repeat the command once every node is up or removed",
            silent.join(", ")
        );
        Err(RequestError::LayoutUndecided { cause })
    }

    /// Pushes the layout, and returns the names of the members that have not saved it.
    async fn push_to_all(&self, ring: &Ring) -> Vec<String> {
        let saved = self.push(ring, None).await;
        let mut silent = Vec::new();
        for member in self.layouts.describe().members {
            if !member.is_gone() && !saved.contains(&member.node) {
                silent.push(member.node.to_string());
            }
        }
        silent
    }

    /// The time limits of a request. Both are below `wait`, so that the client gets an error before its own timeout.
    pub(super) fn deadlines(&self, wait: Duration) -> Deadlines {
        Deadlines { last_attempt: self.layouts.clock.now().after(wait / 2), vote: VOTE_TIMEOUT.min(wait * 3 / 5) }
    }

    /// Returns `error` if the time for attempts is over. Otherwise syncs layouts with the peers and pauses before the
    /// next attempt: only nodes with the same revision can vote together.
    async fn pause_or_fail(&self, error: RequestError, deadlines: Deadlines) -> Result<(), RequestError> {
        if self.layouts.clock.now() >= deadlines.last_attempt {
            return Err(error);
        }
        let ring = self.layouts.ring.current();
        let exchange = join(self.source.ask_all(), self.push(&ring, None));
        let _ = join(tokio::time::timeout(PUSH_TIMEOUT, exchange), tokio::time::sleep(PAUSE)).await;
        Ok(())
    }

    /// The nodes that may serve clients.
    pub(super) fn members(&self) -> BTreeSet<NodeId> {
        self.layouts.describe().members.iter().filter(|member| !member.is_gone()).map(|member| member.node).collect()
    }

    /// Pushes the layout until each of `nodes` has saved it. Fails with the names of the others once the time is over.
    pub(super) async fn push_to(
        &self,
        ring: &Ring,
        mut nodes: BTreeSet<NodeId>,
        deadlines: Deadlines,
    ) -> Result<(), String> {
        loop {
            nodes = &nodes - &self.push(ring, None).await;
            if nodes.is_empty() {
                return Ok(());
            }
            if self.layouts.clock.now() >= deadlines.last_attempt {
                return Err(Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", "));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Pushes the layout to all nodes, and returns the nodes that have saved it, including this one. A majority must save
    /// the layout, or a node could tell clients that a new bucket does not exist. That majority can vote on the next
    /// change, so the `turn` ends with it.
    async fn push(&self, ring: &Ring, mut turn: Option<MutexGuard<'_, ()>>) -> BTreeSet<NodeId> {
        let peers = &self.layouts.peers;
        let push = async |node| push_layout(peers, ring, node, PUSH_TIMEOUT).await.ok().map(|()| node);
        let mut pushes = FuturesUnordered::from_iter(peers.nodes().map(push));
        let mut saved = BTreeSet::from([self.layouts.node]);
        while let Some(node) = pushes.next().await {
            saved.extend(node);
            if turn.is_some() && ring.check_saved(&saved).is_ok() {
                turn = None;
            }
        }
        saved
    }
}

/// The error of a command that was applied, and so must not look refused, but has no bucket to reply with.
fn deleted_since() -> RequestError {
    let cause = "another command has deleted the bucket meanwhile: see `cartwheel bucket list`".to_owned();
    RequestError::LayoutUndecided { cause }
}

fn list(ring: &Ring) -> Vec<BucketDescription> {
    let describe = |bucket: &Arc<Bucket>| BucketDescription { bucket: Bucket::clone(bucket) };
    ring.buckets().map(describe).collect()
}
