//! What an operator does and waits for, through whichever node replies.

use std::time::{Duration, Instant};

use cartwheel::layout::{Phase, View};
use cartwheel::membership::MemberState;
use cartwheel::message::client::{MemberChange, StagedChange};
use cartwheel_client::{Client, JobChange, JobKind, NodeId, ScrubCounters};
use rand::seq::IndexedRandom;

use crate::cluster::{Cluster, client_of};
use crate::outcome::{Outcome, ensure, until};

/// A setting with which the scrub counts a small store every second.
pub const FAST_SCRUB: &str = "repair.scrub_bytes_per_second=20000000";

/// A change of the layout.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Join(u64),
    Leave(u64),
    Replace { old: u64, new: u64 },
    Capacity(u64, u32),
    Zone(u64, &'static str),
}

impl Change {
    async fn stage(self, client: &Client) -> Outcome {
        let member = |node, state| client.change_member(MemberChange { node: NodeId(node), state });
        let staged = match self {
            Self::Join(node) => return Ok(member(node, MemberState::Active).await.map(drop)?),
            Self::Leave(node) => return Ok(member(node, MemberState::Leaving).await.map(drop)?),
            Self::Replace { old, new } => StagedChange::Replace { old: NodeId(old), new: NodeId(new), is_lost: false },
            Self::Capacity(node, capacity) => StagedChange::Capacity { node: NodeId(node), capacity },
            Self::Zone(node, zone) => StagedChange::Zone { node: NodeId(node), zone: zone.to_owned() },
        };
        Ok(client.stage_layout(staged).await.map(drop)?)
    }
}

/// Commits changes as this epoch, and waits until a node has settled it.
pub async fn commit(cluster: &Cluster, epoch: u64, changes: &[Change]) -> Outcome {
    let phase = Phase::Stable;
    commit_until(cluster, View { epoch, phase }, changes).await
}

/// Commits changes, and waits until a node has this view. The reply to a commit may be lost, so the epoch tells whether
/// it has happened.
pub async fn commit_until(cluster: &Cluster, wanted: View, changes: &[Change]) -> Outcome {
    until(async || {
        let node = *cluster.nodes().choose(&mut rand::rng()).ok_or("no node runs")?;
        let client = client_of(node).await?;
        let view = client.cluster().await?.view;
        if view.epoch + 1 == wanted.epoch {
            for change in changes {
                change.stage(&client).await?;
            }
            client.force_layout().await?;
        }
        ensure(view >= wanted, format!("node {node} is at {view:?}"))
    })
    .await
}

/// Waits until all nodes have settled this epoch, and know that those that leave have no data.
pub async fn settle(cluster: &Cluster, epoch: u64) -> Outcome {
    until(async || {
        for node in cluster.nodes() {
            let known = client_of(node).await?.cluster().await?;
            let is_settled = (known.view.epoch, known.view.phase) == (epoch, Phase::Stable);
            let drains = known.members.iter().any(|member| member.state == MemberState::Leaving && member.has_data);
            ensure(is_settled && !drains, format!("node {node} knows {known:?}"))?;
        }
        Ok(())
    })
    .await
}

/// Waits until all other nodes have ended by themselves.
pub async fn only(cluster: &Cluster, nodes: &[u64]) -> Outcome {
    until(async || ensure(cluster.nodes() == nodes, format!("the nodes {:?} run", cluster.nodes()))).await
}

/// Pauses or resumes the rebalance on all nodes.
pub async fn rebalance(cluster: &Cluster, change: JobChange) -> Outcome {
    let node = cluster.nodes().into_iter().next().ok_or("no node runs")?;
    client_of(node).await?.change_jobs(JobKind::Rebalance, change).await?;
    Ok(())
}

/// Lets each node compare itself with all others, and waits until all owners are proven equal.
pub async fn prove_equal(cluster: &Cluster) -> Outcome {
    let began = Instant::now();
    for node in cluster.nodes() {
        client_of(node).await?.repair_now().await?;
    }
    for node in cluster.nodes() {
        until(async || {
            let waited = began.elapsed();
            let repair = client_of(node).await?.repair().await?;
            let mut ages = repair.slices.iter().map(|slice| slice.complete_ms.map(Duration::from_millis));
            let is_proven = ages.all(|age| age.is_some_and(|age| age <= waited));
            ensure(is_proven, format!("node {node} has no proof: {:?}", repair.peers))
        })
        .await?;
    }
    Ok(())
}

/// Waits until the last counts of the nodes' scrubs are as expected, and returns them.
pub async fn counted(cluster: &Cluster, is_expected: impl Fn(ScrubCounters) -> bool) -> Outcome<Vec<ScrubCounters>> {
    until(async || {
        let (mut counts, mut sum) = (Vec::new(), ScrubCounters::default());
        for node in cluster.nodes() {
            let count = client_of(node).await?.counters().await?.scrubbed.ok_or("no count yet")?;
            counts.push(count);
            sum += count;
        }
        ensure(is_expected(sum), format!("the stores have {sum:?}")).map(|()| counts)
    })
    .await
}

/// Waits until the stores have three copies of so many values, no more and no fewer.
pub async fn three_copies(cluster: &Cluster, values: u64) -> Outcome<Vec<ScrubCounters>> {
    counted(cluster, |sum| sum.records - sum.tombstones == 3 * values).await
}

/// Waits until no node has hints, by counts that are newer than this call.
pub async fn delivered(cluster: &Cluster) -> Outcome {
    let began = Instant::now();
    for node in cluster.nodes() {
        until(async || {
            let hints = client_of(node).await?.hints().await?;
            let is_new = hints.counted_ms.is_some_and(|age| Duration::from_millis(age) < began.elapsed());
            ensure(is_new && hints.owners.iter().all(|owner| owner.hints == 0), format!("{hints:?}"))
        })
        .await?;
    }
    Ok(())
}
