//! Stores the falls of the cluster time in all histories, and the time itself in the node's store (HISTORY.md, rule 23).

use std::time::Duration;

use futures::StreamExt;
use tokio::time::sleep;

use super::log::{Log, histories};
use crate::background::NodeContext;
use crate::ring::SaveTime;
use crate::runtime::post;

const READING_INTERVAL: Duration = Duration::from_millis(500);

/// The histories that get a fall at once: all must have it before the node forgets the next one.
const HISTORIES_AT_ONCE: usize = 64;

/// Runs on every node, and also without a history: one may begin before the clocks are corrected.
pub(super) async fn store_clock_falls(node: &NodeContext) {
    let mut stored = Vec::new();
    loop {
        let (ring, falls) = (node.ring(), node.cluster_clock.recent_falls());
        let mut are_stored = falls.iter().all(|range| stored.contains(range));
        if !are_stored {
            let add = async |(_, bucket)| Log { node, bucket }.add_clock_falls(&falls).await.is_ok();
            let additions = futures::stream::iter(histories(&ring).into_values()).map(add);
            let outcomes: Vec<bool> = additions.buffer_unordered(HISTORIES_AT_ONCE).collect().await;
            are_stored = !outcomes.contains(&false);
        }
        if are_stored {
            stored = falls;
            let has_histories = ring.buckets().any(|bucket| bucket.logs_changes());
            if let Some(time) = node.cluster_clock.falls.lock().take_time_to_save(node.now(), has_histories) {
                post(&node.ring_actor, SaveTime(time));
            }
        }
        sleep(READING_INTERVAL).await;
    }
}
