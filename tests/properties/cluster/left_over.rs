//! What a cluster must not keep once all requests are done.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::version::Record;

use super::{Cluster, target};

impl Cluster {
    /// What is left where nothing should be.
    pub(super) fn left_over(&self) -> Vec<String> {
        let mut complaints = Vec::new();
        let target = target(&self.around.ring);
        let owners = self.nodes.iter().filter(|node| target.owners().contains(&node.id));
        let records: BTreeSet<_> = owners.map(|node| node.stored(&target.stored).map(without_dedup_ids)).collect();
        if records.len() != 1 {
            complaints.push(format!("owners hold {} different records", records.len()));
        }
        for node in &self.nodes {
            let operations = node.coordinator.operations();
            if operations > 0 {
                complaints.push(format!("{} never ends {operations} operations", node.id));
            }
            for (peer, credits) in node.coordinator.peers() {
                let bytes = credits.replica_bytes + credits.forward_bytes;
                if (credits.in_flight(), bytes) != (0, 0) {
                    complaints.push(format!("{} lacks credits to {peer}: {credits:?}", node.id));
                }
            }
        }
        complaints
    }
}

/// What owners have to agree on.
fn without_dedup_ids(record: Bytes) -> Bytes {
    Record::decode(&record).map_or(record, |record| record.without_dedup_ids().encode())
}
