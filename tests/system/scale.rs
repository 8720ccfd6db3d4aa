//! Disk, memory and the time of a restart, with far more keys than the caches hold.

use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel_client::Bucket;
use clap::Args;
use futures::future::try_join_all;

use crate::cluster::{Cluster, Place, client_of};
use crate::data::{Data, key};
use crate::outcome::{Outcome, ensure, until};

const VALUE_LEN: usize = 100;

/// Each of some writers gives its keys some large siblings.
const WRITERS: u64 = 4;
const LARGE_KEYS: u64 = 40;
const SIBLINGS: usize = 4;
const LARGE_LEN: usize = 256 * 1024;

/// Three nodes take millions of keys, then restart with each memory budget and run under load
#[derive(Args)]
pub struct Scale {
    /// Keys with 100 bytes each
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u64).range(1000..))]
    keys: u64,
    /// The budgets in MiB, one after the other. The keys are written under the first
    #[arg(long, value_delimiter = ',', default_value = "512,2048")]
    budgets: Vec<u64>,
}

impl Scale {
    pub async fn run(self, place: &Place) -> Outcome {
        let mut cluster = Cluster::found(place, 3, &[&setting(self.budgets[0])]).await?;
        let data = Data::create(&cluster, self.keys, VALUE_LEN).await?;
        show_disk(&cluster, self.keys)?;
        let mut has_fit = fits(&cluster, self.budgets[0])?;
        for budget in self.budgets {
            cluster.set(setting(budget));
            restart(&cluster).await?;
            let (bench, keys) = ("bench --bucket default --connections 6 --depth 64", self.keys);
            // A minute of reads fills the caches. The puts add new keys.
            cluster.command(&format!("{bench} --workload get --names key --keys {keys} --seconds 60"))?;
            cluster.command(&format!("{bench} --workload put --keys {keys}"))?;
            mix(&cluster, data, budget).await?;
            has_fit &= fits(&cluster, budget)?;
        }
        ensure(has_fit, "a node has taken more memory than its budget")
    }
}

fn setting(mebibytes: u64) -> String {
    format!("memory.budget={mebibytes}MiB")
}

fn show_disk(cluster: &Cluster, keys: u64) -> Outcome {
    let (kept, written) = (cluster.disk_bytes(1), cluster.process(1)?.io()?.write_bytes);
    let (each, times) = (kept / keys, written as f64 / kept as f64);
    println!("disk: {each} bytes a record, logs included; {times:.1} times as many were written");
    Ok(())
}

/// Whether the resident memory of each node has stayed within the budget since its start.
fn fits(cluster: &Cluster, budget: u64) -> Outcome<bool> {
    let peak = |node| Ok(cluster.process(node)?.status()?.vmhwm.ok_or("no VmHWM")? / 1024);
    let peaks: Vec<u64> = (1..=3).map(peak).collect::<Outcome<_>>()?;
    println!("memory: at most {peaks:?} MiB of {budget}");
    Ok(peaks.iter().all(|peak| *peak <= budget))
}

/// Kills and starts each node in turn.
async fn restart(cluster: &Cluster) -> Outcome {
    for node in 1..=3 {
        let began = Instant::now();
        cluster.kill(node)?;
        cluster.start(node)?;
        until(async || {
            let bucket = client_of(node).await?.bucket("default");
            let found = bucket.get(key(0)).r(3).strict().await?;
            ensure(!found.is_absent(), "the first key is absent")
        })
        .await?;
        println!("restart: node {node} replies {:.2?} after kill -9", began.elapsed());
    }
    Ok(())
}

/// Replaces some small values, beside large ones with siblings.
async fn mix(cluster: &Cluster, all: Data, generation: u64) -> Outcome {
    let some = Data { keys: all.keys / 100, generation: Some(generation), ..all };
    let client = cluster.clients().timeout(Duration::from_secs(60)).build().await?;
    let bucket = client.bucket("default");
    let writers = (0..WRITERS).map(|_| write_siblings(&bucket, rand::random()));
    tokio::try_join!(some.write(cluster), try_join_all(writers))?;
    some.check(cluster, 2).await
}

async fn write_siblings(bucket: &Bucket, writer: u64) -> Outcome {
    for name in (0..LARGE_KEYS).map(|number| format!("large-{writer}-{number}")) {
        for _ in 0..SIBLINGS {
            let mut value = vec![0_u8; LARGE_LEN];
            rand::fill(&mut value[..]);
            bucket.put(&name, Bytes::from(value)).await?;
        }
        let found = bucket.get(&name).strict().await?.values.len();
        ensure(found == SIBLINGS, format!("{name} has {found} of {SIBLINGS} siblings"))?;
    }
    Ok(())
}
