//! The round trips and bytes between distant zones.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::message::client::{JobChange, JobKind};
use cartwheel::node::NodeId;
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error, QuorumKind};
use cartwheel_simulation::{ClientResult, Cluster, Dice, Fault, Simulation, links, millis, secs};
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

/// The first write of each slice takes a pull and an Accept, and no Prepare.
pub fn first_writes(seed: u64) -> Simulation {
    let round_trip = millis(200);
    let writer = async move |cluster: Cluster| -> ClientResult {
        let client = prepared(&cluster, vec![bucket("registers", ConflictRule::Linearizable)]).await?;
        let (owners, mut written) = (client.ring().await?.owners, BTreeSet::new());
        let registers = client.bucket("registers");
        for key in (0..30).map(|key| key.to_string()) {
            let partition = registers.locate(key.clone()).await?.partition;
            // A write at another node would be forwarded first.
            if owners[usize::from(partition)][0] == NodeId(1) && written.insert(partition) {
                let start = cluster.now();
                registers.put(key.clone(), "first").await?;
                let latency = cluster.now() - start;
                cluster.note(&format!("the first put of partition {partition} took {latency:?}"));
                if latency > 2 * round_trip + 2 * LOCAL_TIME {
                    cluster.fail(format!("the first put of partition {partition} took {latency:?}"));
                }
            }
        }
        if written.is_empty() { Err("node 1 proposes for no key".into()) } else { Ok(()) }
    };
    simulation(seed, "first writes across zones", round_trip, round_trip)
        .configure(|config| config.ring.partitions = 16)
        .client("alice", writer)
}

const NEAR: [u64; 3] = [1, 3, 5];
const FAR: [u64; 3] = [2, 4, 6];

/// The values of [`two_data_centres`] have this length, and don't compress.
const VALUE_LEN: u64 = 10_000;

/// Two zones of three nodes, 70 ms apart. `work` gets a client of node 1, once all six nodes own each key of the
/// buckets `values` and `registers`.
fn two_data_centres(
    seed: u64,
    name: &str,
    work: impl AsyncFnOnce(&Cluster, Client) -> ClientResult + Clone + 'static,
) -> Simulation {
    let operator = async move |cluster: Cluster| -> ClientResult {
        cluster.sleep(secs(3)).await;
        let policies = [("values", ConflictRule::Siblings), ("registers", ConflictRule::Linearizable)];
        let policies = policies.map(|(name, conflict)| BucketPolicy {
            name: name.to_owned(),
            conflict,
            ..BucketPolicy::default_bucket(6)
        });
        let client = prepared(&cluster, policies.into()).await?;
        work(&cluster, client).await
    };
    Simulation::from_seed(seed)
        .named(name)
        .nodes(6)
        .zones(2)
        .shards(1)
        .step(millis(4))
        .at_most(secs(250))
        .configure(|config| config.ring.partitions = 4)
        .at(secs(0), Fault::SteadyDisks)
        .at(secs(0), Fault::FixLatency(links(&NEAR, &FAR), millis(35)))
        .client("alice", operator)
}

fn random_value(dice: &mut Dice) -> Vec<u8> {
    Vec::from_iter((0..VALUE_LEN).map(|_| dice.below(256) as u8))
}

/// A record crosses to the other zone once, and still reaches each owner there if the owners can't reach each other.
pub fn relays(seed: u64) -> Simulation {
    two_data_centres(seed, "relays", async |cluster: &Cluster, client: Client| {
        let mut dice = cluster.dice();
        for name in ["values", "registers"] {
            // The first writes make the nodes measure their round trips, and create the keys.
            for key in 0..8 {
                client.bucket(name).put(key.to_string(), "first").await?;
            }
        }
        let crossed = || cluster.bytes_sent(&NEAR, &FAR) + cluster.bytes_sent(&FAR, &NEAR);
        // A linearizable write crosses twice if its proposer is in the other zone. Without relays, each write sends three
        // copies or more.
        for (name, copies_max) in [("values", 1.3), ("registers", 2.0 * 1.3)] {
            let before = crossed();
            for key in 8..28 {
                client.bucket(name).put(key.to_string(), random_value(&mut dice)).await?;
            }
            let copies = (crossed() - before) as f64 / (20 * VALUE_LEN) as f64;
            cluster.note(&format!("a put to {name} sends {copies:.2} copies between the zones"));
            if copies > copies_max {
                cluster.fail(format!("a put to {name} sends {copies:.2} copies between the zones"));
            }
        }
        let within_the_zone = [links(&[2], &[4, 6]), links(&[4], &[6])].concat();
        cluster.inject(cluster.now(), Fault::Cut(within_the_zone));
        for key in 28..34 {
            client.bucket("values").put(key.to_string(), random_value(&mut dice)).w(6).await?;
        }
        Ok(())
    })
}

/// Node 2 misses writes, and gets them by hinted handoff or by repair.
fn catching_up(seed: u64, name: &str, has_hints: bool) -> Simulation {
    const KEYS: u64 = 300;
    two_data_centres(seed, name, async move |cluster: &Cluster, client: Client| {
        let (mut dice, values) = (cluster.dice(), client.bucket("values"));
        // Node 2 stays up, and so keeps the round trips that it has measured.
        cluster.client_of([2], 4).await.unrecorded().bucket("values").put("first", "value").w(6).await?;
        if !has_hints {
            client.change_jobs(JobKind::Hints, JobChange::Pause).await?;
        }
        let around = links(&[2], &[1, 3, 4, 5, 6]);
        cluster.inject(cluster.now(), Fault::Cut(around.clone()));
        cluster.sleep(secs(5)).await;
        let puts = (0..KEYS).map(|key| values.put(key.to_string(), random_value(&mut dice)).into_future());
        futures::future::try_join_all(puts).await?;
        // The slice clocks of the other owners cover the writes after one round of anti-entropy.
        cluster.sleep(secs(60)).await;
        let before = cluster.bytes_sent(&NEAR, &[2]);
        let before_in_zone = cluster.bytes_sent(&FAR, &[2]);
        cluster.inject(cluster.now(), Fault::Mend(around));
        cluster.sleep(secs(40)).await;
        let share = |bytes: u64| bytes as f64 / (KEYS * VALUE_LEN) as f64;
        let (remote, own) =
            (share(cluster.bytes_sent(&NEAR, &[2]) - before), share(cluster.bytes_sent(&FAR, &[2]) - before_in_zone));
        cluster.note(&format!("{remote:.2} of the missed bytes came from the other zone, and {own:.2} from the own"));
        if remote > 0.15 || own < 0.9 {
            cluster
                .fail(format!("{remote:.2} of the missed bytes came from the other zone, and {own:.2} from the own"));
        }
        if !has_hints {
            client.change_jobs(JobKind::Hints, JobChange::Resume).await?;
        }
        Ok(())
    })
}

pub fn hints_from_the_own_zone(seed: u64) -> Simulation {
    catching_up(seed, "hints from the own zone", true)
}

pub fn repair_from_the_own_zone(seed: u64) -> Simulation {
    catching_up(seed, "repair from the own zone", false)
}
