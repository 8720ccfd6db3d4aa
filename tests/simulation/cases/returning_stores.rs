//! Directories that come back with a state that the other owners never saw.

use cartwheel::config::Config;
use cartwheel_client::JobKind;
use cartwheel_simulation::{Fault, Simulation, links, millis, secs};

const KEYS: usize = 4;

/// Node 3 takes updates while it is cut off, and is rebuilt from an empty directory. Its own directory returns once the
/// others have closed its origins.
pub fn with_closed_origins(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("a directory that returns after its origins were closed")
        .shards(1)
        .step(millis(8))
        .configure(|config| {
            frequent_repair(config);
            // Else node 3 hands the updates over before the clocks are asked.
            config.repair.hint_round_ms = 3_600_000;
        })
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([3], 0).await.bucket();
            let retrying = cluster.client_of([1], 8).await.bucket();
            let mut contexts = Vec::new();
            for key in 0..KEYS {
                let put = retrying.put(format!("cart-{key}"), "milk").w(3).await?;
                contexts.push(put.context);
            }
            cluster.until(secs(3)).await;
            // Its tombstone waits for the origin of node 3, which no exchange has covered this far.
            let put = carts.put("deleted", "eggs").w(3).await?;
            carts.delete("deleted", put.context).w(3).await?;
            cluster.until(millis(4_020)).await;
            let updates = contexts.into_iter().enumerate().map(|(key, context)| {
                let update = carts.put(format!("cart-{key}"), "bread").context(context);
                update.timeout(millis(400)).send()
            });
            futures::future::join_all(updates).await;
            cluster.until(secs(45)).await;
            for key in 0..KEYS {
                let cart = retrying.get(format!("cart-{key}")).r(3).strict().await?;
                if cart.is_absent() {
                    cluster.fail(format!("cart-{key} has neither its value nor the update"));
                }
            }
            Ok(())
        })
        // No comparison completes with node 3 from then on, and writes still reach all.
        .client("operator", |cluster| async move {
            use cartwheel_client::JobChange::{Pause, Resume};
            for (at, change) in [(millis(2_500), Pause), (secs(6), Resume)] {
                cluster.until(at).await;
                let client = cluster.client_of([1], 4).await;
                client.unrecorded().change_jobs(JobKind::Repair, change).await?;
            }
            Ok(())
        })
        .at(secs(4), Fault::Cut(away.clone()))
        .at(millis(4_600), Fault::CopyDisk(3))
        .at(millis(4_700), Fault::Wipe(3))
        .at(secs(5), Fault::Mend(away))
        .at(secs(5), Fault::Restart(vec![3]))
        .at(secs(38), Fault::RollBack(3))
        .at(secs(39), Fault::Restart(vec![3]))
}

/// Node 3 has flushed its clocks and not its records, and loses its logs.
pub fn without_write_ahead_logs(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a directory that returns without its logs")
        .step(millis(8))
        .configure(frequent_repair)
        .client("alice", |cluster| async move {
            let carts = cluster.client().await.bucket();
            cluster.until(secs(2)).await;
            for key in 0..KEYS {
                carts.put(format!("cart-{key}"), "milk").w(3).await?;
            }
            Ok(())
        })
        .at(secs(1), Fault::CopyDisk(3))
        .at(secs(5), Fault::LoseLogs(3))
        .at(secs(6), Fault::Restart(vec![3]))
}

fn frequent_repair(config: &mut Config) {
    config.ring.partitions = 4;
    config.repair.interval_ms = 200;
    config.repair.max_write_age_ms = 3_000;
}
