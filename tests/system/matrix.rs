//! Each change of the layout under each kind of fault.

use std::cell::Cell;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};

use crate::cluster::{Cluster, Place, serves};
use crate::data::Data;
use crate::faults::Faults;
use crate::load::Load;
use crate::operator::{Change, commit, delivered, only, prove_equal, settle, three_copies};
use crate::outcome::{Outcome, ensure};

/// The changes of each run, from epoch 2 on.
const CHANGES: [Change; 4] =
    [Change::Join(5), Change::Capacity(3, 2), Change::Replace { old: 1, new: 6 }, Change::Leave(2)];

/// Short rounds, so that a run takes less than a minute.
const SETTINGS: [&str; 2] = ["gossip.round_ms=200", "repair.interval_ms=1000"];

/// Nodes join, change their capacity, are replaced and leave, under load and faults
#[derive(Args)]
pub struct Matrix {
    /// One kind of faults; without it each in turn
    #[arg(long, value_enum)]
    faults: Option<Faults>,
    /// Runs of each kind
    #[arg(long, default_value_t = 10)]
    runs: u32,
}

impl Matrix {
    pub async fn run(self, place: &Place) -> Outcome {
        let kinds = Faults::value_variants().iter().copied();
        for faults in kinds.filter(|kind| self.faults.is_none_or(|chosen| chosen == *kind)) {
            for number in 1..=self.runs {
                let began = Instant::now();
                let figures = run(place, faults).await?;
                println!("{faults:?} {number}: ok after {:.0?}, {figures}", began.elapsed());
            }
        }
        Ok(())
    }
}

async fn run(place: &Place, faults: Faults) -> Outcome<String> {
    let cluster = Cluster::found(place, 4, &SETTINGS).await?;
    let data = Data::create(&cluster, 3000, 100).await?;
    prove_equal(&cluster).await?;
    for node in [5, 6] {
        cluster.start(node)?;
        serves(node).await?;
    }
    let client = cluster.clients().timeout(Duration::from_secs(2)).build().await?;
    let (mut load, mut caused) = (Load::new(&client, 200), 0);
    let changes = async { change(&cluster, faults).await.map(|count| caused = count) };
    let figures = load.during(changes).await?;
    ensure(figures.succeeded() > figures.failed, format!("too few updates succeeded: {figures}"))?;
    ensure(faults != Faults::None || figures.failed == 0, format!("without faults: {figures}"))?;
    check(&cluster, data, &load).await?;
    Ok(format!("{caused} faults, {figures}"))
}

/// Makes all changes beside the faults, and returns the number of these.
async fn change(cluster: &Cluster, faults: Faults) -> Outcome<u32> {
    let is_done = Cell::new(false);
    let changes = async {
        for (epoch, change) in (2..).zip(CHANGES) {
            commit(cluster, epoch, &[change]).await?;
        }
        is_done.set(true);
        Ok(())
    };
    Ok(tokio::try_join!(faults.cause(cluster, &is_done), changes)?.0)
}

async fn check(cluster: &Cluster, data: Data, load: &Load) -> Outcome {
    settle(cluster, 1 + CHANGES.len() as u64).await?;
    only(cluster, &[3, 4, 5, 6]).await?;
    delivered(cluster).await?;
    prove_equal(cluster).await?;
    let existing = load.check(&cluster.clients().build().await?).await?;
    // The copies are counted anew, before a read of the data could repair it.
    tokio::time::sleep(Duration::from_secs(4)).await;
    three_copies(cluster, data.keys + existing).await?;
    data.check(cluster, 3).await
}
