//! A throttled exchange that outlives its layout.

use std::num::NonZeroU64;

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{JobState, MemberChange};
use cartwheel_client::{BucketPolicy, Client, JobChange, JobKind, NodeId, PutItem};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, secs};

pub const FILES: u64 = 400;
const FILE_BYTES: usize = 1000;

/// The checker does not know this bucket: it would take minutes to read so many keys one by one.
pub async fn fill(client: &Client) -> ClientResult {
    let name = "files".to_owned();
    client.create_bucket(BucketPolicy { name, ..BucketPolicy::default_bucket(3) }).await?;
    for first in (0..FILES).step_by(50) {
        let puts = (first..first + 50).map(|key| PutItem::new(key.to_string(), vec![7; FILE_BYTES]));
        for outcome in client.bucket("files").put_batch(puts).send().await {
            outcome?;
        }
    }
    Ok(())
}

pub async fn join(client: &Client) -> ClientResult {
    let (node, state) = (NodeId(2), MemberState::Active);
    client.change_member(MemberChange { node, state }).await?;
    client.commit_layout().await?;
    Ok(())
}

/// The joiner drains what it has copied after the cancel, and gains the same slices again.
async fn cancel_and_commit_again(cluster: Cluster) -> ClientResult {
    cluster.until(secs(3)).await;
    let client = cluster.client_of([1], 0).await;
    let client = client.unrecorded();
    fill(client).await?;
    let limit = JobChange::Throttle(NonZeroU64::new(10_000).expect("not zero"));
    client.change_jobs(JobKind::Rebalance, limit).await?;
    client.change_jobs(JobKind::Repair, JobChange::Pause).await?;
    join(client).await?;
    cluster.until(secs(16)).await;
    client.cancel_layout().await?;
    cluster.until(secs(28)).await;
    let joiner = cluster.client_of([2], 0).await;
    let jobs = joiner.unrecorded().jobs().await?.jobs;
    if jobs.iter().any(|job| job.kind == JobKind::Rebalance && job.state != JobState::Idle) {
        cluster.fail("the transfer goes on after the cancel");
    }
    join(client).await?;
    cluster.until(secs(31)).await;
    client.change_jobs(JobKind::Rebalance, JobChange::Unthrottle).await?;
    cluster.until(secs(36)).await;
    client.change_jobs(JobKind::Repair, JobChange::Resume).await?;
    cluster.until(secs(42)).await;
    for first in (0..FILES).step_by(50) {
        let keys = (first..first + 50).map(|key| key.to_string());
        for file in client.bucket("files").get_batch(keys).r(2).send().await {
            if file?.is_absent() {
                cluster.fail("an acknowledged file is lost".to_owned());
                return Ok(());
            }
        }
    }
    Ok(())
}

pub fn across_a_cancel(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("a slow exchange across a cancel")
        .nodes(1)
        .joining(1)
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 200;
            config.repair.interval_ms = 1000;
        })
        .client("operator", cancel_and_commit_again)
        .at_most(secs(100))
}
