//! The part of the job `repair` by which a proposer catches up with its slices (CONSENSUS.md, "Catching up").
//!
//! The regular exchanges can't serve: they run one at a time, so one sick peer delays them all.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::consensus::register::{CatchUp, Round, Stage};
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Phase;
use cartwheel::store::SliceId;

use crate::anti_entropy::exchange::Exchanges;
use crate::background::context::NodeContext;
use crate::background::exchange_error::ExchangeError;
use crate::replica::AtReplica;

/// The pause between two attempts, which bounds their cost however often rounds change.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// If an owner takes longer for a round trip and a sync, the next owner is asked.
const PROMISE_TIMEOUT: Duration = Duration::from_secs(1);

/// Catches up with the slices in which this node has had to pull a key since the last attempt.
pub async fn catch_up(node: Arc<NodeContext>) {
    loop {
        let changed = node.shards.ring.changed();
        if !allows_catch_up(&node.ring()) {
            changed.await;
            continue;
        }
        if let Err(error) = attempt(&node).await {
            tracing::debug!(%error, "the proposer could not catch up with its slices");
        }
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
    }
}

/// A layout change soon ends the rounds, and its transfers need the bandwidth.
fn allows_catch_up(ring: &Ring) -> bool {
    ring.layout().view().phase == Phase::Stable
        && !ring.job_settings().of(JobKind::Repair).is_paused
        && ring.buckets().any(|bucket| bucket.is_linearizable())
}

async fn attempt(node: &NodeContext) -> Result<(), RequestError> {
    let ring = node.ring();
    let stage = Stage::of(ring.layout().view());
    let take = move |at: AtReplica<'_>, _: Vec<SliceId>| at.machine.take_due_catch_ups(stage);
    let rounds = node.shards.at_replicas(Vec::<SliceId>::new(), |slice| *slice, take).await?.concat();
    if rounds.is_empty() {
        return Ok(());
    }
    let mut catch_up = CatchUp::new(node.node, ring.layout(), rounds);
    let ranking = node.shards.monitor.ranking.current();
    let mut peers = node.exchange_peers(&ring);
    peers.sort_by_key(|peer| ranking.round_trip(*peer));
    for peer in peers {
        let outcome = tokio::select! {
            biased;
            () = until_unhealthy(node, peer) => continue,
            outcome = merge_from(node, peer, &mut catch_up) => outcome,
        };
        if let Err(error) = outcome {
            tracing::debug!(%peer, %error, "the proposer could not catch up with an owner");
        }
    }
    let note = |at: AtReplica<'_>, rounds: Vec<(SliceId, Round)>| at.machine.caught_up(&rounds);
    node.shards.at_replicas(catch_up.finish(), |(slice, _)| *slice, note).await?;
    Ok(())
}

async fn until_unhealthy(node: &NodeContext, peer: NodeId) {
    let ranking = &node.shards.monitor.ranking;
    loop {
        let changed = ranking.changed();
        if !ranking.current().is_healthy(peer) {
            return;
        }
        changed.await;
    }
}

async fn merge_from(node: &NodeContext, peer: NodeId, catch_up: &mut CatchUp) -> Result<(), ExchangeError> {
    let Some(request) = catch_up.request(peer) else {
        return Ok(());
    };
    let raised = node.peers.call_within(peer, request, PROMISE_TIMEOUT).await?;
    // A peer that has not heard of the cluster version yet reports no recovery.
    let recovered = raised.recovered.unwrap_or_default();
    let slices = catch_up.slices_to_exchange(&recovered);
    if !slices.is_empty() {
        let exchanged = Exchanges(node).exchange_slices(peer, &slices).await?;
        catch_up.exchanged(peer, &recovered, &exchanged);
    }
    Ok(())
}
