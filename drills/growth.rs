//! A cluster that grows and shrinks under constant load.

use std::time::{Duration, Instant};

use cartwheel_client::RingDescription;
use clap::Args;

use crate::cluster::{Cluster, Place, serves};
use crate::data::{Data, RECORD_OVERHEAD};
use crate::load::Load;
use crate::network::peer_bytes;
use crate::operator::Change::{self, Join, Leave};
use crate::operator::{commit, only, settle};
use crate::outcome::{Outcome, ensure};

const STEPS: [[Change; 2]; 3] = [[Join(2), Join(3)], [Join(4), Join(5)], [Leave(1), Leave(2)]];

/// The time without a change before and after each one.
const STEADY: Duration = Duration::from_secs(15);

/// One node becomes three, five, and three again, under constant load
#[derive(Args)]
pub struct Growth {
    /// Keys with 1000 bytes each
    #[arg(long, default_value_t = 300_000)]
    keys: u64,
}

impl Growth {
    pub async fn run(self, place: &Place) -> Outcome {
        let cluster = Cluster::found(place, 1, &[]).await?;
        let data = Data::create(&cluster, self.keys, 1000).await?;
        let client = cluster.clients().follow_layout().build().await?;
        let mut load = Load::new(&client, 1000);
        steady(&mut load).await?;
        for (epoch, changes) in (2..).zip(STEPS) {
            let (before, bytes, began) = (client.ring().await?, peer_bytes()?, Instant::now());
            let figures = load.during(change(&cluster, epoch, &changes)).await?;
            let (seconds, bytes) = (
                began.elapsed().as_secs_f64(),
                (peer_bytes()? - bytes) as f64,
            );
            println!("{changes:?}: {figures}");
            ensure(figures.failed == 0, "requests have failed")?;
            // Former owners hand on their records after the change has settled, so the time after it counts, too.
            let [after, of_load] = [steady(&mut load).await?, steady(&mut load).await?];
            let moved = bytes + after - of_load * (1.0 + seconds / STEADY.as_secs_f64());
            let all = data.keys * (data.value_len as u64 + RECORD_OVERHEAD);
            let least = all as f64 * new_copies(&before, &client.ring().await?);
            let (megabytes, ratio, pace) = (moved / 1e6, moved / least, seconds * 1e9 / least);
            println!(
                "  {megabytes:.0} MB beside the load, {ratio:.2} times the new copies; {seconds:.0} s, {pace:.0} s/GB"
            );
        }
        only(&cluster, &[3, 4, 5]).await?;
        load.check(&client).await?;
        data.check(&cluster, 1).await
    }
}

/// Runs the load alone. Returns the bytes between the nodes.
async fn steady(load: &mut Load) -> Outcome<f64> {
    let bytes = peer_bytes()?;
    let figures = load.run_for(STEADY).await?;
    println!("  steady: {figures}");
    ensure(figures.failed == 0, "requests have failed")?;
    Ok((peer_bytes()? - bytes) as f64)
}

async fn change(cluster: &Cluster, epoch: u64, changes: &[Change]) -> Outcome {
    for change in changes {
        if let Join(node) = *change {
            cluster.start(node)?;
            serves(node).await?;
        }
    }
    commit(cluster, epoch, changes).await?;
    settle(cluster, epoch).await
}

/// The mean number of new owners of a key.
fn new_copies(before: &RingDescription, after: &RingDescription) -> f64 {
    let new = before.owners.iter().zip(&after.owners).map(|(old, new)| {
        let old = &old[..old.len().min(3)];
        new.iter()
            .take(3)
            .filter(|owner| !old.contains(owner))
            .count()
    });
    new.sum::<usize>() as f64 / f64::from(after.partitions)
}
