//! Generations of origins, which keep slice clocks short without forgetting a delete.

use std::time::Duration;

use cartwheel::config::Config;
use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel::version::GenerationTag;
use cartwheel_client::{JobChange, JobKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, change_member, links, millis, secs};

const RESTARTS: u64 = 36;

/// Each restart adds an origin. Two generations of four, and the restarts during a closing, need far fewer entries.
const ORIGINS_MAX: u64 = 18;

/// Node 3 restarts again and again, and coordinates a write in each of its runs.
pub fn many_restarts(seed: u64) -> Simulation {
    let restarted_at = |restart| secs(3 + 4 * restart);
    let simulation = Simulation::from_seed(seed).named("many restarts").shards(1).step(millis(8));
    let simulation = simulation.at_most(secs(200)).configure(|config| {
        fast_gc(config);
        config.repair.generation_origins = 1;
    });
    let simulation = simulation.client("alice", move |cluster| async move {
        for restart in 0..RESTARTS {
            cluster.until(restarted_at(restart) + secs(1)).await;
            let carts = cluster.client_of([3], 8).await.bucket();
            carts.put(format!("cart-{restart}"), "milk").await?;
            let origins = longest_clock(&cluster, 1).await?;
            if origins > ORIGINS_MAX || restart > 2 && origins == 0 {
                cluster.fail(format!("a slice clock has {origins} origins after {restart} restarts"));
            }
        }
        Ok(())
    });
    (0..RESTARTS).map(restarted_at).fold(simulation, |simulation, at| {
        simulation.at(at, Fault::Kill(vec![3])).at(at + millis(100), Fault::Restart(vec![3]))
    })
}

/// The provisional origins that stay open, if each generation has one.
const PROVISIONAL_ORIGINS: u64 = GenerationTag::PROVISIONAL_GRACE as u64 + 1;

/// All nodes lose power again and again. Node 1 is back first, and takes a write before any peer is up.
pub fn many_power_cuts(seed: u64) -> Simulation {
    let cut_at = |cut: u64| secs(3 + 7 * cut);
    let simulation = short_generations(seed).named("many power cuts").client("alice", move |cluster| async move {
        for cut in 0..14 {
            cluster.until(cut_at(cut) + secs(1)).await;
            let carts = cluster.client_of([1], 0).await.bucket();
            carts.put(format!("cart-{cut}"), "milk").w(1).await?;
        }
        expect_origins(&cluster, cut_at(15), PROVISIONAL_ORIGINS).await
    });
    (0..14).map(cut_at).fold(simulation, |simulation, at| {
        let simulation = simulation.at(at, Fault::Crash(vec![1, 2, 3])).at(at + millis(100), Fault::Restart(vec![1]));
        simulation.at(at + secs(3), Fault::Restart(vec![2, 3]))
    })
}

/// The only node restarts again and again, and replaces a value in each of its runs. Then a node joins, which would
/// discard the writes of a closed generation.
pub fn many_restarts_alone(seed: u64) -> Simulation {
    let restarted_at = |restart: u64| secs(3 + 5 * restart);
    let simulation = short_generations(seed).named("many restarts of a single node").nodes(1).joining(1);
    let simulation = simulation.client("alice", move |cluster| async move {
        for restart in 0..20 {
            cluster.until(restarted_at(restart) + secs(1)).await;
            let carts = cluster.client_of([1], 4).await.bucket();
            let cart = carts.get("cart").await?;
            carts.put("cart", format!("milk-{restart}")).context(&cart.context).await?;
        }
        expect_origins(&cluster, restarted_at(21), PROVISIONAL_ORIGINS).await?;
        change_member(&cluster, NodeId(2), MemberState::Active).await;
        cluster.client_of([1], 4).await.bucket().put("new", "eggs").await?;
        Ok(())
    });
    let simulation = simulation.at(secs(0), Fault::Crash(vec![2])).at(restarted_at(21), Fault::Restart(vec![2]));
    (0..20).map(restarted_at).fold(simulation, restart_node_1)
}

/// A copy from before the cluster grew runs alone until it has closed the generation of the cluster's values.
pub fn copy_that_runs_ahead(seed: u64) -> Simulation {
    let simulation =
        grown_cluster(seed).named("a copy that runs ahead").may_lose([1]).client("bob", |cluster| async move {
            cluster.until(millis(40_100)).await;
            let carts = cluster.client_of([1], 8).await.unrecorded().bucket("default");
            for second in 41..51 {
                cluster.until(secs(second)).await;
                carts.put(format!("own-{second}"), "eggs").await?;
            }
            Ok(())
        });
    let simulation = simulation.at(secs(56), Fault::Mend(links(&[1], &[2, 3])));
    simulation.at(secs(64), Fault::Wipe(1)).at(millis(64_100), Fault::Restart(vec![1]))
}

/// The only member is copied while two nodes wait, they join, and a later write begins a generation. At second 40 node 1 starts from
/// the copy, and is cut off.
fn grown_cluster(seed: u64) -> Simulation {
    let simulation = short_generations(seed).nodes(1).joining(2).configure(|config| {
        close_every_generation(config);
        config.gossip.round_ms = 100;
    });
    let simulation = simulation.client("alice", move |cluster| async move {
        cluster.until(secs(4)).await;
        for node in [2, 3] {
            change_member(&cluster, NodeId(node), MemberState::Active).await;
        }
        cluster.client_of([2], 4).await.bucket().put("cart", "milk").await?;
        Ok(())
    });
    simulation
        .at(secs(3), Fault::CopyDisk(1))
        .at(secs(39), Fault::Cut(links(&[1], &[2, 3])))
        .at(millis(39_500), Fault::RollBack(1))
        .at(secs(40), Fault::Restart(vec![1]))
}

