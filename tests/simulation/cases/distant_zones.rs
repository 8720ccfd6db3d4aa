//! The round trips and bytes between three distant zones of one node each.

use std::time::Duration;

use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error, QuorumKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};
use futures::TryStreamExt;

/// The simulated steps and syncs of one request.
const LOCAL_TIME: Duration = millis(30);

/// Nodes 1 and 2 have the round trip `near`, and both have the round trip `far` to node 3.
fn simulation(seed: u64, name: &str, near: Duration, far: Duration) -> Simulation {
    Simulation::from_seed(seed)
        .named(name)
        .zones(3)
        .at_most(secs(150))
        .at(secs(0), Fault::SteadyDisks)
        .at(secs(0), Fault::FixLatency(links(&[1], &[2]), near / 2))
        .at(secs(0), Fault::FixLatency(links(&[1, 2], &[3]), far / 2))
}

/// A client of node 1, once the layout has the zones and these buckets, and their registers have recovered.
async fn prepared(cluster: &Cluster, buckets: Vec<BucketPolicy>) -> Result<Client, Error> {
    let client = cluster.client_of([1], 4).await.unrecorded().clone();
    while client.upgrade_cluster().await.is_err() {
        cluster.sleep(millis(100)).await;
    }
    while client.cluster().await?.view.epoch < 2 {
        let _ = client.force_layout().await;
        cluster.sleep(secs(1)).await;
    }
    cluster.sleep(secs(10)).await;
    for bucket in buckets {
        client.create_bucket(bucket).await?;
    }
    cluster.sleep(secs(15)).await;
    Ok(client)
}

fn bucket(name: &str, conflict: ConflictRule) -> BucketPolicy {
    BucketPolicy { name: name.to_owned(), conflict, ..BucketPolicy::default_bucket(3) }
}

/// Nine keys in the default of 256 partitions.
pub fn listings(seed: u64) -> Simulation {
    let round_trip = millis(200);
    let lister = async move |cluster: Cluster| -> ClientResult {
        let local = BucketPolicy { r: QuorumKind::Local, ordered: true, ..bucket("local", ConflictRule::Siblings) };
        let client = prepared(&cluster, vec![bucket("majority", ConflictRule::Siblings), local]).await?;
        for (name, round_trips) in [("majority", 2), ("local", 0)] {
            let bucket = client.bucket(name);
            for key in 0..9 {
                bucket.put(key.to_string(), "value").w(3).await?;
            }
            let listings =
                if name == "local" { vec![bucket.keys(), bucket.scan().keys()] } else { vec![bucket.keys()] };
            for listing in listings {
                let start = cluster.now();
                let keys = listing.try_collect::<Vec<_>>().await?.len();
                let latency = cluster.now() - start;
                cluster.note(&format!("the listing of {name} took {latency:?}"));
                if keys != 9 || latency > round_trips * round_trip + 3 * LOCAL_TIME {
                    cluster.fail(format!("the listing of {name} has {keys} keys after {latency:?}"));
                }
            }
        }
        Ok(())
    };
    simulation(seed, "listings across zones", round_trip, round_trip)
        .configure(|config| config.ring.partitions = 256)
        .client("alice", lister)
}

/// Two zones are 30 ms apart, and the third is 300 ms from both.
pub fn one_remote_zone(seed: u64) -> Simulation {
    let near = millis(30);
    let writer = async move |cluster: Cluster| -> ClientResult {
        let client = prepared(&cluster, vec![bucket("registers", ConflictRule::Linearizable)]).await?;
        for key in 0..9 {
            // The first write of a slice prepares its round.
            client.bucket("registers").put(key.to_string(), "first").await?;
            let start = cluster.now();
            client.bucket("registers").put(key.to_string(), "second").await?;
            let latency = cluster.now() - start;
            cluster.note(&format!("the put of {key} took {latency:?}"));
            if latency > 2 * near + LOCAL_TIME {
                cluster.fail(format!("the put of {key} took {latency:?}"));
            }
        }
        Ok(())
    };
    simulation(seed, "one remote zone", near, millis(300))
        .configure(|config| config.ring.partitions = 8)
        .client("alice", writer)
}

/// Values of 10 kB, which each node must return unchanged.
pub fn large_values(seed: u64) -> Simulation {
    let writer = async move |cluster: Cluster| -> ClientResult {
        let buckets = vec![bucket("values", ConflictRule::Siblings), bucket("registers", ConflictRule::Linearizable)];
        let client = prepared(&cluster, buckets).await?;
        let value = String::from_iter((0..400).map(|item| format!("{{\"item\":{item:4},\"count\":1}},")));
        let mut readers = Vec::new();
        for node in 1..=3 {
            readers.push(cluster.client_of([node], 4).await.unrecorded().clone());
        }
        for (name, key) in ["values", "registers"].into_iter().flat_map(|name| (0..6).map(move |key| (name, key))) {
            client.bucket(name).put(key.to_string(), value.clone()).await?;
            for reader in &readers {
                assert_eq!(reader.bucket(name).get(key.to_string()).await?.values[0].bytes, value);
            }
        }
        let mut saved_bytes = 0;
        cluster.sleep(secs(1)).await;
        for reader in &readers {
            saved_bytes += reader.counters().await?.coordinators.compression_saved_bytes;
        }
        // Each of the twelve values has gone to two other zones.
        assert!(saved_bytes > 12 * 2 * value.len() as u64 * 3 / 4, "{saved_bytes} bytes saved");
        Ok(())
    };
    simulation(seed, "large values across zones", millis(70), millis(70))
        .configure(|config| config.ring.partitions = 8)
        .client("alice", writer)
}
