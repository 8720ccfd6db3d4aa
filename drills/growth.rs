//! A cluster that grows and shrinks under constant load.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::{Duration, Instant};

use cartwheel_client::RingDescription;
use clap::Args;
use futures::TryFutureExt;
use tokio::time::timeout;

use crate::cluster::{Cluster, Place, client_of, serves};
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
    #[arg(long, default_value_t = 50_000)]
    keys: u64,
    /// Requests per second. The bytes include their second writes to moving slices; at 20 copies run at full speed
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
}

impl Growth {
    pub async fn run(self, place: &Place) -> Outcome {
        let cluster = Cluster::found(place, 1, &[]).await?;
        let data = Data::create(&cluster, self.keys, 1000).await?;
        let client = cluster.clients().follow_layout().build().await?;
        let mut load = Load::new(&client, self.rate);
        steady(&mut load).await?;
        for (epoch, changes) in (2..).zip(STEPS) {
            let (mut received, mut records) = (Received::default(), 0);
            let (before, bytes, began) = (client.ring().await?, peer_bytes()?, Instant::now());
            let counted = received.during(&cluster, change(&cluster, epoch, &changes));
            let figures = load.during(counted.map_ok(|all| records = all)).await?;
            let (seconds, bytes) = (
                began.elapsed().as_secs_f64(),
                (peer_bytes()? - bytes) as f64,
            );
            let copies = data.keys as f64 * new_copies(&before, &client.ring().await?);
            let records = records as f64 / copies;
            println!("{changes:?}: {figures}; {records:.3} records sent for each new copy");
            ensure(figures.failed == 0, "requests have failed")?;
            // Former owners hand on their records after the change has settled, so the time after it counts, too.
            let [after, of_load] = [steady(&mut load).await?, steady(&mut load).await?];
            let moved = bytes + after - of_load * (1.0 + seconds / STEADY.as_secs_f64());
            let least = copies * (data.value_len as u64 + RECORD_OVERHEAD) as f64;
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

/// The records that each node has received from each peer. It is asked often, since it forgets a peer that has left.
#[derive(Default)]
struct Received(BTreeMap<(u64, u64), u64>);

impl Received {
    /// The records that are received during some work.
    async fn during(
        &mut self,
        cluster: &Cluster,
        work: impl Future<Output = Outcome>,
    ) -> Outcome<u64> {
        let (before, mut work) = (self.count(cluster).await, pin!(work));
        loop {
            let ended = timeout(Duration::from_secs(1), &mut work).await;
            let all = self.count(cluster).await;
            if let Ok(outcome) = ended {
                return outcome.map(|()| all - before);
            }
        }
    }

    async fn count(&mut self, cluster: &Cluster) -> u64 {
        for node in cluster.nodes() {
            let peers = async { Outcome::Ok(client_of(node).await?.repair(None).await?.peers) };
            // It may be starting or ending.
            for peer in peers.await.unwrap_or_default() {
                let most = self.0.entry((node, peer.peer.0)).or_default();
                *most = peer.received.max(*most);
            }
        }
        self.0.values().sum()
    }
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
