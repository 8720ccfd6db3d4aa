//! The operator commands that change the layout.

use std::time::Duration;

use cartwheel::gossip::membership::MemberState;
use cartwheel::keyspace::Replication;
use cartwheel::message::client::{MemberChange, RingDescription, StagedChange};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, Error};

use super::cluster::{ClientResult, Cluster};
use crate::dice::Dice;
use crate::time::millis;

/// The time between two looks at the layout.
const LOOK_EVERY: Duration = millis(250);

/// Changes the layout again and again, and waits until the last change is stable on all nodes.
pub async fn change_layouts(cluster: Cluster, until: Duration) -> ClientResult {
    let mut dice = cluster.dice();
    while cluster.now() < until {
        // At first, too: clients create buckets then, and the members that leave might be too many for one.
        cluster.sleep(millis(dice.between(400, 1_600))).await;
        let client = cluster.observer([dice.between(1, cluster.nodes())]).await;
        change_layout(&cluster, client.unrecorded(), &mut dice).await;
    }
    settled(&cluster).await;
    Ok(())
}

/// Stages and commits one change, and returns `None` if that has failed.
///
/// A destroyed node is force-removed. Else a node that is no member joins or replaces a member. Else a member leaves, or
/// gets another capacity or zone.
pub(super) async fn change_layout(cluster: &Cluster, client: &Client, dice: &mut Dice) -> Option<()> {
    let members = client.cluster().await.ok()?.members;
    let is_lost = |node: NodeId| cluster.history.borrow().lost.contains(&node.0);
    let lost = members.iter().find(|member| is_lost(member.node) && member.state != MemberState::Removed);
    let spare = members.iter().find(|member| !is_lost(member.node) && member.state != MemberState::Active);
    let (node, zones) = (NodeId(*dice.pick(&cluster.serving())), cluster.history.borrow().zones);
    let state = |node, state| Ok(MemberChange { node, state });
    let (what, change) = match (lost.map(|lost| lost.node), spare.map(|spare| spare.node), dice.below(6)) {
        (Some(old), Some(new), 0..=2) => {
            ("command: replace a lost node", Err(StagedChange::Replace { old, new, is_lost: true }))
        }
        (Some(lost), _, 3..) => ("command: remove", state(lost, MemberState::Removed)),
        (_, Some(new), 0 | 1) => ("command: replace", Err(StagedChange::Replace { old: node, new, is_lost: false })),
        (_, Some(new), _) => ("command: join", state(new, MemberState::Active)),
        (_, None, 0) if zones > 1 => {
            ("command: zone", Err(StagedChange::Zone { node, zone: format!("zone-{}", dice.below(zones)) }))
        }
        (_, None, 0 | 1) => ("command: capacity", Err(StagedChange::Capacity { node, capacity: *dice.pick(&[1, 3]) })),
        (_, None, _) => ("command: leave", state(node, MemberState::Leaving)),
    };
    let staged = match change.clone() {
        Ok(change) => client.change_member(change).await,
        Err(change) => client.stage_layout(change).await,
    };
    cluster.command(what, &format!("{change:?}"), staged)?;
    commit_or_clear(cluster, client, dice).await
}

/// Stages and commits two to five replicas for one keyspace, and returns `None` if that has failed.
///
/// A write then still needs two owners, since the faults destroy one. No bucket loses the overlap of its quorums, which a
/// forced commit would allow.
pub(super) async fn change_replication(cluster: &Cluster, client: &Client, dice: &mut Dice) -> Option<()> {
    let mut buckets = client.buckets().await.ok()?;
    // A bucket with n = 2, r = 1 and w = 2 would keep these numbers.
    buckets.retain(|bucket| bucket.keyspace().initial_n() >= 3);
    let bucket = dice.pick(&buckets);
    let zones = cluster.history.borrow().zones;
    let mut replication = Replication::Total(dice.between(2, 6) as u8);
    if zones > 1 && !dice.one_in(3) {
        let replicas = (0..zones).map(|zone| (format!("zone-{zone}"), dice.below(3) as u8));
        replication = Replication::ByZone(replicas.filter(|(_, replicas)| *replicas > 0).collect());
    }
    if !(2..=cluster.nodes().clamp(3, 5)).contains(&replication.n().into()) {
        return None;
    }
    cluster.history.borrow_mut().staged_ns.entry(bucket.keyspace()).or_default().insert(replication.n());
    let change = StagedChange::Replication { bucket: bucket.name.clone(), replication };
    cluster.command("command: replication", &format!("{change:?}"), client.stage_layout(change.clone()).await)?;
    commit_or_clear(cluster, client, dice).await
}

async fn commit_or_clear(cluster: &Cluster, client: &Client, dice: &mut Dice) -> Option<()> {
    let committed = if dice.one_in(4) { client.commit_layout().await } else { client.force_layout().await };
    let committed = cluster.command("command: commit", "", committed);
    for change in committed.iter().flat_map(|plan| &plan.replication) {
        cluster.happened(match change.to {
            Replication::ByZone(_) => "a commit of replicas by zone",
            Replication::Total(n) if n < change.from.n() => "a commit of fewer replicas",
            Replication::Total(_) => "a commit of more replicas",
        });
    }
    if committed.is_none() && dice.one_in(3) {
        cluster.command("command: clear", "", client.stage_layout(StagedChange::Clear).await);
    }
    committed.map(drop)
}

async fn commit(client: &Client, change: MemberChange) -> Result<u64, Error> {
    client.change_member(change).await?;
    Ok(client.force_layout().await?.epoch)
}

/// Lets a node join or leave, through whichever node can, and returns the ring once that is settled on all nodes.
pub async fn change_member(cluster: &Cluster, node: NodeId, state: MemberState) -> RingDescription {
    let (change, mut operator) = (MemberChange { node, state }, 0);
    loop {
        operator = operator % cluster.nodes() + 1;
        let client = cluster.observer([operator]).await;
        if let Err(error) = commit(client.unrecorded(), change).await {
            cluster.note(&format!("{node} does not become {state:?}: {error}"));
        }
        settled(cluster).await;
        if let Ok(ring) = client.unrecorded().ring().await {
            let is_member = ring.members.iter().any(|member| member.node == node);
            if is_member == (state == MemberState::Active) {
                return ring;
            }
        }
    }
}

/// Waits until every node follows the same layout, and nothing moves.
async fn settled(cluster: &Cluster) {
    loop {
        let mut views = Vec::new();
        for node in 1..=cluster.nodes() {
            let client = cluster.observer([node]).await;
            let described = client.unrecorded().cluster().await;
            views.push(described.ok().map(|cluster| cluster.view));
        }
        let is_stable = views[0].is_some_and(|view| view.phase == Phase::Stable);
        if is_stable && views.iter().all(|view| *view == views[0]) {
            return;
        }
        cluster.sleep(LOOK_EVERY).await;
    }
}
