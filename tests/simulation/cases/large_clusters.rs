//! Clusters with bounded fallbacks, and links on demand.

use cartwheel::config::Config;
use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel_client::{BucketPolicy, Client, Error, MemberChange, Phase};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, millis, secs};

const NODES: u64 = 12;

fn large(seed: u64, name: &str, configure: impl Fn(&mut Config) + 'static) -> Simulation {
    Simulation::from_seed(seed).named(name).nodes(NODES).shards(1).step(millis(8)).at_most(secs(200)).configure(
        move |config| {
            config.ring.partitions = 32;
            configure(config);
        },
    )
}

async fn client_of(cluster: &Cluster, node: u64) -> Client {
    cluster.client_of([node], 4).await.unrecorded().clone()
}

/// The number of owners that still have the tombstone of a key.
async fn tombstones(cluster: &Cluster, key: &str, list: &[NodeId]) -> Result<usize, Error> {
    let mut kept = 0;
    for owner in &list[..3] {
        kept += usize::from(
            !client_of(cluster, owner.0).await.bucket("default").tombstone(key.to_owned()).await?.waits_for.is_empty(),
        );
    }
    Ok(kept)
}

/// Node 5 is down during a join. Three keys are deleted: node 5 is a fallback of one, was a fallback of one before the
/// join, and has nothing to do with the third.
pub fn gc_beside_a_node_that_is_down(seed: u64) -> Simulation {
    const DOWN: NodeId = NodeId(5);
    let operator = async move |cluster: Cluster| -> ClientResult {
        let client = client_of(&cluster, 1).await;
        cluster.until(secs(3)).await;
        let before = client.ring().await?.owners;
        client.change_member(MemberChange { node: NodeId(NODES + 1), state: MemberState::Active }).await?;
        client.force_layout().await?;
        while client.cluster().await?.view.phase != Phase::Stable {
            cluster.sleep(millis(200)).await;
        }
        let after = client.ring().await?.owners;
        let mut keys = [None, None, None];
        for key in (0..300).map(|number| format!("key-{number}")) {
            let partition = usize::from(client.bucket("default").locate(key.clone()).await?.partition);
            let (old, new) = (&before[partition], &after[partition]);
            let kind = if new.contains(&DOWN) {
                0
            } else if old.contains(&DOWN) {
                1
            } else {
                2
            };
            if !new[..3].contains(&DOWN) && keys[kind].is_none() {
                client.bucket("default").put(key.clone(), "value").await?;
                client.bucket("default").delete(key.clone()).await?;
                keys[kind] = Some((key, new.clone()));
            }
            if keys.iter().all(Option::is_some) {
                break;
            }
        }
        for expected in [[3, 3, 0], [0, 0, 0]] {
            cluster.sleep(secs(20)).await;
            let mut kept = Vec::new();
            for (key, list) in keys.iter().flatten() {
                kept.push(tombstones(&cluster, key, list).await?);
            }
            if kept != expected {
                cluster.fail(format!("the owners keep {kept:?} tombstones, not {expected:?}"));
            }
            cluster.inject(cluster.now(), Fault::Restart(vec![DOWN.0]));
        }
        Ok(())
    };
    let fast = |config: &mut Config| {
        config.gossip.round_ms = 100;
        config.repair.interval_ms = 300;
        config.repair.max_write_age_ms = 3_000;
    };
    large(seed, "tombstone GC beside a node that is down", fast)
        .joining(1)
        .at(secs(2), Fault::Crash(vec![DOWN.0]))
        .client("operator", operator)
}

/// After the links on demand have closed, every node still serves every key at the first attempt, and counts no peer
/// as down.
pub fn requests_over_closed_links(seed: u64) -> Simulation {
    let alice = async move |cluster: Cluster| -> ClientResult {
        let all = Vec::from_iter(1..=NODES);
        let sent = || {
            Vec::from_iter(
                all.iter().map(|node| cluster.bytes_sent(&[1], &[*node]) + cluster.bytes_sent(&[*node], &[1])),
            )
        };
        cluster.until(secs(25)).await;
        let before = sent();
        cluster.sleep(secs(30)).await;
        // An open link is probed in this time.
        let closed = sent().iter().zip(before).skip(1).filter(|(after, before)| *after == before).count();
        if closed == 0 {
            cluster.fail("node 1 has kept a link to every peer");
        }
        let client = cluster.client_of([1], 0).await;
        for key in (0..40).map(|number| format!("key-{number}")) {
            client.bucket().put(&key, "value").await?;
        }
        let peers = client.unrecorded().status().await?.peers;
        if peers.iter().any(|peer| peer.outages > 0) || peers.len() >= NODES as usize - 1 {
            cluster.fail(format!("node 1 reports {peers:?}"));
        }
        Ok(())
    };
    let without_other_work = |config: &mut Config| config.repair.interval_ms = 600_000;
    large(seed, "requests over closed links", without_other_work).at(secs(0), Fault::SteadyDisks).client("alice", alice)
}

/// One more bucket among a hundred costs the members little more than the first did.
pub fn changes_of_many_buckets(seed: u64) -> Simulation {
    let operator = async move |cluster: Cluster| -> ClientResult {
        let (client, mut costs) = (client_of(&cluster, 1).await, Vec::new());
        cluster.until(secs(3)).await;
        for number in 0..100 {
            let before = cluster.bytes_sent(&[1, 2, 3], &[1, 2, 3]);
            client
                .create_bucket(BucketPolicy { name: format!("bucket-{number}"), ..BucketPolicy::default_bucket(3) })
                .await?;
            cluster.sleep(millis(100)).await;
            costs.push(cluster.bytes_sent(&[1, 2, 3], &[1, 2, 3]) - before);
        }
        let [first, last] = [&costs[..10], &costs[90..]].map(|costs| costs.iter().sum::<u64>() / 10);
        cluster.note(&format!("a new bucket costs {first} bytes among the first ten, and {last} among the last"));
        if last > first * 3 / 2 {
            cluster.fail(format!("a new bucket costs {first} bytes at first, and {last} among a hundred"));
        }
        Ok(())
    };
    large(seed, "changes of many buckets", |_| {}).nodes(3).at(secs(0), Fault::SteadyDisks).client("operator", operator)
}
