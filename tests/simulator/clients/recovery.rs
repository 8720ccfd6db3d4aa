//! After the faults: an operator does what `cartwheel health` advises until the cluster is healthy, and joins a node.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use cartwheel::bucket::is_of_nodes;
use cartwheel::cluster::health::{Cause, Health, Observations, Verdict};
use cartwheel::gossip::membership::MemberState;
use cartwheel::keyspace::Replication;
use cartwheel::message::client::{ClusterDescription, JobChange, JobKind, MemberChange, StagedChange};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, Error};

use super::cluster::Cluster;
use super::metadata_commands::MetadataCommands;
use super::typed_worker::Workload;
use crate::time::{millis, secs};

const LOOK_EVERY: Duration = millis(500);

/// The longest time until the cluster is healthy, before the join and after it.
const RECOVERY_MAX: Duration = secs(100);

/// A change that is open for this long may wait for the rest of a cancellation whose outcome was unknown.
const CANCEL_AGAIN_AFTER: Duration = secs(20);

/// A throttle of 20 kB a second lets the drain of a long run's histories take minutes.
const UNTHROTTLE_AFTER: Duration = secs(50);

pub(super) async fn recover(cluster: &Cluster, load: &Workload) {
    while !cluster.progress.are_faults_over() {
        cluster.sleep(LOOK_EVERY).await;
    }
    if become_healthy(cluster, load, None).await {
        cluster.happened("a cluster that was healthy after its faults");
        if become_healthy(cluster, load, Some(cluster.start_latecomer())).await {
            cluster.happened("a join after the faults");
        }
    }
}

/// Fails the run and returns false if the cluster does not become healthy and stable, with `newcomer` as a member.
async fn become_healthy(cluster: &Cluster, load: &Workload, newcomer: Option<NodeId>) -> bool {
    let (began, mut nodes, mut state) = (cluster.now(), cluster.serving(), String::new());
    let mut clients = Vec::new();
    nodes.extend(newcomer.map(|node| node.0));
    for node in nodes {
        clients.push(cluster.library_client(vec![node], 4, None).await);
    }
    let (mut epoch, mut epoch_began) = (0, began);
    while cluster.now() < began + RECOVERY_MAX {
        match survey(&clients).await {
            Ok(seen) if seen.is_done(newcomer) => return true,
            Ok(seen) => {
                state = format!("{:?}, {:?}", seen.health, seen.cluster);
                if seen.cluster.view.epoch != epoch {
                    (epoch, epoch_began) = (seen.cluster.view.epoch, cluster.now());
                }
                let commands = MetadataCommands { cluster, client: &clients[0], load };
                follow_advice(&commands, &seen, newcomer, cluster.now() - epoch_began).await;
            }
            Err(error) => state = error.to_string(),
        }
        cluster.sleep(LOOK_EVERY).await;
    }
    cluster.fail(format!("not healthy and stable within {RECOVERY_MAX:?}, with the newcomer {newcomer:?}: {state}"));
    false
}

struct Survey {
    health: Health,
    cluster: ClusterDescription,
    /// The members of the layout, which vote on the next one.
    voters: usize,
    /// Whether all nodes follow one layout, and every destroyed node is removed.
    is_agreed: bool,
}

async fn survey(clients: &[Client]) -> Result<Survey, Error> {
    let (cluster, ring, buckets) = futures::try_join!(clients[0].cluster(), clients[0].ring(), clients[0].buckets())?;
    let statuses = futures::future::try_join_all(clients.iter().map(Client::status)).await?;
    let is_agreed = cluster.members.iter().all(|member| {
        let is_up = statuses.iter().any(|status| status.node == member.node);
        if is_up { member.view == cluster.view } else { member.state == MemberState::Removed }
    });
    let seen = Observations { cluster: &cluster, ring: &ring, buckets: &buckets, statuses: &statuses };
    Ok(Survey { health: Health::of(&seen), cluster, voters: ring.members.len(), is_agreed })
}

impl Survey {
    fn has_joined(&self, node: NodeId) -> bool {
        self.cluster.members.iter().any(|member| member.node == node && member.has_data)
    }

    fn is_done(&self, newcomer: Option<NodeId>) -> bool {
        let is_stable = self.cluster.view.phase == Phase::Stable && self.cluster.draining.is_empty();
        let is_healthy = self.health.verdict == Verdict::Healthy && self.is_agreed;
        is_stable && is_healthy && newcomer.is_none_or(|node| self.has_joined(node))
    }
}

