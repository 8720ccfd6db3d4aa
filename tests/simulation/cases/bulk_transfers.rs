//! Tables that are ingested beside writes, and slices that are dropped beside unproven records.

use cartwheel::layout::Phase;
use cartwheel::membership::MemberState;
use cartwheel::message::client::MemberChange;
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
    client
        .change_jobs(JobKind::Rebalance, JobChange::Throttle(limit))
        .await?;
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

pub fn beside_writes(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a stream beside writes")
        .nodes(1)
        .joining(1)
        .configure(|config| config.ring.partitions = 1)
        .client("operator", overwrite_in_mid_stream)
        .at_most(secs(60))
}

/// Node 4 is cut off, acknowledges writes with w = 1, and is decommissioned. Only its cleanup delivers the writes.
pub fn from_an_owner_with_the_only_copy(seed: u64) -> Simulation {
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
            client
                .unrecorded()
                .change_member(MemberChange { node, state })
                .await?;
            client.unrecorded().force_layout().await?;
            until_phase(&cluster, client.unrecorded(), Phase::Stable).await?;
            cluster.until(secs(50)).await;
            Ok(())
        })
        .at(secs(4), Fault::partition(&[4], &[1, 2, 3]))
        .at(secs(35), Fault::Mend(links(&[4], &[1, 2, 3])))
        .at_most(secs(90))
}
