//! The records of deleted keys: they go once no node needs them, and not before.

use cartwheel::config::Config;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Report, Simulation, links, secs};

use crate::cases::keys::key_on_first_three_nodes;

const CARTS: u64 = 20;

const NODES: u64 = 4;

fn fast_tombstone_gc(config: &mut Config) {
    config.repair.interval_ms = 300;
    config.repair.max_write_age_ms = 3_000;
}

/// The number of tombstones that all nodes have purged.
async fn purged(cluster: &Cluster) -> Result<u64, cartwheel_client::Error> {
    let mut purged = 0;
    for node in 1..=cluster.nodes() {
        let client = cluster.client_of([node], 0).await;
        purged += client.unrecorded().counters().await?.replicas.purged;
    }
    Ok(purged)
}

/// Deletes carts, waits, and reads them with the context of the delete.
async fn shop(cluster: Cluster, expected: u64) -> ClientResult {
    let carts = cluster.client_of([1, 2], 0).await.bucket();
    let mut deleted = Vec::new();
    for cart in 0..CARTS {
        let key = format!("cart-{cart}");
        let put = carts.put(&key, "milk").await?;
        deleted.push((key.clone(), carts.delete(&key, put.context).await?));
    }
    cluster.until(secs(30)).await;
    for (key, deleted) in deleted {
        let cart = carts.get(&key).context(&deleted.context).await?;
        if !cart.is_absent() {
            cluster.fail(format!("{key} is back"));
        }
    }
    let purged = purged(&cluster).await?;
    if purged != expected {
        cluster.fail(format!("{purged} of {expected} tombstones were purged"));
    }
    Ok(())
}

fn run(expected: u64, faults: impl FnOnce(Simulation) -> Simulation) -> Report {
    let simulation = Simulation::from_seed(1)
        .nodes(NODES)
        .configure(fast_tombstone_gc)
        .client("alice", move |cluster| shop(cluster, expected))
        .at_most(secs(90));
    faults(simulation).run()
}

#[test]
fn tombstone_gc_purges_deleted_keys_on_every_owner() {
    let report = run(3 * CARTS, |simulation| simulation.named("purged tombstones"));
    report.assert_clean();
}

#[test]
fn tombstone_gc_purges_nothing_while_a_node_is_down() {
    let report = run(0, |simulation| {
        let simulation = simulation.named("remembered deletes");
        simulation.at(secs(1), Fault::Crash(vec![4])).at(secs(32), Fault::Restart(vec![4]))
    });
    report.assert_clean();
}

/// Deletes a cart while all its owners are away or their disks are stuck, and waits for the tombstone's purge.
async fn delete_and_wait(cluster: Cluster, coordinators: &'static [u64]) -> ClientResult {
    let key = key_on_first_three_nodes(cluster.nodes());
    let carts = cluster.client_of(coordinators.iter().copied(), 4).await;
    let carts = carts.bucket();
    cluster.until(secs(3)).await;
    let put = carts.put(&key, "milk").await?;
    carts.delete(&key, put.context).await?;
    cluster.until(secs(60)).await;
    match purged(&cluster).await? {
        3 => Ok(()),
        other => Err(format!("{other} of 3 tombstones were purged").into()),
    }
}

#[test]
fn tombstone_gc_purges_a_delete_that_a_fallback_coordinated() {
    let report = Simulation::from_seed(1)
        .named("purged tombstones of fallbacks")
        .nodes(5)
        .configure(fast_tombstone_gc)
        .client("alice", |cluster| delete_and_wait(cluster, &[4, 5]))
        .at(secs(1), Fault::Crash(vec![1, 2, 3]))
        .at(secs(6), Fault::Restart(vec![1, 2, 3]))
        .run();
    report.assert_clean();
}

#[test]
fn tombstone_gc_purges_a_delete_that_its_coordinator_lost_in_a_crash() {
    let report = Simulation::from_seed(1)
        .named("purged tombstones of a coordinator without power")
        .configure(fast_tombstone_gc)
        .client("alice", |cluster| delete_and_wait(cluster, &[1]))
        .at(secs(2), Fault::Stick(vec![1]))
        .at(secs(4), Fault::Crash(vec![1]))
        .at(secs(6), Fault::Restart(vec![1]))
        .run();
    report.assert_clean();
}

/// Nobody but its owner could say what has replaced it.
#[test]
fn a_replica_write_over_the_maximum_write_age_is_delivered_again() {
    let between = links(&[1], &[3]);
    let report = Simulation::from_seed(1)
        .named("records on their way")
        .configure(|config| {
            fast_tombstone_gc(config);
            config.repair.interval_ms = 3_600_000;
        })
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            cluster.until(secs(3)).await;
            carts.put("cart", "milk").await?;
            cluster.until(secs(20)).await;
            let third = cluster.client_of([3], 0).await.bucket();
            if third.get("cart").r(1).await?.is_absent() {
                cluster.fail("node 3 has no cart");
            }
            Ok(())
        })
        .at(secs(2), Fault::Hold(between.clone()))
        .at(secs(6), Fault::Release(between))
        .run();
    report.assert_clean();
}
