//! Reports when this node has no record left of the preference lists that it has left, so that tombstone GC of these
//! slices stops waiting for the node (REPLICATION.md, "Large clusters").

use std::sync::Arc;
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Phase;
use cartwheel::store::SliceId;

use super::trees::Trees;
use crate::background::context::NodeContext;
use crate::replica::AtReplica;

/// The time between two looks at the store, while cleanup or hinted handoff still has records to deliver.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

pub async fn release_slices(node: Arc<NodeContext>) {
    // The last view seen, and the time until which a request from an earlier view may still store a record.
    let mut settled = (None, node.now());
    let record_life = Duration::from_millis(node.config.max_write_age_ms.into()) / 3;
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        let ring = node.ring();
        let view = ring.layout().view();
        if settled.0 != Some(view) {
            settled = (Some(view), node.now().after(record_life));
        }
        let is_due = view.phase == Phase::Stable && node.now() >= settled.1;
        if is_due && let Err(error) = release(&node, &ring).await {
            tracing::debug!(%error, "could not look for the records of former slices");
        }
    }
}

/// Marks this former holder's slices as released, once it stores no record of the preference lists that it has left.
async fn release(node: &NodeContext, ring: &Ring) -> Result<(), RequestError> {
    let epoch = &ring.layout().state().epoch;
    let Some(former) = epoch.former_holders.iter().find(|former| former.node == node.node) else {
        return Ok(());
    };
    if node.rebuild.released_epoch() >= Some(former.since) {
        return Ok(());
    }
    node.barrier().await?;
    let is_left =
        |slice: &SliceId| former.has_left(slice.partition) && !ring.placement(*slice).nodes.contains(&node.node);
    for slice in Vec::from_iter(ring.slices().filter(is_left)) {
        if Trees(node).has_records(slice).await? {
            return Ok(());
        }
    }
    let entropy = Arc::clone(&node.entropy);
    let retire = move |at: AtReplica<'_>, _: Vec<SliceId>| at.machine.retire_origin(&mut *entropy.fork());
    node.shards.at_replicas(Vec::new(), |slice| *slice, retire).await?;
    node.rebuild.set_released_epoch(epoch.number);
    node.save_store_state().await
}
