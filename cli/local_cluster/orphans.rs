//! Nodes that outlive a killed `cartwheel dev`.
//!
//! Orphaned nodes stop by themselves, since their standard input is closed. Until they have stopped, they hold their
//! stores and ports.

use std::time::{Duration, Instant};

use cartwheel_storage::is_open;
use tokio::time::sleep;

use super::{ClusterFileError, Plan};
use crate::output;

/// Timeout for orphaned nodes to stop; a starting node waits equally long for a locked store.
const WAIT: Duration = Duration::from_secs(10);

/// Interval between checks whether orphaned nodes still have their stores open.
const POLL: Duration = Duration::from_millis(50);

/// Waits until no node of an earlier start has its store open.
pub async fn wait_for_orphans(plan: &Plan) -> Result<(), ClusterFileError> {
    let began = Instant::now();
    let mut is_reported = false;
    while let Some(node) = plan.nodes.iter().find(|node| is_open(&node.data_dir())) {
        let (node, data) = (node.name(), node.data_dir());
        if began.elapsed() >= WAIT {
            return Err(ClusterFileError::NodeRuns { node, data });
        }
        if !is_reported {
            output::note(&format!("{node} of an earlier start is still running: waiting up to {WAIT:?} for it to end"));
            is_reported = true;
        }
        sleep(POLL).await;
    }
    Ok(())
}
