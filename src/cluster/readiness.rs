//! Whether the nodes that gain partitions in a plan are ready to receive these partitions.

use std::collections::BTreeMap;

use crate::message::client::{MemberShare, PlannedLayout, ReplicationChange, RequestError};
use crate::node::NodeId;
use crate::ring::messages::Readiness;

const MIB: u64 = 1024 * 1024;

/// Why a node is not ready to receive its new partitions.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadinessError {
    /// The node does not reply, so the layout change would wait for the node.
    #[error(
        "{node} would gain partitions, but does not reply: start it and check its node.bridge, or override with --force"
    )]
    Down { node: NodeId },
    /// A peer can't connect to the node, so the node would miss writes.
    #[error(
        "{node} would gain partitions, but {peer} can't connect to it: check its node.bridge and the firewall, or override with --force"
    )]
    Unreachable { node: NodeId, peer: NodeId },
    /// A node is down, and the change would wait for it to copy from the owners that are dropped.
    #[error("{node} is down, and must be up while replicas are dropped: start it, or override with --force")]
    StayingOwnerDown { node: NodeId },
    /// The node's transfers would stop at the low disk watermark.
    #[error(
        "{node} would receive about {needed_mib} MiB, but its disk has {free_mib} MiB available: add nodes or disk space, or override with --force"
    )]
    DiskTooSmall {
        node: NodeId,
        /// The estimated size of the node's new partitions.
        needed_mib: u64,
        /// The node's free disk space above the low watermark.
        free_mib: u64,
    },
}

impl ReadinessError {
    /// Whether the error may clear within moments, since peers connect to a new node only after gossip announces it.
    pub fn is_transient(&self) -> bool {
        !matches!(self, Self::DiskTooSmall { .. })
    }
}

impl From<ReadinessError> for RequestError {
    fn from(error: ReadinessError) -> Self {
        let cause = error.to_string();
        Self::LayoutRefused { cause }
    }
}

/// Checks that each node, according to its readiness reply, can receive its share of a plan.
pub fn check_readiness(shares: &[MemberShare], replies: &BTreeMap<NodeId, Readiness>) -> Result<(), ReadinessError> {
    let partition_bytes = partition_bytes(shares, replies);
    for &MemberShare { node, gained, .. } in shares.iter().filter(|share| share.gained > 0) {
        let own = replies.get(&node).ok_or(ReadinessError::Down { node })?;
        let mut peers = replies.iter().filter(|(peer, _)| **peer != node);
        if let Some((&peer, _)) = peers.find(|(_, reply)| !reply.connected.contains(&node)) {
            return Err(ReadinessError::Unreachable { node, peer });
        }
        // Partitions that the node loses free their space only after the change.
        let needed = partition_bytes.saturating_mul(gained.into());
        let free = own.disk.map_or(u64::MAX, |disk| disk.transfer_capacity());
        if needed > free {
            let (needed_mib, free_mib) = (needed.div_ceil(MIB), free / MIB);
            return Err(ReadinessError::DiskTooSmall { node, needed_mib, free_mib });
        }
    }
    Ok(())
}

/// Checks that the owners that stay have replied, if a change of replication drops replicas.
pub fn check_staying_owners(plan: &PlannedLayout, replies: &BTreeMap<NodeId, Readiness>) -> Result<(), ReadinessError> {
    if plan.replication.iter().all(|change| dropped_replicas(change, plan.partitions) == 0) {
        return Ok(());
    }
    match plan.shares.iter().find(|share| share.after > 0 && !replies.contains_key(&share.node)) {
        Some(share) => Err(ReadinessError::StayingOwnerDown { node: share.node }),
        None => Ok(()),
    }
}

/// The number of partition replicas that a change of replication drops, assuming that each key has all n replicas.
pub fn dropped_replicas(change: &ReplicationChange, partitions: u32) -> u32 {
    let (before, after) = (u32::from(change.from.n()) * partitions, u32::from(change.to.n()) * partitions);
    (before + change.moved).saturating_sub(after)
}

/// The mean size of one replica of a partition on disk.
fn partition_bytes(shares: &[MemberShare], replies: &BTreeMap<NodeId, Readiness>) -> u64 {
    let owners = shares.iter().filter(|share| share.before > 0);
    let sizes = owners.filter_map(|share| {
        let disk = replies.get(&share.node)?.disk?;
        Some((disk.data_bytes, u64::from(share.before)))
    });
    let (bytes, partitions) = sizes.fold((0, 0), |sum, own| (sum.0 + own.0, sum.1 + own.1));
    bytes / partitions.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::DiskUsage;

    /// Node 2 takes half of the 100 MiB of node 1.
    fn check(free_mib: u64, change: impl FnOnce(&mut BTreeMap<NodeId, Readiness>)) -> Result<(), ReadinessError> {
        let share = |node, before, gained| MemberShare { node: NodeId(node), before, after: 5, gained, disk: None };
        let reply = |data_bytes, peer| Readiness {
            connected: vec![NodeId(peer)],
            disk: Some(DiskUsage { data_bytes, free_bytes: free_mib * MIB, reserve_bytes: 5 * MIB }),
        };
        let mut replies = BTreeMap::from([(NodeId(1), reply(100 * MIB, 2)), (NodeId(2), reply(0, 1))]);
        change(&mut replies);
        check_readiness(&[share(1, 10, 0), share(2, 0, 5)], &replies)
    }

    #[test]
    fn a_node_gains_partitions_only_if_it_is_reachable_and_has_disk_space() {
        let (node, peer) = (NodeId(2), NodeId(1));
        assert_eq!(check(60, |_| {}), Ok(()));
        let (needed_mib, free_mib) = (50, 49);
        assert_eq!(check(59, |_| {}), Err(ReadinessError::DiskTooSmall { node, needed_mib, free_mib }));
        assert_eq!(check(60, |replies| drop(replies.remove(&node))), Err(ReadinessError::Down { node }));
        let cut = check(60, |replies| drop(replies.insert(peer, Readiness::default())));
        assert_eq!(cut, Err(ReadinessError::Unreachable { node, peer }));
        assert_eq!(check(60, |replies| drop(replies.remove(&peer))), Ok(()), "it gains nothing");
    }
}
