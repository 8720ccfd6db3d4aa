//! Members that are lost for good, and are a majority: the others go on without them.

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::{Phase, View};
use cartwheel_client::{Client, JobChange, JobKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

/// Two of three members are lost, and two new ones take their places. Then the lost ones come back.
pub fn force_removed_nodes_return(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a lost majority that comes back")
        .joining(2)
        .may_lose([2, 3])
        .configure(|config| config.ring.partitions = 8)
        .client("alice", |cluster| async move {
            shop(&cluster, "milk").await?;
            cluster.until(secs(25)).await;
            join_and_force_remove(&cluster, &[2, 3]).await?;
            shop(&cluster, "eggs").await?;
            cluster.until(secs(150)).await;
            Ok(())
        })
        .at(secs(15), Fault::Crash(vec![2, 3]))
        .at(secs(120), Fault::Restart(vec![2, 3]))
        .at_most(secs(300))
}

/// Two of three members are lost, and clients don't wait until the data of the third has moved.
pub fn one_surviving_owner(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("requests right after a majority was given up")
        .joining(2)
        .may_lose([2, 3])
        .configure(|config| config.ring.partitions = 8)
        .client("alice", |cluster| async move {
            shop(&cluster, "milk").await?;
            let client = cluster.client_of([1], 0).await;
            let client = client.unrecorded();
            client.change_jobs(JobKind::Rebalance, JobChange::Pause).await?;
            cluster.until(secs(25)).await;
            join(client, [4, 5]).await?;
            begin_without(&cluster, client, &[2, 3]).await;
            shop(&cluster, "eggs").await?;
            let phase = client.cluster().await?.view.phase;
            if phase >= Phase::ReadingNew {
                cluster.fail(format!("requests had to wait until the phase {phase}"));
            }
            client.change_jobs(JobKind::Rebalance, JobChange::Resume).await?;
            shop(&cluster, "bread").await?;
            // The last look compares the member lists, which change until all nodes have reported the end.
            cluster.sleep(secs(30)).await;
            Ok(())
        })
        .at(secs(15), Fault::Crash(vec![2, 3]))
        .at_most(secs(300))
}

/// All owners of some keys are lost, and fallbacks take what is written meanwhile. Then a change begins that can't end,
/// since a new owner is down.
pub fn newer_writes_on_fallbacks(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("writes of an outage that ends without the owners")
        .nodes(5)
        .joining(3)
        .may_lose([3, 4, 5])
        .configure(|config| config.ring.partitions = 16)
        .client("alice", |cluster| async move {
            cluster.until(secs(35)).await;
            shop(&cluster, "milk").await?;
            let client = cluster.client_of([1], 0).await;
            let client = client.unrecorded();
            join(client, [6, 7, 8]).await?;
            let epoch = begin_without(&cluster, client, &[3, 4, 5]).await;
            cluster.sleep(secs(20)).await;
            let carts = cluster.client_of([1], 8).await.bucket();
            for cart in 0..20 {
                if carts.get(format!("cart-{cart}")).await?.is_absent() {
                    cluster.fail(format!("cart-{cart} is missing"));
                }
            }
            let phase = client.cluster().await?.view.phase;
            if phase > Phase::Announced {
                cluster.fail(format!("the change went on to the phase {phase}"));
            }
            settle(&cluster, client, epoch).await
        })
        .at(secs(15), Fault::Crash(vec![3, 4, 5, 8]))
        .at(secs(90), Fault::Restart(vec![8]))
        .at_most(secs(300))
}

/// A bucket is deleted while an owner lacks its records, and then a node joins. With the bug `DropDeletedBucketIds` the
/// records are orphans, as those of a bucket that a forced layout change has lost.
#[allow(dead_code, reason = "only the tests of planted bugs run it")]
pub fn with_orphan_records(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("orphan records")
        .joining(1)
        .configure(|config| config.ring.partitions = 8)
        .client("alice", |cluster| async move {
            cluster.until(secs(6)).await;
            let client = cluster.client_of([1], 4).await;
            let client = client.unrecorded();
            client.create_bucket(Bucket { name: "lost".to_owned(), ..Bucket::default_bucket(3) }).await?;
            for key in 0..20 {
                client.bucket("lost").put(key.to_string(), "value").await?;
            }
            client.force_delete_bucket("lost").await?;
            shop(&cluster, "milk").await?;
            cluster.until(secs(20)).await;
            join(client, [4]).await?;
            let epoch = client.force_layout().await?.epoch;
            settle(&cluster, client, epoch).await?;
            cluster.sleep(secs(30)).await;
            Ok(())
        })
        .at(secs(5), Fault::Crash(vec![3]))
        .at(secs(15), Fault::Restart(vec![3]))
        .at_most(secs(200))
}

/// Puts into some carts, and replaces what was there.
async fn shop(cluster: &Cluster, item: &'static str) -> ClientResult {
    let carts = cluster.client_of([1], 8).await.bucket();
    for cart in 0..20 {
        let key = format!("cart-{cart}");
        let seen = carts.get(&key).await?;
        carts.put(&key, item).context(seen.context).await?;
    }
    Ok(())
}

/// Two operators on two sides of a cut let each side go on without the other. Then a new node comes, and goes with one.
pub fn split_brain(seed: u64) -> Simulation {
    let cut = links(&[1, 2], &[3, 4]);
    Simulation::from_seed(seed)
        .named("halves that go on without each other")
        .nodes(4)
        .joining(1)
        .configure(|config| config.ring.partitions = 8)
        .client("operator of node 1", |cluster| stay_apart(cluster, 1, [3, 4]))
        .client("operator of node 3", |cluster| stay_apart(cluster, 3, [1, 2]))
        .at(secs(10), Fault::Cut(cut.clone()))
        .at(millis(1), Fault::Crash(vec![5]))
        .at(secs(80), Fault::Mend(cut))
        .at(secs(95), Fault::Restart(vec![5]))
        .at_most(secs(300))
}

/// Two of four members are down, and the others fail to go on without them, since their network is slow: some accept the
/// layout. Later the two are back, and a new bucket must not end them.
pub fn return_after_failed_force_remove(seed: u64) -> Simulation {
    let slow = links(&[1], &[2]);
    let delay = secs(2);
    Simulation::from_seed(seed)
        .named("a lost majority that is back in time")
        .nodes(4)
        .may_lose([3, 4])
        .configure(|config| config.ring.partitions = 8)
        .client("operator", |cluster| async move {
            cluster.until(secs(40)).await;
            let client = cluster.client_of([1], 0).await;
            let client = client.unrecorded();
            let lost = [3, 4].map(NodeId).to_vec();
            match client.commit_layout_without(lost).await {
                // Nothing has failed, and the two end.
                Ok(_) => return Ok(()),
                Err(error) => cluster.note(&error.to_string()),
            }
            cluster.happened("a lineage that did not begin");
            cluster.until(secs(80)).await;
            let carts = Bucket { name: "carts".to_owned(), ..Bucket::default_bucket(3) };
            while let Err(error) = client.create_bucket(carts.clone()).await {
                cluster.note(&error.to_string());
                cluster.sleep(secs(1)).await;
            }
            cluster.until(secs(100)).await;
            for node in [3, 4] {
                let client = cluster.client_of([node], 0).await;
                if let Err(error) = client.unrecorded().status().await {
                    cluster.fail(format!("node {node} has ended: {error}"));
                }
            }
            Ok(())
        })
        .at(secs(10), Fault::Crash(vec![3, 4]))
        .at(secs(39), Fault::SlowLinks(slow.clone(), delay))
        .at(secs(55), Fault::SpeedUpLinks(slow, delay))
        .at(secs(60), Fault::Restart(vec![3, 4]))
        .at_most(secs(300))
}

/// The layout of a half stays what it was made, long after the cut has healed.
async fn stay_apart(cluster: Cluster, own: u64, others: [u64; 2]) -> ClientResult {
    cluster.until(secs(25)).await;
    let client = cluster.client_of([own], 0).await;
    let client = client.unrecorded();
    commit_without(&cluster, client, &others).await?;
    let before = client.ring().await?;
    assert_eq!(before.members.len(), 2, "{before:?}");
    cluster.until(secs(140)).await;
    let after = client.ring().await?;
    if after != before {
        cluster.fail(format!("node {own} has turned from {before:?} to {after:?}"));
    }
    let peers = client.status().await?.peers;
    if let Some(peer) = peers.iter().find(|peer| others.contains(&peer.node.0)) {
        cluster.fail(format!("node {own} still talks to {peer:?}"));
    }
    Ok(())
}

async fn join_and_force_remove(cluster: &Cluster, lost: &[u64]) -> ClientResult {
    let client = cluster.client_of([1], 0).await;
    let client = client.unrecorded();
    join(client, [4, 5]).await?;
    if client.force_layout().await.is_ok() {
        cluster.fail("a minority has changed the layout".to_owned());
    }
    commit_without(cluster, client, lost).await
}

async fn join<const NODES: usize>(client: &Client, nodes: [u64; NODES]) -> ClientResult {
    for node in nodes.map(NodeId) {
        let state = MemberState::Active;
        let change = MemberChange { node, state };
        client.change_member(change).await?;
    }
    Ok(())
}

async fn commit_without(cluster: &Cluster, client: &Client, lost: &[u64]) -> ClientResult {
    let epoch = begin_without(cluster, client, lost).await;
    settle(cluster, client, epoch).await
}

async fn settle(cluster: &Cluster, client: &Client, epoch: u64) -> ClientResult {
    let phase = Phase::Stable;
    while client.cluster().await?.view < (View { epoch, phase }) {
        cluster.sleep(millis(500)).await;
    }
    Ok(())
}

/// Returns the epoch that has begun.
async fn begin_without(cluster: &Cluster, client: &Client, lost: &[u64]) -> u64 {
    let lost: Vec<NodeId> = lost.iter().copied().map(NodeId).collect();
    loop {
        // They count as up for some time.
        match client.commit_layout_without(lost.clone()).await {
            Ok(committed) => return committed.epoch,
            Err(error) => cluster.note(&error.to_string()),
        }
        cluster.sleep(secs(2)).await;
    }
}

/// A lock is taken while node 3 is down, and then the other two nodes lose their disks.
pub fn lock_on_two_lost_disks(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a lock on two lost disks");
    simulation
        .configure(|config| config.ring.partitions = 8)
        .client("alice", take_a_lock_twice)
        .at(secs(15), Fault::Crash(vec![3]))
        .at(secs(20), Fault::Crash(vec![1, 2]))
        .at(secs(21), Fault::Wipe(1))
        .at(secs(21), Fault::Wipe(2))
        .at(secs(22), Fault::Restart(vec![1, 2]))
        .at(secs(25), Fault::Restart(vec![3]))
        .at(secs(60), Fault::Crash(vec![1, 2, 3]))
        .at(secs(61), Fault::Restart(vec![1, 2, 3]))
        .at_most(secs(300))
}

async fn take_a_lock_twice(cluster: Cluster) -> ClientResult {
    let client = cluster.client().await.unrecorded().clone();
    let conflict = cartwheel::version::ConflictRule::Linearizable;
    let policy = cartwheel::bucket::Bucket::default_bucket(3);
    client.create_bucket(cartwheel::bucket::Bucket { name: "locks".to_owned(), conflict, ..policy.clone() }).await?;
    client.create_bucket(cartwheel::bucket::Bucket { name: "notes".to_owned(), ..policy }).await?;
    let locks = client.bucket("locks");
    cluster.until(secs(17)).await;
    cluster.retry(async || locks.put("lock", "alice").await).await?;
    // Before and after the restart of all nodes.
    for time in [50, 75] {
        cluster.until(secs(time)).await;
        match locks.put("lock", "bob").if_absent().await {
            Err(error) if error.to_string().contains("cartwheel cluster accept-data-loss") => {}
            other => cluster.fail(format!("the lock was not refused at {time} s: {other:?}")),
        }
        client.bucket("notes").replace("other", "buckets stay readable and writable").await?;
    }
    if !client.cluster().await?.buckets_with_lost_slices.contains(&"locks".to_owned()) {
        cluster.fail("the cluster does not name the bucket");
    }
    client.accept_data_loss().await?;
    cluster.retry(async || locks.put("lock", "bob").await).await?;
    Ok(())
}
