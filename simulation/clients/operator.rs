//! An operator who lets nodes join, leave, join again, take each other's place, and have other capacities.

use std::time::Duration;

use cartwheel::layout::Phase;
use cartwheel::membership::MemberState;
use cartwheel::message::client::{MemberChange, RingDescription, StagedChange};
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};

use super::cluster::{ClientResult, Cluster};
use crate::dice::Dice;
use crate::simulation::millis;

/// The time between two looks at the layout.
const LOOK_EVERY: Duration = millis(250);

/// The pause of the operator before a change.
const PAUSE_MIN_MS: u64 = 400;

/// The most that it pauses longer.
const PAUSE_MAX_MS: u64 = 1_200;

/// Changes the layout again and again, and waits until the last change is settled on all nodes.
///
/// If all nodes are active, one leaves or gets another capacity; else one that has left or is new joins, or takes the
/// place of another one.
pub async fn change_layouts(cluster: Cluster, until: Duration) -> ClientResult {
    let mut dice = cluster.dice();
    while cluster.now() < until {
        // At first, too: clients create buckets then, and the members that leave might be too many for one.
        let pause = PAUSE_MIN_MS + dice.below(PAUSE_MAX_MS);
        cluster.sleep(millis(pause)).await;
        let client = cluster.observer([dice.between(1, cluster.nodes())]).await;
        let node = NodeId(dice.between(1, cluster.nodes()));
        match change(&cluster, client.unrecorded(), node, &mut dice).await {
            Ok((change, epoch)) => {
                cluster.note(&format!("epoch {epoch}: {change}"));
                cluster.happened("a layout that was changed");
            }
            Err(error) => cluster.note(&error.to_string()),
        }
    }
    settled(&cluster).await;
    Ok(())
}

async fn change(
    cluster: &Cluster,
    client: &Client,
    node: NodeId,
    dice: &mut Dice,
) -> Result<(String, u64), Error> {
    let known = client.cluster().await?;
    let mut members = known.members.iter();
    let away = members.find(|member| member.state != MemberState::Active);
    let (away, is_simple) = (away.map(|away| away.node), dice.below(3) > 0);
    let change = match (away, is_simple) {
        (Some(new), false) => {
            let (old, is_lost) = (node, false);
            Err(StagedChange::Replace { old, new, is_lost })
        }
        (None, false) => {
            let capacity = if dice.below(2) == 0 { 1 } else { 3 };
            Err(StagedChange::Capacity { node, capacity })
        }
        (Some(node), true) => Ok((node, MemberState::Active)),
        (None, true) => Ok((node, MemberState::Leaving)),
    };
    let text = format!("{change:?}");
    let kind = match change {
        Ok((_, MemberState::Active)) => "a node that joined",
        Ok(_) => "a node that left",
        Err(StagedChange::Replace { .. }) => "a node that was replaced",
        Err(_) => "a capacity that was changed",
    };
    match change {
        Ok((node, state)) => client.change_member(MemberChange { node, state }).await?,
        Err(change) => client.stage_layout(change).await?,
    };
    let epoch = client.force_layout().await?.epoch;
    cluster.happened(kind);
    Ok((text, epoch))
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
pub async fn settled(cluster: &Cluster) {
    loop {
        let mut views = Vec::new();
        for node in 1..=cluster.nodes() {
            let client = cluster.observer([node]).await;
            let described = client.unrecorded().cluster().await;
            views.push(described.ok().map(|cluster| cluster.view));
        }
        let is_purgeable = views[0].is_some_and(|view| view.phase == Phase::Stable);
        if is_purgeable && views.iter().all(|view| *view == views[0]) {
            return;
        }
        cluster.sleep(LOOK_EVERY).await;
    }
}
