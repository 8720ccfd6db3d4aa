//! What nodes tell of their hints, and what happens at the bound.

use std::time::Duration;

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{HintsForOwner, RequestError};
use cartwheel::node::NodeId;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};

use crate::cases::decommission::{NODES, change};
use crate::cases::keys::key_on_first_three_nodes;

/// The owner that misses writes.
const AWAY: u64 = 3;

const CARTS: u64 = 20;

/// A survey, and the pause before it.
const SURVEY: Duration = secs(2);

/// What these nodes keep for the owner that is away.
async fn hints(cluster: &Cluster, nodes: &[u64]) -> Result<Vec<HintsForOwner>, cartwheel_client::Error> {
    let mut found = Vec::new();
    for node in nodes {
        let client = cluster.client_of([*node], 4).await;
        let owners = client.unrecorded().hints().await?.owners.into_iter();
        found.extend(owners.filter(|own| own.owner == NodeId(AWAY)));
    }
    Ok(found)
}

async fn fill_carts(cluster: &Cluster) -> ClientResult {
    let carts = cluster.client_of([1, 2], 4).await.bucket();
    for cart in 0..CARTS {
        carts.put(format!("cart-{cart}"), "milk").await?;
    }
    Ok(())
}

#[test]
fn hints_survive_a_restart_and_are_counted_until_hinted_handoff() {
    let report = Simulation::from_seed(1)
        .named("hints that are counted")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            fill_carts(&cluster).await?;
            cluster.until(secs(12)).await;
            let kept = hints(&cluster, &[1, 2]).await?;
            let count: u64 = kept.iter().map(|own| own.hints).sum();
            let oldest = kept.iter().filter_map(|own| own.oldest_ms).max();
            if count < CARTS || oldest < Some(8000) {
                cluster.fail(format!("{kept:?} after the restart"));
            }
            cluster.until(secs(24)).await;
            let left = hints(&cluster, &[1, 2]).await?;
            let delivered: u64 = left.iter().map(|own| own.delivered).sum();
            if left.iter().any(|own| own.hints > 0) || delivered < CARTS {
                cluster.fail(format!("{left:?} after the return"));
            }
            Ok(())
        })
        .at(secs(2), Fault::Kill(vec![AWAY]))
        .at(secs(6), Fault::Kill(vec![1, 2]))
        .at(secs(7), Fault::Restart(vec![1, 2]))
        .at(secs(13), Fault::Restart(vec![AWAY]))
        .run();
    report.assert_clean();
}

#[test]
fn writes_continue_and_mark_dirty_slices_when_the_hint_quota_is_full() {
    let report = Simulation::from_seed(2)
        .named("hints over the bound")
        .configure(|config| config.repair.hint_owner_bytes_max = 200)
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            fill_carts(&cluster).await?;
            cluster.sleep(SURVEY).await;
            let kept = hints(&cluster, &[1, 2]).await?;
            let within = kept.iter().all(|own| own.bytes <= 200);
            if !within || kept.iter().all(|own| own.dirty_slices == 0) {
                cluster.fail(format!("{kept:?}"));
            }
            Ok(())
        })
        .at(secs(2), Fault::Kill(vec![AWAY]))
        .at(secs(9), Fault::Restart(vec![AWAY]))
        .run();
    report.assert_clean();
}

#[test]
fn the_dirty_slices_of_a_force_removed_node_are_cleared() {
    Simulation::from_seed(2)
        .named("dirty slices of a removed node")
        .nodes(NODES)
        .may_lose([AWAY])
        .configure(|config| config.repair.hint_owner_bytes_max = 0)
        .at_most(secs(200))
        .client("alice", |cluster| async move {
            let others: Vec<u64> = (1..=NODES).filter(|node| *node != AWAY).collect();
            let is_dirty = |own: &HintsForOwner| own.dirty_slices > 0;
            cluster.until(secs(3)).await;
            fill_carts(&cluster).await?;
            cluster.until(secs(30)).await;
            if !hints(&cluster, &others).await?.iter().any(is_dirty) {
                cluster.fail("no slice is dirty before the removal");
            }
            change(&cluster, 1, AWAY, MemberState::Removed).await?;
            cluster.sleep(secs(15)).await;
            let left = hints(&cluster, &others).await?;
            if left.iter().any(is_dirty) {
                cluster.fail(format!("{left:?} after the removal"));
            }
            Ok(())
        })
        .at(secs(2), Fault::Kill(vec![AWAY]))
        .run()
        .assert_clean();
}

/// No owner would ever get the record.
#[test]
fn fallbacks_with_a_full_hint_quota_refuse_a_write() {
    let report = Simulation::from_seed(1)
        .named("fallbacks without room")
        .nodes(6)
        .configure(|config| config.repair.hint_owner_bytes_max = 0)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([4, 5, 6], 4).await.bucket();
            let key = key_on_first_three_nodes(6);
            cluster.until(secs(3)).await;
            let refused = carts.put(&key, "milk").await;
            let refusal = refused.err().and_then(|error| error.refusal().cloned());
            if !matches!(refusal, Some(RequestError::NotStored { .. })) {
                cluster.fail(format!("{refusal:?}"));
            }
            cluster.until(secs(10)).await;
            carts.put(&key, "eggs").await?;
            Ok(())
        })
        .at(secs(1), Fault::Crash(vec![1, 2, 3]))
        .at(secs(6), Fault::Restart(vec![1, 2, 3]))
        .run();
    report.assert_clean();
}
