//! Backfills the dedup histories of hot items from the other owners (CONSENSUS.md, "Retries").
//!
//! Clients' retries wait for a backfill, which copies at most 8 MiB a shard, so no pause or throttle applies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::RequestError;
use cartwheel::message::register::{DedupHistoryPage, DedupHistoryPull};
use cartwheel::node::NodeId;
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;

use super::context::NodeContext;
use super::exchange::ExchangeError;
use crate::shard::AtReplica;

const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);

const PAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Never returns. Sleeps while the cluster has no table.
pub async fn backfill_dedup_histories(node: Arc<NodeContext>) {
    loop {
        let changed = node.shards.ring.changed();
        let has_tables = node.ring().buckets().any(|bucket| bucket.table.is_some());
        if !has_tables || failpoints::is_planted(PlantedBug::SkipDedupBackfill) {
            changed.await;
            continue;
        }
        if let Err(error) = attempt(&node).await {
            tracing::debug!(%error, "no dedup history was backfilled");
        }
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
    }
}

pub(super) async fn page(node: &NodeContext, pull: DedupHistoryPull) -> Result<Option<DedupHistoryPage>, RequestError> {
    node.shards.at_replica(pull.slice, move |at| at.machine.dedup_histories().page(&pull)).await
}

async fn attempt(node: &NodeContext) -> Result<(), RequestError> {
    let oldest = WallTime(node.cluster_clock.now().0.saturating_sub(node.config.max_write_age_ms.into()));
    let take = move |at: AtReplica<'_>, _: Vec<SliceId>| at.machine.dedup_histories().take_due_backfills(oldest);
    let pulls = node.shards.at_replicas(Vec::<SliceId>::new(), |slice| *slice, take).await?.concat();
    let ring = node.ring();
    let mut failed = BTreeSet::new();
    for (bucket, pull) in pulls {
        if ring.bucket_of(bucket).is_none_or(|bucket| bucket.table.is_none()) {
            continue;
        }
        let mut peers = ring.other_owners(pull.slice, node.node);
        peers.retain(|peer| !failed.contains(peer));
        peers.sort_by_key(|peer| !node.is_healthy(*peer));
        for peer in peers {
            match backfill_from(node, peer, pull.clone(), oldest).await {
                Ok(0) => {}
                Ok(_) => break,
                Err(error) => {
                    tracing::debug!(%peer, %error, "the backfill of a dedup history has failed");
                    failed.insert(peer);
                }
            }
        }
    }
    Ok(())
}

/// Returns the bytes that the peer has sent.
async fn backfill_from(
    node: &NodeContext,
    peer: NodeId,
    first: DedupHistoryPull,
    oldest: WallTime,
) -> Result<usize, ExchangeError> {
    let mut bytes = 0;
    let mut next = Some(first);
    while let Some(pull) = next
        && let Some(page) = node.peers.call_within(peer, pull.clone(), PAGE_TIMEOUT).await?
    {
        bytes += page.entries.len();
        next = node
            .shards
            .at_replica(pull.slice, move |at| at.machine.dedup_histories().backfill(&pull, &page, oldest))
            .await?;
    }
    Ok(bytes)
}
