//! Tables that are ingested beside writes, and slices that are dropped beside unproven records.

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, JobChange, JobKind, NodeId};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::slow_exchanges::{fill, join};

async fn until_phase(cluster: &Cluster, client: &Client, phase: Phase) -> ClientResult {
    loop {
        let view = client.cluster().await?.view;
        if view.epoch > 1 && view.phase >= phase {
            return Ok(());
        }
        cluster.sleep(millis(50)).await;
    }
}

/// The first page waits in the joiner's memory for two seconds, in which its files are overwritten.
async fn overwrite_in_mid_stream(cluster: Cluster) -> ClientResult {
    cluster.until(secs(3)).await;
    let client = cluster.client_of([1], 4).await;
    let (client, limit) = (client.unrecorded(), 100_000.try_into()?);
    fill(client).await?;
    client.change_jobs(JobKind::Rebalance, JobChange::Throttle(limit)).await?;
    join(client).await?;
    until_phase(&cluster, client, Phase::Copying).await?;
    cluster.sleep(millis(500)).await;
    let files = client.bucket("files");
    for key in (0..10).map(|key: u8| key.to_string()) {
        let file = files.get(&key).await?;
        files.put(key, "new").context(&file.context).await?;
    }
    until_phase(&cluster, client, Phase::Stable).await?;
    let joiner = cluster.client_of([2], 4).await;
    for key in (0..10).map(|key: u8| key.to_string()) {
        let file = joiner.unrecorded().bucket("files").get(key).r(1).await?;
        if file.value()?.is_none_or(|value| value != "new") {
            cluster.fail("the joiner has lost a write");
        }
    }
    Ok(())
}

pub fn ingestion_during_writes(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a stream beside writes")
        .nodes(1)
        .joining(1)
        .configure(|config| config.ring.partitions = 1)
        .client("operator", overwrite_in_mid_stream)
        .at_most(secs(60))
}

/// Node 4 is cut off, acknowledges writes with w = 1, and is decommissioned. Only its cleanup delivers the writes.
pub fn decommission_of_last_replica(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a cleanup of the only copy")
        .nodes(4)
        .configure(|config| {
            config.ring.partitions = 8;
            config.repair.hint_round_ms = 3_600_000;
        })
        .client("alice", |cluster| async move {
            cluster.until(secs(7)).await;
            let carts = cluster.client_of([4], 4).await.bucket();
            for cart in 0..8 {
                carts.put(format!("cart-{cart}"), "milk").w(1).await?;
            }
            Ok(())
        })
        .client("operator", |cluster| async move {
            cluster.until(secs(20)).await;
            let client = cluster.client_of([1], 4).await;
            let (node, state) = (NodeId(4), MemberState::Leaving);
            client.unrecorded().change_member(MemberChange { node, state }).await?;
            client.unrecorded().force_layout().await?;
            until_phase(&cluster, client.unrecorded(), Phase::Stable).await?;
            cluster.until(secs(50)).await;
            Ok(())
        })
        .at(secs(4), Fault::partition(&[4], &[1, 2, 3]))
        .at(secs(35), Fault::Mend(links(&[4], &[1, 2, 3])))
        .at_most(secs(90))
}

/// Each owner acknowledges ten files that the other owner lacks, so the stream from either owner is incomplete.
async fn join_diverged_owners(cluster: Cluster) -> ClientResult {
    cluster.until(secs(3)).await;
    let client = cluster.client_of([1], 4).await;
    let client = client.unrecorded();
    fill(client).await?;
    for kind in [JobKind::Repair, JobKind::Hints] {
        client.change_jobs(kind, JobChange::Pause).await?;
    }
    cluster.until(secs(12)).await;
    put_alone(&cluster, 1).await?;
    cluster.until(secs(24)).await;
    put_alone(&cluster, 2).await?;
    cluster.until(secs(36)).await;
    let (node, state) = (NodeId(3), MemberState::Active);
    client.change_member(MemberChange { node, state }).await?;
    client.force_layout().await?;
    until_phase(&cluster, client, Phase::Stable).await?;
    cluster.sleep(secs(2)).await;
    let joiner = cluster.client_of([3], 4).await;
    for key in [1, 2].into_iter().flat_map(files_of) {
        if joiner.unrecorded().bucket("files").get(key).r(1).await?.is_absent() {
            cluster.fail("the joiner lacks a write that its stream did not have");
        }
    }
    for kind in [JobKind::Repair, JobKind::Hints] {
        client.change_jobs(kind, JobChange::Resume).await?;
    }
    Ok(())
}

fn files_of(node: u64) -> impl Iterator<Item = String> {
    (0..10).map(move |file| format!("{node}-{file}"))
}

async fn put_alone(cluster: &Cluster, node: u64) -> ClientResult {
    let client = cluster.client_of([node], 4).await;
    for key in files_of(node) {
        client.unrecorded().bucket("files").put(key, "new").w(1).await?;
    }
    Ok(())
}

pub fn from_diverged_owners(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a stream from diverged owners")
        .nodes(2)
        .joining(1)
        .configure(|config| config.ring.partitions = 1)
        .client("operator", join_diverged_owners)
        .at(secs(10), Fault::Crash(vec![2]))
        .at(secs(20), Fault::Crash(vec![1]))
        .at(secs(21), Fault::Restart(vec![2]))
        .at(secs(32), Fault::Restart(vec![1]))
        .at_most(secs(90))
}
