//! Pauses and rate limits of background jobs.

use std::num::NonZeroU64;

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::MemberChange;
use cartwheel::ring::layout::Phase;
use cartwheel_client::{Client, JobChange, JobDescription, JobKind, JobState, NodeId};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};

use crate::cases::slow_exchanges::{self, FILES, fill, join};
use crate::seeds::assert_clean;

const LIMIT: u64 = 40_000;

async fn job(client: &Client, kind: JobKind) -> Result<JobDescription, cartwheel_client::Error> {
    Ok(client.jobs().await?.jobs.remove(kind as usize))
}

async fn operate(cluster: Cluster) -> ClientResult {
    cluster.until(secs(3)).await;
    let old = cluster.client_of([1], 0).await;
    let old = old.unrecorded();
    fill(old).await?;
    old.change_jobs(JobKind::Rebalance, JobChange::Pause).await?;
    cluster.until(secs(12)).await;
    join(old).await?;

    cluster.until(secs(30)).await;
    let new = cluster.client_of([2], 0).await;
    let new = new.unrecorded();
    assert_eq!(old.cluster().await?.view.phase, Phase::Copying);
    assert_eq!(job(new, JobKind::Rebalance).await?.state, JobState::Paused);
    assert_eq!(new.repair().await?.peers[0].received, 0, "repair has copied");
    assert_ne!(job(new, JobKind::Repair).await?.state, JobState::Paused);

    let limit = JobChange::Throttle(NonZeroU64::new(LIMIT).expect("not zero"));
    old.change_jobs(JobKind::Rebalance, limit).await?;
    old.change_jobs(JobKind::Rebalance, JobChange::Resume).await?;
    cluster.until(secs(35)).await;
    let copy = job(new, JobKind::Rebalance).await?;
    assert_eq!((copy.state, copy.total), (JobState::Throttled, FILES), "{copy:?}");
    assert!((FILES / 4..FILES * 3 / 4).contains(&copy.done), "{copy:?}");
    cluster.until(secs(55)).await;
    assert_eq!(old.cluster().await?.view.phase, Phase::Stable);
    assert_eq!(job(new, JobKind::Rebalance).await?.state, JobState::Idle);
    Ok(())
}

#[test]
fn a_job_pause_survives_restarts_and_joins_and_a_throttle_slows_the_rebalance() {
    Simulation::from_seed(1)
        .named("a paused and throttled rebalance")
        .nodes(1)
        .joining(1)
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 200;
            config.repair.interval_ms = 1000;
        })
        .client("operator", operate)
        .at(secs(6), Fault::Crash(vec![1]))
        .at(secs(7), Fault::Restart(vec![1]))
        .at(secs(20), Fault::Crash(vec![1, 2]))
        .at(secs(21), Fault::Restart(vec![1, 2]))
        .at_most(secs(100))
        .run()
        .assert_clean();
}

#[test]
fn an_anti_entropy_exchange_across_a_layout_change_loses_nothing() {
    assert_clean(slow_exchanges::across_a_cancel);
}

#[test]
fn a_paused_rebuild_does_not_block_a_join() {
    Simulation::from_seed(1)
        .named("a join while rebuilds are paused")
        .nodes(1)
        .joining(1)
        .configure(|config| config.gossip.round_ms = 200)
        .client("operator", |cluster| async move {
            cluster.until(secs(2)).await;
            let client = cluster.client_of([1], 0).await;
            let client = client.unrecorded();
            client.change_jobs(JobKind::Rebuild, JobChange::Pause).await?;
            cluster.until(secs(8)).await;
            join(client).await?;
            cluster.until(secs(20)).await;
            assert_eq!(client.cluster().await?.view.phase, Phase::Stable);
            Ok(())
        })
        .at(secs(0), Fault::Crash(vec![2]))
        .at(secs(5), Fault::Restart(vec![2]))
        .run()
        .assert_clean();
}

async fn join_beside_paused_rebuilds(cluster: Cluster) -> ClientResult {
    cluster.until(secs(5)).await;
    let old = cluster.client_of([1], 4).await;
    let old = old.unrecorded();
    fill(old).await?;
    old.change_jobs(JobKind::Rebuild, JobChange::Pause).await?;
    cluster.until(secs(22)).await;
    let (node, state) = (NodeId(4), MemberState::Active);
    old.change_member(MemberChange { node, state }).await?;
    old.force_layout().await?;
    cluster.until(secs(32)).await;
    let new = cluster.client_of([4], 4).await;
    let mut copy = job(new.unrecorded(), JobKind::Rebalance).await?;
    // The job runs while it asks its sources again.
    while copy.state == JobState::Running && cluster.now() < secs(33) {
        cluster.sleep(secs(1) / 20).await;
        copy = job(new.unrecorded(), JobKind::Rebalance).await?;
    }
    assert_eq!(copy.state, JobState::Waiting, "{copy:?}");
    assert!(copy.waits_for.is_some_and(|own| own.starts_with("the rebuild of")));
    old.change_jobs(JobKind::Rebuild, JobChange::Resume).await?;
    cluster.until(secs(55)).await;
    assert_eq!(job(new.unrecorded(), JobKind::Rebalance).await?.state, JobState::Idle);
    Ok(())
}

#[test]
fn a_rebalance_names_the_rebuild_that_blocks_it() {
    Simulation::from_seed(1)
        .named("a join from rebuilding owners")
        .nodes(3)
        .joining(1)
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 200;
            config.repair.interval_ms = 1000;
        })
        .client("operator", join_beside_paused_rebuilds)
        .at(secs(14), Fault::Wipe(2))
        .at(secs(14), Fault::Wipe(3))
        .at(secs(15), Fault::Restart(vec![2, 3]))
        .at_most(secs(100))
        .run()
        .assert_clean();
}