async fn follow_advice(commands: &MetadataCommands<'_>, seen: &Survey, newcomer: Option<NodeId>, waited: Duration) {
    let MetadataCommands { cluster, client, .. } = *commands;
    let change = async |node, state| {
        let changed = client.change_member(MemberChange { node, state }).await;
        cluster.command("command: recovery of members", &format!("{node} {state:?}"), changed)
    };
    let commit = async || {
        let mut committed = client.commit_layout().await;
        // `reset_replication` lowers the n of all buckets of a keyspace on purpose.
        let is_intended = |refusal: String| refusal.contains("third site") || refusal.contains("share the keyspace");
        if committed.as_ref().is_err_and(|error| is_intended(error.to_string())) {
            committed = client.force_layout().await;
        }
        cluster.command("command: commit", "", committed);
    };
    for kind in seen.cluster.all_paused_jobs() {
        commands.change_job(kind, JobChange::Resume).await;
    }
    if waited > UNTHROTTLE_AFTER && !seen.cluster.draining.is_empty() {
        commands.change_job(JobKind::Cleanup, JobChange::Unthrottle).await;
    }
    let lost = cluster.history.borrow().lost.first().copied().map(NodeId);
    let is_listed =
        |node: &NodeId| seen.cluster.members.iter().any(|own| own.node == *node && own.state != MemberState::Removed);
    let has = |is_wanted: fn(&Cause) -> bool| seen.health.causes.iter().any(is_wanted);
    let has_removed_owner = has(|cause| matches!(cause, Cause::RemovedOwner { .. }));
    if lost.filter(is_listed).is_some() || has_removed_owner {
        // Each bucket needs n members without the lost one.
        for spare in
            seen.cluster.members.iter().filter(|own| own.state != MemberState::Active && Some(own.node) != lost)
        {
            change(spare.node, MemberState::Active).await;
        }
        reset_replication(cluster, client, &seen.cluster).await;
    }
    if let Some(lost) = lost.filter(is_listed) {
        remove(cluster, client, lost).await;
    } else if seen.cluster.view.phase != Phase::Stable {
        let is_half_cancelled =
            waited > CANCEL_AGAIN_AFTER && newcomer.is_none() && cluster.history.borrow().may_have_cancelled;
        if is_half_cancelled || has(|cause| matches!(cause, Cause::ChangeWaits { is_removed: true, .. })) {
            cluster.command("command: cancel", "", client.cancel_layout().await);
        }
    } else if has_removed_owner && seen.voters == 2 {
        // The survivor is no majority. The checkers excuse no loss, since each write has needed both members.
        cluster.history.borrow_mut().forced_commit = Some(cluster.now());
        let committed = client.commit_layout_without(Vec::from_iter(lost)).await;
        cluster.command("command: commit", "without the lost member", committed);
    } else if has_removed_owner {
        commit().await;
    } else if let Some(node) = newcomer.filter(|node| !seen.has_joined(*node)) {
        cluster.command("command: clear", "", client.stage_layout(StagedChange::Clear).await);
        if change(node, MemberState::Active).await.is_some() {
            commit().await;
        }
    }
}

/// Stages the first replication of each keyspace: a changed one may need the lost member, or its zone.
async fn reset_replication(cluster: &Cluster, client: &Client, described: &ClusterDescription) {
    for described in &described.keyspaces {
        let replication = Replication::Total(described.keyspace.initial_n());
        if *described.staged.as_ref().unwrap_or(&described.replication) == replication {
            continue;
        }
        let mut buckets = client.buckets().await.unwrap_or_default();
        buckets.retain(|bucket| bucket.keyspace() == described.keyspace);
        // Lowering n needs the name of a client bucket, if the keyspace has one.
        if let Some(bucket) = buckets.into_iter().min_by_key(|bucket| is_of_nodes(&bucket.name)) {
            let staged = client.stage_layout(StagedChange::Replication { bucket: bucket.name, replication }).await;
            cluster.command("command: recovery of members", "the first replication", staged);
        }
    }
}

/// Accepts each loss of a majority that the cluster reports, once two nodes have lost their stores. The faults leave a
/// copy of each record, but may strike before a rebuild has ended. No checker excuses a loss for that.
pub(crate) async fn accept_losses(cluster: Cluster) -> Infallible {
    while nodes_with_lost_stores(&cluster) < 2 {
        cluster.sleep(LOOK_EVERY).await;
    }
    loop {
        let client = cluster.library_client(cluster.serving(), 4, None).await;
        if client.cluster().await.is_ok_and(|seen| !seen.buckets_with_lost_slices.is_empty()) {
            cluster.command("command: recovery of members", "accept the loss", client.accept_data_loss().await);
        }
        cluster.sleep(4 * LOOK_EVERY).await;
    }
}

fn nodes_with_lost_stores(cluster: &Cluster) -> usize {
    let history = cluster.history.borrow();
    let wiped = history.wipes.iter().map(|(_, node)| node);
    // Peers accept a duplicate while the node is down, and the node's own store is an old copy from then on.
    let outdated = history.rolled_back.keys().chain(&history.duplicated);
    BTreeSet::from_iter(wiped.chain(outdated).chain(&history.lost)).len()
}

/// Force-removes a destroyed node. While another owner is rebuilding, a linearizable bucket needs `--accept-data-loss`.
/// The checkers excuse no loss for it: the faults leave a copy of each record.
async fn remove(cluster: &Cluster, client: &Client, node: NodeId) {
    let removed = client.change_member(MemberChange { node, state: MemberState::Removed }).await;
    let loses_majority = removed.as_ref().is_err_and(|error| error.to_string().contains("lose a majority"));
    cluster.command("command: recovery of members", &format!("{node} Removed"), removed);
    if loses_majority {
        let removed = client.stage_layout(StagedChange::RemoveWithData { node }).await;
        cluster.command("command: recovery of members", &format!("{node} Removed with its data"), removed);
    }
}
