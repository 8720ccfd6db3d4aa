//! Changes of the layout whose new owners die, and the commands of `docs/operating/CLUSTER_CHANGES.md` that restore service.

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, StagedChange};
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, Error, NodeId};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, millis, secs};

const OLD: [u64; 3] = [1, 2, 3];
const NEW: [u64; 3] = [4, 5, 6];
const KEYS: usize = 8;

/// All owners are replaced at once. The new ones die before they have copied, and are removed.
pub fn onto_dead_nodes(seed: u64) -> Simulation {
    simulation(seed, "a change onto dead nodes").client("operator", |cluster| async move {
        let client = fill(&cluster).await?;
        stage(&client, &NEW, MemberState::Active).await?;
        stage(&client, &OLD, MemberState::Leaving).await?;
        client.commit_layout().await?;
        cluster.crash(&NEW);
        cluster.sleep(secs(8)).await;
        stage(&client, &OLD, MemberState::Active).await?;
        stage(&client, &NEW, MemberState::Removed).await?;
        cluster.sleep(secs(3)).await;
        client.cancel_layout().await?;
        serves(&cluster).await
    })
}

/// A commit that gives partitions to a node that is down is refused.
pub fn onto_a_node_that_is_down(seed: u64) -> Simulation {
    simulation(seed, "a change onto a node that is down").client("operator", |cluster| async move {
        let client = fill(&cluster).await?;
        stage(&client, &[4], MemberState::Active).await?;
        cluster.crash(&[4]);
        let refusal = client.commit_layout().await.err().ok_or("it was committed")?;
        assert!(refusal.to_string().contains("node-4 would gain partitions"), "{refusal}");
        client.force_layout().await?;
        client.cancel_layout().await?;
        serves(&cluster).await
    })
}

/// Some nodes join and some leave, and some of the new ones die in a random phase.
pub fn at_random(seed: u64) -> Simulation {
    simulation(seed, "random deaths in a change").client("operator", move |cluster| async move {
        let (client, mut dice) = (fill(&cluster).await?, cluster.dice());
        let mut up_to = |most: usize| dice.between(1, most as u64 + 1) as usize;
        // The first seed is the worst case: all new owners die when it is too late to cancel.
        let mut worst_or_up_to = |most| if seed == 1 { most } else { up_to(most) };
        let joining = &NEW[..worst_or_up_to(3)];
        let leaving = &OLD[..worst_or_up_to(joining.len() + 1) - 1];
        let dead = &joining[..worst_or_up_to(joining.len())];
        let phases = [Phase::Announced, Phase::WritingBoth, Phase::Copying, Phase::ReadingNew];
        let phase = phases[worst_or_up_to(phases.len()) - 1];
        stage(&client, joining, MemberState::Active).await?;
        stage(&client, leaving, MemberState::Leaving).await?;
        client.commit_layout().await?;
        while client.cluster().await?.view.phase < phase {}
        cluster.crash(dead);
        cluster.sleep(millis(1_000 * (worst_or_up_to(10) as u64 - 1))).await;
        while !recover(&client, dead).await? {
            cluster.sleep(secs(1)).await;
        }
        cluster.sleep(secs(8)).await;
        serves(&cluster).await
    })
}

/// One pass through the documented commands, of which some are refused. Returns whether the dead own nothing any more.
async fn recover(client: &Client, dead: &[u64]) -> Result<bool, Error> {
    // Only the first change: the later ones are the recovery.
    if client.cluster().await?.view.epoch == 2 {
        let _ = client.cancel_layout().await;
    }
    if client.cluster().await?.view.phase != Phase::Stable {
        return Ok(false);
    }
    stage(client, &OLD, MemberState::Active).await?;
    let members = client.ring().await?.members;
    let mut owners = Vec::new();
    for node in dead.iter().copied().map(NodeId) {
        // Node 6 is a spare unless it has joined.
        let (old, new, is_lost) = (node, NodeId(6), true);
        if !dead.contains(&6) {
            let _ = client.stage_layout(StagedChange::Replace { old, new, is_lost }).await;
        }
        if client.stage_layout(StagedChange::RemoveWithData { node }).await.is_err() {
            return Ok(false);
        }
        owners.extend(members.iter().map(|member| member.node).filter(|member| *member == node));
    }
    let is_done = owners.is_empty();
    if !is_done && client.commit_layout().await.is_err() {
        let _ = client.commit_layout_without(owners).await;
    }
    Ok(is_done)
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed)
        .named(name)
        .joining(3)
        .shards(1)
        .step(millis(8))
        .may_lose(NEW)
        .configure(|config| {
            config.ring.partitions = 4;
            config.gossip.round_ms = 100;
        })
        .at_most(secs(120))
}

/// Returns a client of node 1.
async fn fill(cluster: &Cluster) -> Result<Client, Error> {
    let client = cluster.client_of([1], 4).await;
    cluster.until(secs(3)).await;
    for key in 0..KEYS {
        client.bucket().put(format!("cart-{key}"), "milk").await?;
    }
    Ok(client.unrecorded().clone())
}

async fn stage(client: &Client, nodes: &[u64], state: MemberState) -> Result<(), Error> {
    for node in nodes.iter().copied().map(NodeId) {
        client.change_member(MemberChange { node, state }).await?;
    }
    Ok(())
}

async fn serves(cluster: &Cluster) -> ClientResult {
    cluster.sleep(secs(1)).await;
    let carts = cluster.client_of([1], 4).await.bucket();
    for key in (0..KEYS).map(|key| format!("cart-{key}")) {
        let cart = carts.get(&key).strict().await?;
        assert!(!cart.is_absent(), "{key} is gone");
        carts.put(&key, "eggs").context(cart.context).await?;
    }
    Ok(())
}
