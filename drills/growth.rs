//! A cluster that grows and shrinks under constant load.
//!
//! The load itself sends more bytes while slices move: its requests go to old and new owners. So each change is held
//! for a time before its copies begin, which shows the bytes of the load alone.

use std::time::{Duration, Instant};

use cartwheel::layout::{Phase, View};
use cartwheel_client::{Client, RepairChange, RingDescription};
use clap::Args;

use crate::cluster::{Cluster, Place, serves};
use crate::data::{Data, RECORD_OVERHEAD};
use crate::load::{Figures, Load};
use crate::network::peer_bytes;
use crate::operator::Change::{self, Join, Leave};
use crate::operator::{commit, commit_until, only, repair, settle};
use crate::outcome::{Outcome, ensure};

const STEPS: [[Change; 2]; 3] = [[Join(2), Join(3)], [Join(4), Join(5)], [Leave(1), Leave(2)]];

/// The time of each measurement of the load alone.
const STEADY: Duration = Duration::from_secs(15);

/// One node becomes three, five, and three again, under constant load
#[derive(Args)]
pub struct Growth {
    /// Keys with 1000 bytes each
    #[arg(long, default_value_t = 50_000)]
    keys: u64,
    /// Requests per second; at 20 copies run at full speed
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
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
        let cluster = Cluster::found(place, 1, &[]).await?;
        let data = Data::create(&cluster, self.keys, 1000).await?;
        let client = cluster.clients().follow_layout().build().await?;
        let mut growing = Growing {
            load: Load::new(&client, self.rate),
            cluster,
            client,
            data,
        };
        let mut before = steady(&mut growing.load, "steady").await?;
        for (epoch, changes) in (2..).zip(STEPS) {
            println!("{changes:?}");
            before = growing.step(epoch, &changes, &before).await?;
        }
        only(&growing.cluster, &[3, 4, 5]).await?;
        growing.load.check(&growing.client).await?;
        data.check(&growing.cluster, 1).await
    }
}

impl Growing {
    /// Makes a change, and prints its figures. Returns those of the steady time after it.
    async fn step(&mut self, epoch: u64, changes: &[Change], before: &Span) -> Outcome<Span> {
        let (cluster, load) = (&self.cluster, &mut self.load);
        let ring = self.client.ring().await?;
        let begun = measure(load, begin(cluster, epoch, changes)).await?;
        let held = steady(load, "held before the copies").await?;
        let copied = measure(load, finish(cluster, epoch)).await?;
        // Former owners hand on their records after the change has settled, so the time after it counts, too.
        let drained = measure(load, settle(cluster, epoch)).await?;
        let handed_on = steady(load, "settled").await?;
        let after = steady(load, "steady").await?;
        let moved = begun.beyond(before) + copied.beyond(&held);
        let moved = moved + drained.beyond(&after) + handed_on.beyond(&after);
        let least = self.least_bytes(&ring).await?;
        let seconds = begun.seconds + copied.seconds + drained.seconds;
        let during = begun.figures.join(copied.figures)?.join(drained.figures)?;
        show_latency(&during, &before.figures);
        show_copies(moved, least, seconds);
        Ok(after)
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

fn show_latency(during: &Figures, before: &Figures) {
    let ratio = during.p99_ms() / before.p99_ms();
    println!("  during the change: {during}; p99 {ratio:.2} times that before");
}

fn show_copies(moved: f64, least: f64, seconds: f64) {
    let (megabytes, ratio, pace) = (moved / 1e6, moved / least, seconds * 1e9 / least);
    println!(
        "  {megabytes:.0} MB beside the load, {ratio:.2} times the new copies; {seconds:.0} s, {pace:.0} s/GB"
    );
}

/// Runs the load beside some work. No request may fail.
async fn measure(load: &mut Load, work: impl Future<Output = Outcome>) -> Outcome<Span> {
    let (bytes, began) = (peer_bytes()?, Instant::now());
    let figures = load.during(work).await?;
    ensure(
        figures.failed == 0,
        format!("requests have failed: {figures}"),
    )?;
    Ok(Span {
        figures,
        bytes: (peer_bytes()? - bytes) as f64,
        seconds: began.elapsed().as_secs_f64(),
    })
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
    repair(cluster, RepairChange::Pause).await?;
    let phase = Phase::Copying;
    commit_until(cluster, View { epoch, phase }, changes).await
}

async fn finish(cluster: &Cluster, epoch: u64) -> Outcome {
    repair(cluster, RepairChange::Resume).await?;
    commit(cluster, epoch, &[]).await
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
