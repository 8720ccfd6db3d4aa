//! A node that has lost its disk, beside the requests of clients.

use std::time::{Duration, Instant};

use clap::Args;

use crate::cluster::{Cluster, Place, serves};
use crate::data::{Data, RECORD_OVERHEAD};
use crate::load::Load;
use crate::operator::prove_equal;
use crate::outcome::{Outcome, ensure};

/// One of three nodes starts with an empty directory, under constant load
#[derive(Args)]
pub struct Rebuild {
    /// Keys with 1000 bytes each
    #[arg(long, default_value_t = 500_000)]
    keys: u64,
}

impl Rebuild {
    pub async fn run(self, place: &Place) -> Outcome {
        let cluster = Cluster::found(place, 3, &[]).await?;
        let data = Data::create(&cluster, self.keys, 1000).await?;
        prove_equal(&cluster).await?;
        let client = cluster.clients().build().await?;
        let mut load = Load::new(&client, 1000);
        // The compactions of the new data must not count for the time before.
        load.run_for(Duration::from_secs(10)).await?;
        let before = load.run_for(Duration::from_secs(20)).await?;
        cluster.wipe(3)?;
        cluster.start(3)?;
        let began = Instant::now();
        let during = load.during(serves(3)).await?;
        let gigabytes = (data.keys * (data.value_len as u64 + RECORD_OVERHEAD)) as f64 / 1e9;
        let (pace, ratio) = (began.elapsed().as_secs_f64() / gigabytes, during.p99_ms() / before.p99_ms());
        println!("before: {before}\nduring: {during}\n{gigabytes:.2} GB at {pace:.0} s/GB, p99 {ratio:.2} times");
        ensure(during.failed == 0, "requests have failed")?;
        load.check(&client).await?;
        (1..=2).try_for_each(|node| cluster.kill(node))?;
        data.check(&cluster, 1).await
    }
}
