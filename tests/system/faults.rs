//! Faults that come and go at random.

use std::cell::Cell;
use std::time::Duration;

use clap::ValueEnum;
use rand::seq::SliceRandom;

use crate::cluster::{Cluster, Machine, serves};
use crate::network;
use crate::outcome::{Outcome, ensure, until};

/// What goes wrong in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Faults {
    /// Nothing
    None,
    /// Up to half of the nodes are cut off, in one direction or both
    Partitions,
    /// Up to half of the nodes are killed at once
    Crashes,
    /// Wall clocks jump by up to an hour during partitions
    Clocks,
    /// Syncs fail, and one node loses its disk
    Disks,
}

impl Faults {
    /// Causes one fault after the other until told to stop; the last one has ended then. Returns their number.
    pub async fn cause(self, cluster: &Cluster, stop: &Cell<bool>) -> Outcome<u32> {
        // One disk only: an acknowledged write is on two.
        let (mut faults, wipe_at) = (0, rand::random_range(0..3));
        while !stop.get() {
            let mut nodes = cluster.nodes();
            nodes.shuffle(&mut rand::rng());
            let (some, others) = nodes.split_at(rand::random_range(1..=nodes.len() / 2));
            match self {
                Self::None => break,
                Self::Partitions => partition(some, others).await?,
                Self::Crashes => crash(cluster, some).await?,
                Self::Clocks => jump_clocks(cluster, some, others).await?,
                Self::Disks if faults == wipe_at => wipe(cluster, some[0]).await?,
                Self::Disks => fail_syncs(cluster, some[0]).await?,
            }
            faults += 1;
            pause(3000).await;
        }
        Ok(faults)
    }
}

async fn partition(some: &[u64], others: &[u64]) -> Outcome {
    let is_one_way = rand::random_ratio(1, 3);
    for (one, other) in some.iter().flat_map(|one| others.iter().map(|other| (*one, *other))) {
        network::cut(one, other)?;
        if !is_one_way {
            network::cut(other, one)?;
        }
    }
    // Some are longer than links stay up without a byte.
    pause(7000).await;
    network::mend()
}

async fn crash(cluster: &Cluster, nodes: &[u64]) -> Outcome {
    nodes.iter().try_for_each(|node| cluster.kill(*node))?;
    pause(3000).await;
    nodes.iter().try_for_each(|node| cluster.start(*node))
}

async fn jump_clocks(cluster: &Cluster, some: &[u64], others: &[u64]) -> Outcome {
    let nodes = [some[0], others[0]];
    for node in nodes {
        let clock_offset_s = rand::random_range(-3600..=3600) >> rand::random_range(0..10);
        cluster.set_machine(node, &Machine { clock_offset_s, ..Machine::default() })?;
    }
    partition(some, others).await?;
    nodes.into_iter().try_for_each(|node| cluster.set_machine(node, &Machine::default()))
}

async fn wipe(cluster: &Cluster, node: u64) -> Outcome {
    serves(node).await?;
    cluster.wipe(node)?;
    cluster.start(node)
}

/// A node ends at its first sync that fails.
async fn fail_syncs(cluster: &Cluster, node: u64) -> Outcome {
    cluster.set_machine(node, &Machine { fails_syncs: true, ..Machine::default() })?;
    until(async || ensure(cluster.has_ended(node)?, format!("node {node} runs though its syncs fail"))).await?;
    cluster.start(node)
}

async fn pause(millis_max: u64) {
    tokio::time::sleep(Duration::from_millis(rand::random_range(500..millis_max))).await;
}
