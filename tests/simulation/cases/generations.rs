//! Generations of origins, which keep slice clocks short without forgetting a delete.

use cartwheel::config::Config;
use cartwheel_client::{JobChange, JobKind};
use cartwheel_simulation::{Cluster, Fault, Simulation, links, millis, secs};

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

/// Node 3 starts from an old copy, and takes a write while it is cut off.
pub fn old_copy_writes_alone(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    old_copy(seed)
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

/// Node 3 starts from an old copy, and replaces the new value of the deleted key before its rebuild.
pub fn old_copy_replaces_a_value(seed: u64) -> Simulation {
    old_copy(seed).named("an old copy that replaces a value").client("bob", |cluster| async move {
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
fn old_copy(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .shards(1)
        .step(millis(8))
        .configure(|config| {
            fast_gc(config);
            config.repair.generation_origins = 0;
        })
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            cluster.until(millis(1_200)).await;
            let put = carts.put("deleted", "milk").w(3).await?;
            cluster.until(secs(2)).await;
            let deleted = carts.delete("deleted", put.context).await?;
            for second in 3..25 {
                cluster.until(secs(second)).await;
                carts.put(format!("cart-{second}"), "milk").await?;
            }
            cluster.until(secs(33)).await;
            // Only the last generation with writes is open, so the origin of the deleted value has no entry.
            let origins = longest_clock(&cluster, 1).await?;
            if origins != 1 {
                cluster.fail(format!("a slice clock has {origins} origins"));
            }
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

async fn longest_clock(cluster: &Cluster, node: u64) -> Result<u64, cartwheel_client::Error> {
    Ok(cluster.client_of([node], 4).await.unrecorded().counters().await?.slice_clock_origins)
}

fn fast_gc(config: &mut Config) {
    config.ring.partitions = 2;
    config.repair.interval_ms = 100;
    config.repair.max_write_age_ms = 600;
}
