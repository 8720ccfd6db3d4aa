//! A copy of many pages, during which first the sender and then the receiver loses power.

use std::time::Duration;

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel_client::{BucketPolicy, Client, JobChange, JobKind, NodeId, PutItem};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

const KEYS: u64 = 1500;
const VALUE: [u8; 16_000] = [7; 16_000];

/// The times at which nodes 1 and 2 lose power.
const CRASHES: [Duration; 2] = [secs(26), secs(34)];

/// Node 2 joins node 1 at 1.3 MB/s.
pub fn simulation(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("interrupted copies")
        .nodes(1)
        .joining(1)
        .configure(|config| {
            config.ring.partitions = 16;
            config.gossip.round_ms = 200;
        })
        .client("operator", operator)
        .at(secs(19), Fault::SlowLinks(links(&[1], &[2]), millis(50)))
        .at(CRASHES[0], Fault::Crash(vec![1]))
        .at(CRASHES[0] + secs(1), Fault::Restart(vec![1]))
        .at(CRASHES[1], Fault::Crash(vec![2]))
        .at(CRASHES[1] + secs(1), Fault::Restart(vec![2]))
        .at_most(secs(200))
}

async fn operator(cluster: Cluster) -> ClientResult {
    let [old, new] = [cluster.client_of([1], 4).await, cluster.client_of([2], 4).await];
    let (old, new) = (old.unrecorded(), new.unrecorded());
    fill(old).await?;
    old.change_jobs(JobKind::Rebalance, JobChange::Throttle(1_300_000.try_into()?)).await?;
    cluster.until(secs(20)).await;
    old.change_member(MemberChange { node: NodeId(2), state: MemberState::Active }).await?;
    old.force_layout().await?;
    let mut copied = vec![0];
    for time in [CRASHES[0] - millis(200), CRASHES[1] - millis(200), CRASHES[1] + secs(7)] {
        cluster.until(time).await;
        let job = new.jobs().await?.jobs.remove(JobKind::Rebalance as usize);
        // The progress of a complete copy is cleared a moment before the job is idle.
        copied.push(if job.total == 0 { KEYS } else { job.done });
    }
    cluster.until(secs(90)).await;
    check(new).await?;
    // The last look is too early for a copy that has begun again to be as far as before.
    if copied.is_sorted_by(|one, next| one < next) {
        Ok(())
    } else {
        Err(format!("the copy did not go on across the crashes: {copied:?} of {KEYS} records").into())
    }
}

/// The checker does not know this bucket: it would take minutes to read so many keys one by one.
async fn fill(client: &Client) -> ClientResult {
    client.create_bucket(BucketPolicy { name: "files".to_owned(), ..BucketPolicy::default_bucket(3) }).await?;
    for first in (0..KEYS).step_by(50) {
        let puts = (first..first + 50).map(|key| PutItem::new(key.to_string(), VALUE.to_vec()));
        for outcome in client.bucket("files").put_batch(puts).send().await {
            outcome?;
        }
    }
    Ok(())
}

async fn check(client: &Client) -> ClientResult {
    for first in (0..KEYS).step_by(50) {
        let keys = (first..first + 50).map(|key| key.to_string());
        for found in client.bucket("files").get_batch(keys).r(1).send().await {
            found?.value().ok().flatten().filter(|value| value[..] == VALUE).ok_or("the new owner has lost a value")?;
        }
    }
    Ok(())
}
