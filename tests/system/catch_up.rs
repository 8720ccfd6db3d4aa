//! The cost of comparisons, by the number of keys that an owner has missed.

use std::time::{Duration, Instant};

use clap::Args;

use crate::cluster::{Cluster, Place, client_of};
use crate::data::{Data, RECORD_OVERHEAD};
use crate::network::peer_bytes;
use crate::operator::prove_equal;
use crate::outcome::{Outcome, ensure, until};

/// No hint is recorded, and nodes compare only when they are told to.
const SETTINGS: [&str; 2] = ["repair.hint_bytes_max=0", "repair.interval_ms=3600000"];

/// One of three owners is away while keys change, without hints; then all compare their data
#[derive(Args)]
pub struct CatchUp {
    /// Keys with 100 bytes each
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
    /// The numbers of keys that change, one after the other
    #[arg(long, value_delimiter = ',', default_value = "0,1,10,1000,100000,200000")]
    changed: Vec<u64>,
}

impl CatchUp {
    pub async fn run(self, place: &Place) -> Outcome {
        let cluster = Cluster::found(place, 3, &SETTINGS).await?;
        let all = Data::create(&cluster, self.keys, 100).await?;
        prove_equal(&cluster).await?;
        let record_len = all.value_len as u64 + RECORD_OVERHEAD;
        println!("{} keys, {} MB a node; all six exchanges together", all.keys, all.keys * record_len / 1_000_000);
        println!(
            "| changed | their bytes | bytes sent | records sent | records compared | seconds |\n|---|---|---|---|---|---|"
        );
        for (generation, keys) in (1..).map(Some).zip(self.changed) {
            let data = Data { keys, generation, ..all };
            miss(&cluster, data).await?;
            let (before, began) = (counts().await?, Instant::now());
            prove_equal(&cluster).await?;
            let (seconds, after) = (began.elapsed().as_secs_f64(), counts().await?);
            let [bytes, sent, compared] = [0, 1, 2].map(|at| after[at] - before[at]);
            println!("| {keys} | {} | {bytes} | {sent} | {compared} | {seconds:.1} |", keys * record_len);
            ensure(sent >= keys, "the owner has not missed all changes")?;
            check_alone(&cluster, data).await?;
        }
        Ok(())
    }
}

/// Reads from node 3 while the others are down, so that no read repairs it.
async fn check_alone(cluster: &Cluster, data: Data) -> Outcome {
    (1..=2).try_for_each(|node| cluster.kill(node))?;
    data.check(cluster, 1).await?;
    (1..=2).try_for_each(|node| cluster.start(node))?;
    linked().await
}

/// Writes while node 3 is down.
async fn miss(cluster: &Cluster, data: Data) -> Outcome {
    cluster.kill(3)?;
    data.write(cluster).await?;
    cluster.start(3)?;
    linked().await
}

async fn linked() -> Outcome {
    for node in 1..=3 {
        until(async || {
            let client = client_of(node).await?;
            // This fails while the replica loads its trees, as a comparison would.
            client.bucket("default").tombstone("any").await?;
            let peers = client.status().await?.peers;
            ensure(peers.iter().all(|peer| peer.links_up == peer.links), "links are down")
        })
        .await?;
    }
    // New links carry layouts and members first.
    tokio::time::sleep(Duration::from_secs(3)).await;
    Ok(())
}

/// Bytes between the nodes, records received, and records compared.
async fn counts() -> Outcome<[u64; 3]> {
    let (bytes, mut received, mut compared) = (peer_bytes()?, 0, 0);
    for node in 1..=3 {
        for peer in client_of(node).await?.repair().await?.peers {
            received += peer.received;
            compared += peer.compared;
        }
    }
    Ok([bytes, received, compared])
}
