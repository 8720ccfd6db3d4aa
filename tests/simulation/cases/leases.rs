//! Leases and fencing tokens under suspended machines, wrong clocks, new buckets and snapshots.

use std::time::Duration;

use cartwheel_client::{Bucket, BucketPolicy, ConflictRule, Error};
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, Simulation, millis, secs};
use futures::future::try_join_all;

/// The checker does not know these buckets: each case checks its own promise.
const LOCKS: &str = "locks";
const KEYS: usize = 12;

fn three_nodes(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).nodes(3).configure(|config| config.ring.partitions = 8)
}

async fn create(cluster: &Cluster, name: &str) -> Result<Bucket, Error> {
    let client = cluster.client_of(1..=3, 4).await.unrecorded().clone();
    let conflict = ConflictRule::Linearizable;
    client.create_bucket(BucketPolicy { name: name.to_owned(), conflict, ..BucketPolicy::default_bucket(3) }).await?;
    Ok(client.bucket(name))
}

/// Writes all keys at once, and returns their versions.
async fn tokens(bucket: &Bucket) -> Result<Vec<Option<u64>>, Error> {
    let written = try_join_all((0..KEYS).map(|key| bucket.put(format!("lock-{key}"), "holder").send())).await?;
    Ok(written.into_iter().map(|written| written.version).collect())
}

fn expect_rising(cluster: &Cluster, before: &[Option<u64>], after: &[Option<u64>]) {
    if before.iter().zip(after).any(|(before, after)| after <= before) {
        cluster.fail(format!("the tokens {before:?} are followed by {after:?}"));
    }
}

/// Takes each lock as soon as it can, and then again. Fails the run if a lease is shorter than granted.
async fn take_twice(cluster: &Cluster, bucket: &Bucket, lease: Duration) -> ClientResult {
    let take = async |key: &str, holder: &'static str| loop {
        let asked = cluster.now();
        if bucket.put(key, holder).ttl(lease).if_absent().await.is_ok() {
            return asked;
        }
        cluster.sleep(millis(50)).await;
    };
    let locks = (0..KEYS).map(async |key| -> ClientResult {
        let key = format!("lease-{key}");
        let asked = take(&key, "first").await;
        take(&key, "second").await;
        if cluster.now() < asked + lease {
            cluster.fail(format!("the lease of {key} has lasted {:?} of {lease:?}", cluster.now() - asked));
        }
        Ok(())
    });
    try_join_all(locks).await.map(drop)
}

/// All machines are suspended for 15 s, and grant leases before their next regular measurement of the clocks.
pub fn after_a_suspend(seed: u64) -> Simulation {
    let mut simulation = three_nodes(seed, "leases after a suspend").client("holder", async |cluster: Cluster| {
        tokens(&create(&cluster, LOCKS).await?).await?;
        cluster.until(millis(19_010)).await;
        let locks = cluster.client_of(1..=3, 4).await.unrecorded().bucket(LOCKS);
        take_twice(&cluster, &locks, secs(5)).await
    });
    for node in 1..=3 {
        simulation = simulation
            .at(secs(4), Fault::Machine(node, MachineFault::Suspend))
            .at(secs(19), Fault::Machine(node, MachineFault::RunAgain));
    }
    simulation
}

/// Both clocks of node 1 stand still for 15 s. The node then grants leases in its old rounds, for keys of those rounds.
pub fn after_a_paused_vm(seed: u64) -> Simulation {
    three_nodes(seed, "leases after a paused virtual machine")
        .client("holder", async |cluster: Cluster| {
            let locks = create(&cluster, LOCKS).await?;
            for key in (0..KEYS).map(|key| format!("lease-{key}")) {
                let written = locks.put(&*key, "earlier").await?;
                locks.delete(&*key).context(&written.context).await?;
            }
            cluster.until(millis(19_010)).await;
            let locks = cluster.client_of(1..=1, 4).await.unrecorded().bucket(LOCKS);
            take_twice(&cluster, &locks, secs(8)).await
        })
        .at(secs(4), Fault::Machine(1, MachineFault::Suspend))
        .at(secs(19), Fault::Machine(1, MachineFault::LoseTime(secs(15))))
        .at(secs(19), Fault::Machine(1, MachineFault::RunAgain))
}

/// The clock of node 2 is 450 ms ahead. When node 3 dies, the cluster time moves halfway to that clock.
pub fn across_a_step_of_the_cluster_time(seed: u64) -> Simulation {
    three_nodes(seed, "leases while the cluster time steps")
        .client("holder", async |cluster: Cluster| {
            let locks = create(&cluster, LOCKS).await?;
            cluster.until(secs(5)).await;
            take_twice(&cluster, &locks, secs(6)).await
        })
        .at(millis(100), Fault::Machine(2, MachineFault::SkewClock(450)))
        .at(secs(6), Fault::Kill(vec![3]))
}

/// Node 3 restarts, so its slices get later rounds than the others. Then the keys move to new buckets.
pub fn in_new_buckets(seed: u64) -> Simulation {
    three_nodes(seed, "tokens in new buckets")
        .client("holder", async |cluster: Cluster| {
            let locks = create(&cluster, LOCKS).await?;
            tokens(&locks).await?;
            cluster.until(secs(8)).await;
            let mut before = tokens(&locks).await?;
            for name in ["second", "third", "fourth"] {
                let bucket = create(&cluster, name).await?;
                let created = cluster.now();
                let after = tokens(&bucket).await?;
                if cluster.now() > created + millis(200) {
                    cluster.fail(format!("the first writes have taken {:?}", cluster.now() - created));
                }
                expect_rising(&cluster, &before, &after);
                bucket.client().delete_bucket(name).await?;
                before = after;
            }
            Ok(())
        })
        .at(secs(4), Fault::Kill(vec![3]))
        .at(secs(5), Fault::Restart(vec![3]))
}

/// Two nodes start from snapshots, the second a second after the first, and serve before their time is verified.
pub fn after_snapshots_of_all_nodes(seed: u64) -> Simulation {
    three_nodes(seed, "tokens after snapshots of all nodes")
        .client("holder", async |cluster: Cluster| {
            let locks = create(&cluster, LOCKS).await?;
            tokens(&locks).await?;
            cluster.until(secs(9)).await;
            let before = tokens(&locks).await?;
            cluster.until(secs(13)).await;
            let locks = cluster.client_of(1..=2, 4).await.unrecorded().bucket(LOCKS);
            loop {
                if let Ok(after) = tokens(&locks).await {
                    expect_rising(&cluster, &before, &after);
                    return Ok(());
                }
                cluster.sleep(millis(10)).await;
            }
        })
        .at(secs(4), Fault::CopyAllDisks)
        .at(secs(5), Fault::Kill(vec![1, 2, 3]))
        .at(secs(6), Fault::Restart(vec![1, 2, 3]))
        .at(secs(11), Fault::RollBackAll)
        // Node 2 is ahead, so no majority agrees on the time.
        .at(secs(11), Fault::Machine(2, MachineFault::JumpClock(3_600_000)))
        .at(secs(12), Fault::Restart(vec![1]))
        .at(secs(13), Fault::Restart(vec![2]))
}
