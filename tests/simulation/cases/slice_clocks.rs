//! Nodes that compare their data while a peer does not have all that it knows of.

use std::time::Duration;

use cartwheel::config::Config;
use cartwheel_client::{JobChange, JobKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::keys::{key_on_first_three_nodes, two_keys_in_one_slice};

/// Node 2 misses a write, and node 3, which coordinates it, writes it to its disk only after they have compared.
pub fn coordinator_with_stuck_disk(seed: u64) -> Simulation {
    missed_by_node_2(seed)
        .named("clocks of a writer whose disk is stuck")
        .client("alice", |cluster| alice(cluster, 1))
        .at(millis(2_050), Fault::Stick(vec![3]))
        .at(secs(12), Fault::Unstick(vec![3]))
}

/// Node 2 misses a write, and node 3 can't read its record when they compare.
pub fn peer_with_corrupt_record(seed: u64) -> Simulation {
    let damaged = Fault::Corrupt { node: 3, key: "cart".into(), at: seed as usize };
    missed_by_node_2(seed)
        .named("clocks of a peer with a corrupt record")
        .client("alice", |cluster| alice(cluster, 2))
        .at(millis(3_800), damaged)
}

/// Node 3 misses one of two siblings. The others compare themselves with it before it has got that one.
pub fn owner_missed_sibling(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("clocks of an owner that has missed a sibling")
        .configure(repair_alone)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            carts.put("cart", "milk").await?;
            cluster.until(millis(6_200)).await;
            carts.put("cart", "eggs").await?;
            cluster.until(secs(20)).await;
            let found = carts.get("cart").r(3).await?.values.len();
            if found != 2 {
                cluster.fail(format!("{found} of 2 siblings"));
            }
            Ok(())
        })
        .at(secs(6), Fault::Cut(links(&[3], &[1, 2])))
        .at(secs(8), Fault::Mend(links(&[3], &[1, 2])))
}

/// Node 1 and a fallback have a write. Node 1 loses its record, and is repaired by owners that have never had one,
/// before the fallback is back.
pub fn owner_lost_record(seed: u64) -> Simulation {
    let key = key_on_first_three_nodes(5);
    let damaged = Fault::Corrupt { node: 1, key: key.as_str().into(), at: seed as usize };
    Simulation::from_seed(seed)
        .named("clocks of an owner that has lost a record")
        .nodes(5)
        .configure(|config| config.repair.interval_ms = 200)
        .client("alice", move |cluster| async move {
            cluster.until(secs(3)).await;
            written_and_found(cluster, key, secs(40)).await
        })
        .at(secs(1), Fault::Crash(vec![2, 3]))
        .at(secs(5), Fault::Crash(vec![4, 5]))
        .at(secs(6), damaged)
        .at(secs(7), Fault::Crash(vec![1]))
        .at(secs(8), Fault::Restart(vec![1, 2, 3]))
        .at(secs(20), Fault::Restart(vec![4, 5]))
}

/// A deleted key waits for the origin of node 1, which writes another key of the slice long after.
pub fn origin_in_use(seed: u64) -> Simulation {
    let [key, deleted] = two_keys_in_one_slice(3);
    Simulation::from_seed(seed).named("clocks of an origin in use").configure(fast_tombstone_gc).client(
        "alice",
        move |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            let mut put = carts.put(&deleted, "eggs").await?;
            while cluster.now() < secs(20) {
                put = carts.put(&deleted, "eggs").context(put.context).await?;
                put.context = carts.delete(&deleted, put.context).await?.context;
                cluster.sleep(millis(100)).await;
            }
            written_and_found(cluster, key, secs(22)).await
        },
    )
}

/// Puts through node 1, and reads from all owners long after.
async fn written_and_found(cluster: Cluster, key: String, after: Duration) -> ClientResult {
    let carts = cluster.client_of([1], 4).await.bucket();
    carts.put(&key, "milk").await?;
    cluster.until(after).await;
    let cart = carts.get(&key).r(3).await?;
    if cart.is_absent() {
        cluster.fail("the write is gone");
    }
    Ok(())
}

/// Node 1 and a fallback have a write. Node 1 loses its record, and has deleted another key of the slice, whose record
/// waits for the origin of both writes. The fallback is away for long (REPLICATION.md, "Slice clocks and GC").
pub fn origin_with_write_on_fallback(seed: u64) -> Simulation {
    let [key, deleted] = two_keys_in_one_slice(5);
    let damaged = Fault::Corrupt { node: 1, key: key.as_str().into(), at: seed as usize };
    Simulation::from_seed(seed)
        .named("clocks of an origin with a write on a fallback")
        .nodes(5)
        .configure(fast_tombstone_gc)
        .client("alice", move |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            cluster.until(secs(3)).await;
            let put = carts.put(&deleted, "eggs").await?;
            carts.delete(&deleted, put.context).await?;
            written_and_found(cluster, key, secs(60)).await
        })
        .at(secs(1), Fault::Crash(vec![2, 3]))
        .at(secs(5), Fault::Crash(vec![4, 5]))
        .at(secs(6), damaged)
        .at(secs(7), Fault::Crash(vec![1]))
        .at(secs(8), Fault::Restart(vec![1, 2, 3]))
        .at(secs(40), Fault::Restart(vec![4, 5]))
}

