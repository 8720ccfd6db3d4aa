//! The observations from which the health verdict is computed.

use crate::bucket::Bucket;
use crate::membership::MemberState;
use crate::message::client::{ClusterDescription, RingDescription, StatusDescription};
use crate::node::NodeId;

/// The cluster as one node describes it, and the status that each member reports.
#[derive(Clone, Copy, Debug)]
pub struct Observations<'a> {
    /// The members, and the open layout change.
    pub cluster: &'a ClusterDescription,
    /// The owners of the partitions.
    pub ring: &'a RingDescription,
    /// The bucket policies, whose consistency levels decide whether keys are available.
    pub buckets: &'a [Bucket],
    /// The status of each member that has replied.
    pub statuses: &'a [StatusDescription],
}

impl Observations<'_> {
    pub(super) fn status(&self, node: NodeId) -> Option<&StatusDescription> {
        self.statuses.iter().find(|status| status.node == node)
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.status(node).is_some()
    }

    /// The nodes that the cluster needs: all except drained nodes, force-removed nodes and nodes that wait to join.
    pub(super) fn data_nodes(&self) -> Vec<NodeId> {
        let members = self.cluster.members.iter();
        let needed = members.filter(|own| own.has_data && own.state != MemberState::Removed);
        needed.map(|member| member.node).collect()
    }
}
