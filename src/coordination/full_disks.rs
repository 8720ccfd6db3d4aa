//! The coordinator refuses a put up front if too many owners have full disks.
//!
//! Replicas accept records until half of their disk reserve is used, which allows for gossip delay and read repair.

use super::machine::Coordinator;
use crate::message::client::RequestError;
use crate::quorum::Quorum;
use crate::ring::Target;
use crate::store::{DiskPressure, DiskUsage};

impl<C> Coordinator<C> {
    pub(super) fn check_disks(&self, target: &Target, quorum: &Quorum) -> Result<(), RequestError> {
        let Some(gossip) = &self.gossip else {
            return Ok(());
        };
        // Skip this node: its replica has a newer sample of the disk usage than gossip has.
        let peers = target.readers().iter().filter(|owner| **owner != self.node);
        let mut full = peers.filter_map(|owner| {
            let disk = gossip.list().get(*owner)?.published.as_ref()?.profile.low_disk;
            Some((*owner, DiskUsage::reaches(disk, DiskPressure::Full)?))
        });
        let spare = target.readers().len().saturating_sub(quorum.write_quorum().into());
        full.nth(spare).map_or(Ok(()), |(node, disk)| Err(RequestError::disk_full(node, disk)))
    }
}