/// A write of node 1 is in flight to both other owners, and node 1 loses its own record. The others close its origin
/// for a deleted key. They would discard the write when it arrives, so they must not acknowledge it.
pub fn origin_with_write_in_flight(seed: u64) -> Simulation {
    let [key, deleted] = two_keys_in_one_slice(3);
    let damaged = Fault::Corrupt { node: 1, key: key.as_str().into(), at: seed as usize };
    Simulation::from_seed(seed)
        .named("clocks of an origin with a write in flight")
        .configure(|config| {
            fast_tombstone_gc(config);
            config.links.idle_timeout_ms = 300_000;
            config.coordination.silent_ms = 300_000;
        })
        .client("alice", move |cluster| async move {
            let carts = cluster.client_of([1], 0).await.bucket();
            cluster.until(secs(2)).await;
            let put = carts.put(&deleted, "eggs").await?;
            carts.delete(&deleted, put.context).await?;
            cluster.until(millis(3_020)).await;
            // The checker looks for the value if this succeeds.
            let _ = carts.put(&key, "milk").timeout(secs(55)).await;
            Ok(())
        })
        .client("operator", |cluster| async move {
            cluster.until(millis(2_500)).await;
            change_repair(&cluster, JobChange::Pause).await?;
            cluster.until(secs(4)).await;
            let [key, _] = two_keys_in_one_slice(3);
            // It fails for the corrupt record, and repairs that.
            let _ = cluster.client_of([2], 0).await.bucket().get(&key).r(3).await;
            change_repair(&cluster, JobChange::Resume).await
        })
        .at(secs(3), Fault::Stall(links(&[1], &[2, 3])))
        .at(millis(3_500), damaged)
        .at(secs(40), Fault::Unstall(links(&[1], &[2, 3])))
        .at_most(secs(120))
}

async fn change_repair(cluster: &Cluster, change: JobChange) -> ClientResult {
    let client = cluster.client_of([2], 0).await;
    client.unrecorded().change_jobs(JobKind::Repair, change).await?;
    Ok(())
}

/// Node 3 is restored from a copy with a value whose tombstone all owners have purged. The key is written again later.
pub fn old_store_after_tombstone_gc(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("clocks of a backup from before a purged tombstone")
        .configure(fast_tombstone_gc)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            let put = carts.put("cart", "milk").w(3).await?;
            cluster.until(secs(3)).await;
            carts.delete("cart", put.context).await?;
            cluster.until(secs(19)).await;
            let counters = cluster.client().await.unrecorded().counters().await?;
            assert!(counters.replicas.purged > 0);
            cluster.until(secs(26)).await;
            carts.get("cart").r(3).await?;
            written_and_found(cluster, "cart".to_owned(), secs(28)).await
        })
        .at(secs(2), Fault::CopyDisk(3))
        .at(secs(20), Fault::RollBack(3))
        .at(secs(21), Fault::Restart(vec![3]))
}

/// Node 2 is cut off. It meets node 3 again two seconds before node 1.
fn missed_by_node_2(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .configure(repair_alone)
        .at(secs(2), Fault::Cut(links(&[2], &[1, 3])))
        .at(secs(4), Fault::Mend(links(&[2], &[3])))
        .at(secs(6), Fault::Mend(links(&[2], &[1])))
}

fn fast_tombstone_gc(config: &mut Config) {
    config.repair.interval_ms = 100;
    config.repair.max_write_age_ms = 3_000;
}

/// The scrub, which would find a corrupt record first, pauses for minutes once it has read the first one.
fn repair_alone(config: &mut Config) {
    config.repair.scrub_bytes_per_second = 1;
    config.repair.hint_round_ms = 3_600_000;
    config.repair.interval_ms = 200;
}

/// Writes when node 2 is cut off, and reads long after.
async fn alice(cluster: Cluster, w: u8) -> ClientResult {
    let carts = cluster.client_of([3], 4).await.bucket();
    cluster.until(millis(2_200)).await;
    carts.put("cart", "milk").w(w).await?;
    cluster.until(secs(20)).await;
    if carts.get("cart").await?.is_absent() {
        cluster.fail("the write is gone");
    }
    Ok(())
}
