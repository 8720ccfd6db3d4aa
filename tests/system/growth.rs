//! A cluster that grows and shrinks under constant load.
//!
//! The load itself sends more bytes while slices move: its requests go to old and new owners. So each change is held
//! for a time before its copies begin, which shows the bytes of the load alone.

use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use cartwheel::layout::{Phase, View};
use cartwheel_client::{Client, JobChange, RingDescription};
use clap::Args;

use crate::cluster::{Cluster, Place, serves};
use crate::data::{Data, RECORD_OVERHEAD};
use crate::growth_figures::Cost;
use crate::load::{Figures, Load};
use crate::network::peer_bytes;
use crate::operator::Change::{self, Join, Leave};
use crate::operator::{commit, commit_until, only, rebalance, settle};
use crate::outcome::{Outcome, ensure};

const STEPS: [[Change; 2]; 3] = [[Join(2), Join(3)], [Join(4), Join(5)], [Leave(1), Leave(2)]];

/// The time of each measurement of the load alone.
const STEADY: Duration = Duration::from_secs(15);

/// One node becomes three, five, and three again, under constant load
#[derive(Args)]
pub struct Growth {
    /// Keys with 1000 bytes each
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    /// Requests per second; at 20 copies run at full speed. New nodes bring no cores: five must not fill the machine
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Runs, each on a new cluster. The median p99 and the bytes of each must be within their limits
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Bytes per second of the rebalance on each node, as set by `cartwheel jobs throttle`
    #[arg(long)]
    throttle: Option<NonZeroU64>,
}

/// A cluster under load.
struct Growing {
    cluster: Cluster,
    client: Client,
    data: Data,
    load: Load,
}

/// The measurements of some time.
struct Span {
    figures: Figures,
    /// Between the nodes.
    bytes: f64,
    seconds: f64,
}

impl Growth {
    pub async fn run(self, place: &Place) -> Outcome {
        let mut costs = STEPS.map(|_| Vec::new());
        for run in 1..=self.runs {
            println!("run {run}");
            self.run_once(place, &mut costs).await?;
        }
        let mut results = STEPS.iter().zip(costs.map(|runs| Cost::of_all(&runs)));
        for (changes, cost) in results.clone() {
            println!("{changes:?} in all runs: {cost}");
        }
        results.try_for_each(|(changes, cost)| cost.check(changes))
    }

    /// Adds the cost of each step to those of earlier runs.
    async fn run_once(&self, place: &Place, costs: &mut [Vec<Cost>]) -> Outcome {
        let cluster = Cluster::found(place, 1, &[]).await?;
        let data = Data::create(&cluster, self.keys, 1000).await?;
        if let Some(limit) = self.throttle {
            rebalance(&cluster, JobChange::Throttle(limit)).await?;
        }
        let client = cluster.clients().follow_layout().build().await?;
        let mut growing = Growing { load: Load::new(&client, self.rate), cluster, client, data };
        let mut before = steady(&mut growing.load, "steady").await?;
        for ((epoch, changes), costs) in (2..).zip(STEPS).zip(costs) {
            println!("{changes:?}");
            let (cost, after) = growing.step(epoch, &changes, &before).await?;
            println!("  {cost}");
            costs.push(cost);
            before = after;
        }
        only(&growing.cluster, &[3, 4, 5]).await?;
        growing.load.check(&growing.client).await?;
        data.check(&growing.cluster, 1).await
    }
}

impl Growing {
    /// Makes a change. Returns its cost, and the steady time after it.
    async fn step(&mut self, epoch: u64, changes: &[Change], before: &Span) -> Outcome<(Cost, Span)> {
        let (cluster, load) = (&self.cluster, &mut self.load);
        let ring = self.client.ring().await?;
        let begun = measure(load, begin(cluster, epoch, changes)).await?;
        let held = steady(load, "held before the copies").await?;
        let copied = measure(load, finish(cluster, epoch)).await?;
        // Former owners hand on their records after the change has settled, so the time after it counts, too.
        let drained = measure(load, settle(cluster, epoch)).await?;
        let stable = steady(load, "settled").await?;
        let after = steady(load, "steady").await?;
        let moved = begun.beyond(before) + copied.beyond(&held);
        let moved = moved + drained.beyond(&after) + stable.beyond(&after);
        let least = self.least_bytes(&ring).await?;
        let seconds = begun.seconds + copied.seconds + drained.seconds;
        for (name, span) in [("start", &begun), ("transfer", &copied), ("cleanup", &drained)] {
            println!("  {name}: {}; {:.1} s", span.figures, span.seconds);
        }
        let during = begun.figures.join(copied.figures)?.join(drained.figures)?;
        println!("  during the change: {during}; {seconds:.0} s");
        let cost = Cost {
            p99_ratio: during.p99_ms() / before.figures.p99_ms(),
            p99_rise_ms: during.p99_ms() - before.figures.p99_ms(),
            bytes_ratio: moved / least,
            seconds_per_gigabyte: seconds * 1e9 / least,
        };
        Ok((cost, after))
    }

    /// The bytes of the copies that owners have now, and did not have in an earlier ring.
    async fn least_bytes(&self, before: &RingDescription) -> Outcome<f64> {
        let bytes = self.data.keys * (self.data.value_len as u64 + RECORD_OVERHEAD);
        Ok(bytes as f64 * new_copies(before, &self.client.ring().await?))
    }
}

impl Span {
    /// The bytes beyond those of a time with the load alone.
    fn beyond(&self, alone: &Self) -> f64 {
        self.bytes - alone.bytes / alone.seconds * self.seconds
    }
}

/// Runs the load beside some work. No request may fail.
async fn measure(load: &mut Load, work: impl Future<Output = Outcome>) -> Outcome<Span> {
    let (bytes, began) = (peer_bytes()?, Instant::now());
    let figures = load.during(work).await?;
    ensure(figures.failed == 0, format!("requests have failed: {figures}"))?;
    Ok(Span { figures, bytes: (peer_bytes()? - bytes) as f64, seconds: began.elapsed().as_secs_f64() })
}

/// Runs the load alone.
async fn steady(load: &mut Load, name: &str) -> Outcome<Span> {
    let span = measure(load, async {
        tokio::time::sleep(STEADY).await;
        Ok(())
    });
    let span = span.await?;
    println!("  {name}: {}", span.figures);
    Ok(span)
}

/// Takes a change up to its copies, which are paused.
async fn begin(cluster: &Cluster, epoch: u64, changes: &[Change]) -> Outcome {
    for change in changes {
        if let Join(node) = *change {
            cluster.start(node)?;
            serves(node).await?;
        }
    }
    rebalance(cluster, JobChange::Pause).await?;
    let phase = Phase::Copying;
    commit_until(cluster, View { epoch, phase }, changes).await
}

async fn finish(cluster: &Cluster, epoch: u64) -> Outcome {
    rebalance(cluster, JobChange::Resume).await?;
    commit(cluster, epoch, &[]).await
}

/// The mean number of new owners of a key.
fn new_copies(before: &RingDescription, after: &RingDescription) -> f64 {
    let new = before.owners.iter().zip(&after.owners).map(|(old, new)| {
        let old = &old[..old.len().min(3)];
        new.iter().take(3).filter(|owner| !old.contains(owner)).count()
    });
    new.sum::<usize>() as f64 / f64::from(after.partitions)
}
