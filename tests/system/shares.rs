//! The shares of nodes with unequal capacities, and zones of unequal size.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{Cluster, Place, client_of};
use crate::data::Data;
use crate::load::Load;
use crate::operator::{Change, FAST_SCRUB, commit, settle, three_copies};
use crate::outcome::{Outcome, ensure};

const CAPACITIES: [u32; 6] = [1, 1, 2, 2, 4, 4];
const ZONES: [&str; 6] = ["small", "medium", "medium", "large", "large", "large"];

pub async fn run(place: &Place) -> Outcome {
    let cluster = Cluster::found(place, 6, &[FAST_SCRUB, "gossip.round_ms=200"]).await?;
    let data = by_capacity(&cluster).await?;
    by_zone(&cluster).await?;
    (4..=6).try_for_each(|node| cluster.kill(node))?;
    let mut load = Load::new(&cluster.clients().build().await?, 500);
    let figures = load.run_for(Duration::from_secs(10)).await?;
    println!("without the zone of three nodes: {figures}");
    ensure(figures.failed == 0, "requests have failed")?;
    data.check(&cluster, 2).await
}

async fn by_capacity(cluster: &Cluster) -> Outcome<Data> {
    let changes = (1..).zip(CAPACITIES).map(|(node, capacity)| Change::Capacity(node, capacity));
    commit(cluster, 2, &Vec::from_iter(changes)).await?;
    settle(cluster, 2).await?;
    let data = Data::create(cluster, 50_000, 100).await?;
    let unit = (3 * data.keys) as f64 / f64::from(CAPACITIES.iter().sum::<u32>());
    for (capacity, count) in CAPACITIES.into_iter().zip(three_copies(cluster, data.keys).await?) {
        let ratio = count.records as f64 / unit / f64::from(capacity);
        println!("capacity {capacity}: {} writes, {ratio:.3} times its share", count.records);
        ensure((ratio - 1.0).abs() <= 0.05, "that is off by more than 5 %")?;
    }
    Ok(data)
}

async fn by_zone(cluster: &Cluster) -> Outcome {
    let changes = (1..).zip(ZONES).map(|(node, zone)| Change::Zone(node, zone));
    commit(cluster, 3, &Vec::from_iter(changes)).await?;
    settle(cluster, 3).await?;
    let ring = client_of(1).await?.ring().await?;
    for owners in &ring.owners {
        let zones: BTreeSet<_> = owners[..3].iter().map(|owner| ZONES[owner.0 as usize - 1]).collect();
        ensure(zones.len() == 3, format!("two of {owners:?} are in one zone"))?;
    }
    println!("each of {} partitions has its owners in three zones", ring.partitions);
    Ok(())
}
