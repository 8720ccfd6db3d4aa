//! One sick node, and one cut link between distant zones.

use std::time::Duration;

use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error, Watch};
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, GrayFault, Simulation, check_tail_latency, links, millis, secs,
};
use futures::future::try_join_all;

/// The round trip between two zones.
const ROUND_TRIP: Duration = millis(150);

const BUCKET: &str = "counts";
const KEY: &str = "hot";

/// The proposer of a hot register has a gray failure.
pub fn one_sick_node(seed: u64, nodes: u64, fault: GrayFault) -> Simulation {
    simulation(seed, &format!("{fault:?} among {nodes} nodes"))
        .nodes(nodes)
        .client("alice", move |cluster| async move { check_tail_latency(&cluster, fault, secs(3)).await })
}

/// Three zones increment one register, while its first two owners can't reach each other.
pub fn cut_link_between_zones(seed: u64) -> Simulation {
    simulation(seed, "a cut link between distant zones")
        .zones(3)
        .step(millis(5))
        .at(secs(0), Fault::FixLatency(links(&[1, 2], &[2, 3]), ROUND_TRIP / 2))
        .client("alice", increment_across_a_cut)
}

/// Watches begin while the links of node 3 have been slow for some seconds.
pub fn watches_begin_beside_a_sick_node(seed: u64) -> Simulation {
    let simulation = simulation(seed, "watches begin beside a sick node").configure(|config| {
        config.ring.partitions = 8;
        config.repair.max_write_age_ms = 6000;
    });
    simulation.client("alice", begin_watches)
}

async fn begin_watches(cluster: Cluster) -> ClientResult {
    let client = cluster.client_of([1], 0).await.unrecorded().clone();
    let policy = BucketPolicy { name: "news".into(), feed_retention_ms: 600_000, ..BucketPolicy::default_bucket(3) };
    client.create_bucket(policy).await?;
    let news = client.bucket("news");
    cluster.client_of([3], 4).await.unrecorded().bucket("news").put("old", "value").await?;
    let slow_links = links(&[3], &[1, 2]);
    cluster.inject(cluster.now(), Fault::SlowLinks(slow_links.clone(), millis(600)));
    // Late replies make node 1 probe node 3.
    for _ in 0..100 {
        news.replace("busy", "value").await?;
        cluster.sleep(millis(100)).await;
    }
    let mut from_now = news.watch().prefix("o").from_now().heartbeat(Duration::ZERO);
    let mut all = news.watch().prefix("o").heartbeat(Duration::ZERO);
    for (watch, expected) in [(&mut from_now, &[][..]), (&mut all, &["old"])] {
        let start = cluster.now();
        let keys = keys_until_caught_up(watch).await?;
        let latency = cluster.now() - start;
        if keys != expected || latency > millis(200) {
            cluster.fail(format!("a new watch has reported {keys:?} after {latency:?}"));
        }
    }
    cluster.inject(cluster.now(), Fault::SpeedUpLinks(slow_links, millis(600)));
    cluster.sleep(secs(15)).await;
    cluster.client_of([3], 4).await.unrecorded().bucket("news").put("other", "value").w(3).await?;
    let keys = keys_until_caught_up(&mut from_now).await?;
    if keys != ["other"] {
        cluster.fail(format!("the watch from now has reported {keys:?} after node 3 has recovered"));
    }
    Ok(())
}

async fn keys_until_caught_up(watch: &mut Watch) -> Result<Vec<String>, Error> {
    let mut keys = Vec::new();
    loop {
        let changes = watch.next().await?;
        keys.extend(changes.events.iter().map(|event| event.key.escape_ascii().to_string()));
        if changes.is_caught_up {
            return Ok(keys);
        }
    }
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed)
        .named(name)
        .configure(|config| config.ring.partitions = 8)
        .at(secs(0), Fault::SteadyDisks)
}

async fn increment_across_a_cut(cluster: Cluster) -> ClientResult {
    let conflict = ConflictRule::Linearizable;
    let policy = BucketPolicy { name: BUCKET.to_owned(), conflict, ..BucketPolicy::default_bucket(3) };
    cluster.client().await.unrecorded().create_bucket(policy).await?;
    // The registers recover meanwhile.
    cluster.sleep(secs(12)).await;
    let mut clients = Vec::new();
    for node in 1..=3 {
        clients.push(cluster.client_of([node], 0).await.unrecorded().clone());
    }
    let owners = clients[0].bucket(BUCKET).locate(KEY).await?.owners;
    let before_cut = increment_in_all_zones(&cluster, &clients, 1).await?.len();
    cluster.inject(cluster.now(), Fault::partition(&[owners[0].node.0], &[owners[1].node.0]));
    // The second owner may propose until it has learned that the third one can relay.
    let mut latencies = increment_in_all_zones(&cluster, &clients, 8).await?;
    let early_preemptions = preemptions(&clients).await?;
    latencies.extend(increment_in_all_zones(&cluster, &clients, 22).await?);
    let late_preemptions = preemptions(&clients).await? - early_preemptions;
    if late_preemptions > 0 {
        cluster.fail(format!("proposers were preempted {late_preemptions} times long after the cut"));
    }
    latencies.sort_unstable();
    if latencies[latencies.len() / 2] > 4 * ROUND_TRIP {
        cluster.fail(format!("the median is over four round trips of {ROUND_TRIP:?}: {latencies:?}"));
    }
    let total = clients[0].bucket(BUCKET).counter(KEY).get().await?;
    let acknowledged = before_cut + latencies.len();
    if total != acknowledged as i64 {
        cluster.fail(format!("the register counts {total} after {acknowledged} increments"));
    }
    Ok(())
}

/// Returns the latencies of all increments.
async fn increment_in_all_zones(cluster: &Cluster, clients: &[Client], times: u32) -> Result<Vec<Duration>, Error> {
    let zones = (1..).zip(clients).map(|(node, client)| increment(cluster, node, client, times));
    Ok(try_join_all(zones).await?.concat())
}

async fn increment(cluster: &Cluster, node: u64, client: &Client, times: u32) -> Result<Vec<Duration>, Error> {
    let mut latencies = Vec::new();
    for _ in 0..times {
        let start = cluster.now();
        let total = client.bucket(BUCKET).counter(KEY).add(1).await.map(|added| added.total);
        let latency = cluster.now() - start;
        cluster.note(&format!("an increment at node {node} took {latency:?}: {total:?}"));
        total?;
        latencies.push(latency);
    }
    Ok(latencies)
}

async fn preemptions(clients: &[Client]) -> Result<u64, Error> {
    let mut preemptions = 0;
    for client in clients {
        preemptions += client.counters().await?.coordinators.consensus.preemptions;
    }
    Ok(preemptions)
}
