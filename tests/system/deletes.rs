//! The disks of a cluster whose keys are all deleted.

use std::time::{Duration, Instant};

use cartwheel_client::ScrubCounters;
use clap::Args;

use crate::cluster::{Cluster, Place, client_of};
use crate::data::Data;
use crate::load::{self, Load};
use crate::operator::{counted, three_copies};
use crate::outcome::{Outcome, ensure, until};

/// What RocksDB's manifest and diagnostic log may have grown by, with the keys of the load.
const LEFT_BYTES_MAX: u64 = 2_000_000;

/// All keys are deleted under load while an owner is away; after its return the disks have to be empty again
#[derive(Args)]
pub struct Deletes {
    /// Keys with 100 bytes each
    #[arg(long, default_value_t = 1_000_000)]
    keys: u64,
}

impl Deletes {
    pub async fn run(self, place: &Place) -> Outcome {
        let cluster = Cluster::found(place, 3, &[]).await?;
        show("empty", &cluster, &three_copies(&cluster, 0).await?);
        let empty = cluster.disk_bytes(1);
        let data = Data::create(&cluster, self.keys, 100).await?;
        show("full", &cluster, &three_copies(&cluster, data.keys).await?);
        println!("an idle node takes {:.2} % of a core", idle_percent().await?);

        let (client, deleted) = (cluster.clients().build().await?, Data { generation: None, ..data });
        let mut load = Load::new(&client, 500);
        cluster.kill(3)?;
        println!("beside the deletes: {}", load.during(deleted.write(&cluster)).await?);
        let counts = counted(&cluster, |sum| sum.tombstones >= 2 * data.keys).await?;
        show("deleted, node 3 is away", &cluster, &counts);

        cluster.start(3)?;
        tokio::select! {
            biased;
            emptied = emptied(&cluster, empty) => emptied?,
            failed = watch(&cluster, deleted) => failed?,
        }
        load.check(&client).await?;
        deleted.check(&cluster, 3).await?;
        println!("no owner has any of the {} deleted keys", data.keys);
        Ok(())
    }
}

/// Reads some of the deleted keys again and again. Reads of all would do the work of the repair.
async fn watch(cluster: &Cluster, deleted: Data) -> Outcome {
    loop {
        Data { keys: deleted.keys.min(2000), ..deleted }.check(cluster, 2).await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

async fn emptied(cluster: &Cluster, empty: u64) -> Outcome {
    let began = Instant::now();
    let counts = counted(cluster, |sum| sum.records <= 3 * load::KEYS && sum.tombstones + sum.dedup_ids == 0).await?;
    until(async || {
        let bytes = [1, 2, 3].map(|node| cluster.disk_bytes(node));
        ensure(bytes.iter().all(|bytes| *bytes < empty + LEFT_BYTES_MAX), format!("the disks have {bytes:?} bytes"))
    })
    .await?;
    show(&format!("{:.0?} after its return", began.elapsed()), cluster, &counts);
    Ok(())
}

fn show(when: &str, cluster: &Cluster, counts: &[ScrubCounters]) {
    println!("{when}:");
    for (node, count) in cluster.nodes().into_iter().zip(counts) {
        println!("  node {node}: {} bytes on disk, {count:?}", cluster.disk_bytes(node));
    }
}

async fn idle_percent() -> Outcome<f64> {
    let (client, time) = (client_of(1).await?, Duration::from_secs(60));
    let before = client.status().await?.cpu_us;
    tokio::time::sleep(time).await;
    let used = Duration::from_micros(client.status().await?.cpu_us - before);
    Ok(100.0 * used.div_duration_f64(time))
}
