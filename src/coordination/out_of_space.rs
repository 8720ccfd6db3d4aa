//! Whether the owners of a key lack space: by the disks that gossip reports, and by the bucket's quota.
//!
//! The coordinator only finds that space is lacking. Its replica knows the record, and so whether the write grows it.

use std::cmp::Reverse;

use super::machine::Coordinator;
use crate::admission::usage::OutOfSpace;
use crate::node::NodeId;
use crate::ring::Target;
use crate::store::{DiskPressure, DiskUsage};

impl<C> Coordinator<C> {
    /// The full disk or exceeded quota, if any, for a write that needs `required` replicas.
    pub(super) fn out_of_space(&self, target: &Target, required: u8, allows_fallbacks: bool) -> Option<OutOfSpace> {
        if let Some((node, disk)) = self.full_disk_in_quorum(target, required, allows_fallbacks) {
            return Some(OutOfSpace::Disk(node, disk));
        }
        let bucket = &target.bucket;
        if bucket.quota_bytes == 0 {
            return None;
        }
        if bucket.has_history()
            && let Ok(history) = self.ring.bucket(&bucket.history_name())
            && let Some(size) = self.bucket_sizes.get(&history.id)
            && bucket.is_over_quota(size.bytes)
        {
            let name = history.name.clone();
            return Some(OutOfSpace::HistoryQuota { name, bytes: size.bytes, quota_bytes: bucket.quota_bytes });
        }
        let bytes = self.bucket_sizes.get(&bucket.id)?.bytes;
        if !bucket.is_over_quota(bytes) {
            return None;
        }
        Some(OutOfSpace::Quota { name: bucket.name.clone(), bytes, quota_bytes: bucket.quota_bytes })
    }

    /// One of the full disks, if too few owners have room for a quorum of `required`; otherwise `None`.
    fn full_disk_in_quorum(
        &self,
        target: &Target,
        required: u8,
        allows_fallbacks: bool,
    ) -> Option<(NodeId, DiskUsage)> {
        let mut full = Vec::new();
        for owner in target.readers() {
            // The local replica has a newer sample than gossip has. A proposer counts its own disk all the same: it
            // would otherwise forward to owners that are just as full, and each would prepare a round.
            if *owner == self.node && !target.bucket.is_linearizable() {
                continue;
            }
            if let Some(disk) = self.full_disk_of(*owner) {
                full.push((*owner, disk));
            }
        }
        if full.is_empty() {
            return None;
        }
        // `spare` is the number of owners that the quorum can do without.
        let mut spare = target.readers().len().saturating_sub(required.into());
        let has_fallbacks = allows_fallbacks && target.placement.nodes.len() > target.owners().len();
        for owner in target.readers() {
            if !has_fallbacks && *owner != self.node && !self.peers.is_linked(*owner) {
                // An owner that is down uses up a spare, whether its disk is full or not.
                full.retain(|(node, _)| node != owner);
                spare = spare.saturating_sub(1);
            }
        }
        full.sort_by_key(|(_, disk)| Reverse(disk.pressure()));
        full.get(spare).copied()
    }

    fn full_disk_of(&self, node: NodeId) -> Option<DiskUsage> {
        let published = self.gossip.as_ref()?.list().get(node)?.published.as_ref()?;
        DiskUsage::reaches(published.profile.low_disk, DiskPressure::Full)
    }
}
