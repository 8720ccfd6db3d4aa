//! The part of the job `gc` that trims the change log (REPLICATION.md, "Change feed").

use std::sync::Arc;
use std::time::Duration;

use cartwheel::background::{Delivered, StepReport};
use cartwheel::feed::{SharedLog, Trim};
use cartwheel::message::client::{JobKind, RequestError};

use crate::background::context::NodeContext;

/// The seconds between two passes.
const PASS_INTERVAL: u32 = 5;

pub async fn trim(node: Arc<NodeContext>) {
    node.log.until(|log| !log.is_empty()).await;
    let passes = async {
        loop {
            tokio::time::sleep(Duration::from_secs(PASS_INTERVAL.into())).await;
            if let Err(error) = pass(&node).await {
                tracing::warn!(%error, "could not trim the change log");
            }
        }
    };
    futures::join!(count_service_time(&node), passes);
}

/// Counts the seconds in which a majority confirms this node's clock. Time spent down or cut off does not count, since
/// no watch can read the log then.
async fn count_service_time(node: &NodeContext) {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if node.cluster_clock.certain().is_some() {
            node.log.change(&mut |log| log.service_time = log.service_time.saturating_add(1));
        }
    }
}

async fn pass(node: &NodeContext) -> Result<(), RequestError> {
    let mut trim = Trim::default();
    while let Some(range) = trim.range() {
        let read = node.reader.read(range).await?;
        let batch = trim.read(&read, &node.ring(), node.log.read(|log| log.service_time));
        if batch.is_empty() {
            continue;
        }
        let Ok(permit) = node.scheduler.admit(JobKind::Gc).await else {
            break;
        };
        let (tried, bytes) = (batch.len() as u32, batch.bytes() as u64);
        node.shards.write_entries(batch).await?;
        node.barrier().await?;
        let outcome = Delivered { tried, delivered: tried };
        permit.finish(StepReport { outcome, bytes, delay_factor: 1, ..StepReport::default() });
    }
    Ok(())
}
