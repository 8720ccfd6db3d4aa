//! Backfills the dedup histories of hot items, and the outcomes that retries have missed, from the other owners
//! (CONSENSUS.md, "Retries").
//!
//! Clients' retries wait for a backfill, which copies little, so no pause or throttle applies.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::consensus::messages::register::{DedupHistoryPage, DedupHistoryPull, EvictedOutcome, OutcomePull};
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;
use futures::future::join;
use futures::stream::{self, FuturesUnordered, StreamExt};

use crate::background::context::NodeContext;
use crate::background::exchange_error::ExchangeError;
use crate::replica::AtReplica;

const ATTEMPT_INTERVAL: Duration = Duration::from_millis(250);

const PAGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Shorter than the second for which the DynamoDB port holds a retry.
const OUTCOME_TIMEOUT: Duration = Duration::from_millis(500);

/// Well within the credits of background requests.
const OUTCOMES_AT_ONCE: usize = 16;

/// Never returns. Sleeps while the cluster has no table.
pub async fn backfill_dedup_histories(node: Arc<NodeContext>) {
    // Two loops, since a page from a peer that hangs takes longer than the port holds a retry for its outcome.
    join(run_backfill(&node, Backfill::Outcomes), run_backfill(&node, Backfill::Histories)).await;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backfill {
    Outcomes,
    Histories,
}

/// Attempts one kind of backfill periodically, while the cluster has a table.
async fn run_backfill(node: &NodeContext, backfill: Backfill) {
    let mut had_tables = false;
    loop {
        let changed = node.shards.ring.changed();
        let has_tables = node.ring().buckets().any(|bucket| bucket.table.is_some());
        if !has_tables {
            if had_tables && backfill == Backfill::Outcomes {
                // The last table is gone, so free all outcomes. An error means a restart, which has freed them too.
                let _ = expire_outcomes(node, WallTime(u64::MAX)).await;
            }
            had_tables = false;
            changed.await;
            continue;
        }
        had_tables = true;
        // A history that lacks no entry has forgotten the time zero.
        let oldest =
            node.cluster_clock.time_before(Duration::from_millis(node.config.max_write_age_ms.into())).max(WallTime(1));
        let result = match backfill {
            Backfill::Outcomes => backfill_outcomes(node, oldest).await,
            Backfill::Histories => backfill_histories(node, oldest).await,
        };
        if let Err(error) = result {
            tracing::debug!(%error, ?backfill, "a backfill for the retries of items has failed");
        }
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
    }
}

pub(crate) async fn page(node: &NodeContext, pull: DedupHistoryPull) -> Result<Option<DedupHistoryPage>, RequestError> {
    node.shards.at_replica(pull.slice, move |at| at.machine.dedup_histories().page(&pull)).await
}

pub(crate) async fn outcome(node: &NodeContext, pull: OutcomePull) -> Result<Option<EvictedOutcome>, RequestError> {
    node.shards.at_replica(pull.slice, move |at| at.machine.dedup_histories().outcomes.get(pull.id)).await
}

/// Evicts the outcomes of the writes before `oldest`, and returns the pulls for the outcomes that retries have missed.
async fn expire_outcomes(node: &NodeContext, oldest: WallTime) -> Result<Vec<OutcomePull>, RequestError> {
    let take = move |at: AtReplica<'_>, _: Vec<SliceId>| {
        at.machine.dedup_histories().outcomes.expire(oldest);
        at.machine.dedup_histories().outcomes.take_misses()
    };
    Ok(node.shards.at_replicas(Vec::<SliceId>::new(), |slice| *slice, take).await?.concat())
}

async fn backfill_outcomes(node: &NodeContext, oldest: WallTime) -> Result<(), RequestError> {
    let pulls = expire_outcomes(node, oldest).await?;
    let mut backfills = stream::iter(pulls).map(|pull| backfill_outcome(node, pull)).buffer_unordered(OUTCOMES_AT_ONCE);
    while let Some(result) = backfills.next().await {
        result?;
    }
    Ok(())
}

/// Asks all other owners at once, since one of them may hang.
async fn backfill_outcome(node: &NodeContext, pull: OutcomePull) -> Result<(), RequestError> {
    let mut replies = FuturesUnordered::new();
    for peer in node.ring().other_owners(pull.slice, node.node) {
        replies.push(node.peers.call_within(peer, pull.clone(), OUTCOME_TIMEOUT));
    }
    while let Some(reply) = replies.next().await {
        match reply {
            Ok(None) => {}
            Ok(Some(evicted)) => {
                return node
                    .shards
                    .at_replica(pull.slice, move |at| at.machine.dedup_histories().outcomes.insert(&evicted))
                    .await;
            }
            Err(error) => tracing::debug!(%error, "the pull of an outcome has failed"),
        }
    }
    Ok(())
}

async fn backfill_histories(node: &NodeContext, oldest: WallTime) -> Result<(), RequestError> {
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
                // This peer has sent no entries, so ask the next one.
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

/// Copies a dedup history from a peer, page by page. Returns the bytes received.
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