/// Node 3 starts from an old copy, and takes a write while it is cut off.
pub fn old_copy_writes_alone(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    old_copy(seed, 6)
        .named("an old copy that writes alone")
        .client("bob", |cluster| async move {
            cluster.until(secs(44)).await;
            cluster.client_of([3], 4).await.bucket().put("new", "eggs").w(1).await?;
            cluster.until(secs(60)).await;
            let carts = cluster.client_of([1], 4).await.bucket();
            if carts.get("new").r(3).strict().await?.is_absent() {
                cluster.fail("the write of the old copy is lost");
            }
            Ok(())
        })
        .at(millis(35_900), Fault::Cut(away.clone()))
        .at(secs(46), Fault::Mend(away))
}

/// As [`old_copy_writes_alone`], but the copy is so old that the owners would discard its write. The node must stop and
/// keep the write for a salvage, until the operator gives it an empty directory.
pub fn outdated_copy(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    old_copy(seed, 22)
        .named("an outdated copy")
        .may_lose([3])
        .client("bob", |cluster| async move {
            cluster.until(secs(44)).await;
            cluster.client_of([3], 4).await.unrecorded().bucket("default").put("new", "eggs").w(1).await?;
            for second in [49, 53] {
                cluster.until(secs(second)).await;
                if tokio::time::timeout(secs(1), cluster.client_of([3], 0)).await.is_ok() {
                    cluster.fail(format!("the outdated copy serves at second {second}"));
                }
            }
            Ok(())
        })
        .at(millis(35_900), Fault::Cut(away.clone()))
        .at(secs(46), Fault::Mend(away.clone()))
        // Without a peer, only the store itself can refuse this start.
        .at(millis(50_100), Fault::Cut(away.clone()))
        .at(millis(50_200), Fault::Restart(vec![3]))
        .at(secs(55), Fault::Mend(away))
        .at(secs(55), Fault::Wipe(3))
        .at(millis(55_100), Fault::Restart(vec![3]))
}

/// Node 3 starts from an old copy, and replaces the new value of the deleted key before its rebuild.
pub fn old_copy_replaces_a_value(seed: u64) -> Simulation {
    old_copy(seed, 6).named("an old copy that replaces a value").client("bob", |cluster| async move {
        cluster.until(secs(34)).await;
        let first = cluster.client_of([1], 4).await;
        let put = first.bucket().put("deleted", "eggs").await?;
        first.unrecorded().change_jobs(JobKind::Rebuild, JobChange::Pause).await?;
        cluster.until(secs(37)).await;
        cluster.client_of([3], 8).await.bucket().put("deleted", "bread").context(put.context).await?;
        first.unrecorded().change_jobs(JobKind::Rebuild, JobChange::Resume).await?;
        Ok(())
    })
}

/// Node 3 is copied, and rolled back at second 36. By then a value of the copy is deleted, and its generation closed.
/// Each of the later writes begins at most one generation.
fn old_copy(seed: u64, later_writes: u64) -> Simulation {
    short_generations(seed)
        .client("alice", move |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            cluster.until(millis(1_200)).await;
            let put = carts.put("deleted", "milk").w(3).await?;
            cluster.until(secs(2)).await;
            let deleted = carts.delete("deleted", put.context).await?;
            for second in 3..3 + later_writes {
                cluster.until(secs(second)).await;
                carts.put(format!("cart-{second}"), "milk").await?;
            }
            // Only the last generation with writes is open, so the origin of the deleted value has no entry.
            expect_origins(&cluster, secs(33), 1).await?;
            cluster.until(secs(60)).await;
            let found = carts.get("deleted").r(3).context(&deleted.context).await?;
            if found.values.iter().any(|value| value.bytes == "milk") {
                cluster.fail("the deleted value is back");
            }
            Ok(())
        })
        .at(millis(1_700), Fault::CopyDisk(3))
        .at(secs(36), Fault::RollBack(3))
        .at(secs(37), Fault::Restart(vec![3]))
}

fn short_generations(seed: u64) -> Simulation {
    Simulation::from_seed(seed).shards(1).step(millis(8)).at_most(secs(300)).configure(close_every_generation)
}

fn close_every_generation(config: &mut Config) {
    fast_gc(config);
    config.repair.generation_origins = 0;
}

fn restart_node_1(simulation: Simulation, at: Duration) -> Simulation {
    simulation.at(at, Fault::Crash(vec![1])).at(at + millis(100), Fault::Restart(vec![1]))
}

async fn expect_origins(cluster: &Cluster, at: Duration, expected: u64) -> ClientResult {
    cluster.until(at).await;
    let origins = longest_clock(cluster, 1).await?;
    if origins != expected {
        cluster.fail(format!("a slice clock has {origins} origins, not {expected}"));
    }
    Ok(())
}

async fn longest_clock(cluster: &Cluster, node: u64) -> Result<u64, cartwheel_client::Error> {
    Ok(cluster.client_of([node], 4).await.unrecorded().counters().await?.slice_clock_origins)
}

fn fast_gc(config: &mut Config) {
    config.ring.partitions = 2;
    config.repair.interval_ms = 100;
    config.repair.max_write_age_ms = 600;
}
