//! Whether a node can be stopped, as for a rolling restart.
//!
//! Only owners count, and no fallbacks: a planned stop must not make reads stale.

use std::collections::BTreeSet;

use serde::Serialize;

use super::Observations;
use super::cause::Cause;
use super::diagnosis::of_files;
use super::quorums::{Quorums, Serving};
use crate::bucket::Bucket;
use crate::gossip::failure::PeerState;
use crate::message::client::{RingDescription, StatusDescription};
use crate::node::NodeId;
use crate::ring::layout::Phase;
use crate::store::{DiskPressure, DiskUsage};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StopVerdict {
    pub is_safe: bool,
    /// True if waiting does not help: a bucket needs the node, even in a healthy cluster.
    pub is_permanent: bool,
    /// Why the stop is not safe.
    pub reasons: Vec<String>,
}

impl StopVerdict {
    pub fn of(seen: &Observations<'_>, node: NodeId) -> Self {
        let others = seen.statuses.iter().filter(|status| status.node != node);
        let up = others.clone().map(|status| status.node).collect();
        let able: BTreeSet<NodeId> =
            others.filter(|status| serves(seen, status, node)).map(|status| status.node).collect();
        let serving = Serving { up, reading: able.clone(), writing: able.clone(), counts_fallbacks: false };
        // The buckets that the stop would leave without a quorum: now (`short`), and even with all others up (`never`).
        let short = buckets_without_quorum(seen.ring, seen.buckets, node, serving);
        let never = buckets_without_quorum(seen.ring, seen.buckets, node, all_but(seen.ring, node));
        let mut reasons = Vec::new();
        if !never.is_empty() {
            reasons.push(format!(
                "the quorums of these buckets need {node}, even while all other nodes are up: {}",
                never.join(", ")
            ));
        } else if !short.is_empty() {
            let unable = seen.data_nodes().into_iter().filter(|other| *other != node && !able.contains(other));
            let unable: Vec<String> = unable.map(|node| node.to_string()).collect();
            reasons.push(format!(
                "keys of these buckets would lose their quorum: {}; down, sick, not connected, rebuilding or full: {}",
                short.join(", "),
                unable.join(", ")
            ));
        }
        let rebuilding = seen.statuses.iter().filter(|status| status.rebuild.is_some() && status.node != node);
        let sharing = rebuilding.filter(|status| owned_by(seen, node).any(|owners| owners.contains(&status.node)));
        reasons.extend(sharing.map(|status| format!("{} rebuilds from {node}", status.node)));
        // A restarted node can't connect to a peer whose certificate has expired.
        for status in seen.statuses {
            let matters = |cause: &Cause| status.node == node || matches!(cause, Cause::CertificateExpired { .. });
            reasons.extend(of_files(status).into_iter().filter(matters).map(|cause| cause.message()));
        }
        let view = seen.cluster.view;
        if view.phase != Phase::Stable {
            reasons.push(format!("the layout change to epoch {} is in progress", view.epoch));
        }
        Self { is_safe: reasons.is_empty(), is_permanent: !never.is_empty(), reasons }
    }
}

/// Whether a node serves reads and writes, and has links to and from all other running nodes but `stopped`.
fn serves(seen: &Observations<'_>, status: &StatusDescription, stopped: NodeId) -> bool {
    let misses = |from: &StatusDescription, to: NodeId| {
        from.peers.iter().any(|peer| peer.node == to && (peer.state == PeerState::Down || peer.links_up == 0))
    };
    let mut running = seen.statuses.iter().filter(|other| other.node != stopped);
    let is_connected = running.all(|other| !misses(other, status.node) && !misses(status, other.node));
    let is_full = |disk: DiskUsage| disk.pressure() >= DiskPressure::Full;
    // A quorum that needs a sick node is as slow as that node, and fails if the node's disk hangs.
    is_connected && status.sickness.is_none() && status.rebuild.is_none() && !status.disk.is_some_and(is_full)
}

/// The members that can never be stopped safely, since the quorums of this bucket need them.
pub fn needed_nodes(ring: &RingDescription, bucket: &Bucket) -> Vec<NodeId> {
    let buckets = std::slice::from_ref(bucket);
    let members = ring.members.iter().map(|member| member.node);
    members.filter(|node| !buckets_without_quorum(ring, buckets, *node, all_but(ring, *node)).is_empty()).collect()
}

fn all_but(ring: &RingDescription, stopped: NodeId) -> Serving {
    let up = BTreeSet::from_iter(ring.members.iter().map(|member| member.node).filter(|node| *node != stopped));
    Serving { reading: up.clone(), writing: up.clone(), up, counts_fallbacks: false }
}

/// The names of the buckets that lack a quorum in a partition of the `stopped` node.
fn buckets_without_quorum<'a>(
    ring: &RingDescription,
    buckets: &'a [Bucket],
    stopped: NodeId,
    serving: Serving,
) -> Vec<&'a str> {
    let mut quorums = Quorums::new(ring, serving);
    let mut names = Vec::new();
    for bucket in buckets {
        let is_owned = |partition: usize| ring.owners_of(partition, bucket.keyspace()).contains(&stopped);
        if quorums.failing_partitions(bucket).into_iter().any(is_owned) {
            names.push(bucket.name.as_str());
        }
    }
    names
}

/// The owners of each slice of a node.
fn owned_by<'a>(seen: &Observations<'a>, node: NodeId) -> impl Iterator<Item = &'a [NodeId]> {
    let ring = seen.ring;
    let keyspaces = BTreeSet::from_iter(seen.buckets.iter().map(Bucket::keyspace));
    let slices = keyspaces
        .into_iter()
        .flat_map(move |keyspace| (0..ring.owners.len()).map(move |partition| ring.owners_of(partition, keyspace)));
    slices.filter(move |owners| owners.contains(&node))
}
