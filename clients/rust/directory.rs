//! Routing table: the owners of each key, as endpoint indexes.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_wire::bucket::Bucket;
use cartwheel_wire::key::{BucketId, KeyHash};
use cartwheel_wire::keyspace::Keyspace;
use cartwheel_wire::message::client::RingDescription;
use cartwheel_wire::node::NodeId;
use tokio::sync::Notify;

/// The layout of a cluster, as one of its nodes has described it.
#[derive(Debug)]
pub(crate) struct Directory {
    epoch: u64,
    /// Notified when a reply carries a newer layout epoch than this routing table.
    outdated: Notify,
    partition_bits: u8,
    /// The owners of each partition by keyspace, as endpoint indexes.
    owners: BTreeMap<Keyspace, Vec<Vec<usize>>>,
    /// Each bucket's id and keyspace, and how many of a key's owners coordinate its requests.
    buckets: BTreeMap<String, (BucketId, Keyspace, usize)>,
    /// The endpoints in the client's own zone.
    near: Vec<usize>,
}

impl Directory {
    /// `endpoints` must include the endpoints of all members.
    pub(crate) fn new(
        ring: &RingDescription,
        buckets: impl IntoIterator<Item = Bucket>,
        endpoints: &[Arc<str>],
        zone: Option<&str>,
    ) -> Self {
        let members = ring.members.iter();
        let endpoint_of = |client: &str| endpoints.iter().position(|endpoint| **endpoint == *client);
        let endpoints: BTreeMap<NodeId, usize> =
            members.filter_map(|member| Some((member.node, endpoint_of(&member.client)?))).collect();
        let near = ring.members.iter().filter(|member| zone == Some(&member.zone));
        let near = near.filter_map(|member| endpoints.get(&member.node).copied());
        // A node without an address gets an index that no connection has.
        let number = |node: &NodeId| endpoints.get(node).copied().unwrap_or(usize::MAX);
        let mut owners = BTreeMap::new();
        let mut routes = BTreeMap::new();
        for bucket in buckets {
            let keyspace = bucket.keyspace();
            let of_partition = |partition| Vec::from_iter(ring.owners_of(partition, keyspace).iter().map(number));
            owners.entry(keyspace).or_insert_with(|| (0..ring.owners.len()).map(of_partition).collect());
            // Route a register only to its first owner, to which the others forward writes. `usize::MAX`: any owner.
            let coordinators = if bucket.is_linearizable() { 1 } else { usize::MAX };
            routes.insert(bucket.name, (bucket.id, keyspace, coordinators));
        }
        Self {
            epoch: ring.epoch,
            outdated: Notify::new(),
            near: near.collect(),
            partition_bits: u8::try_from(ring.partitions.trailing_zeros()).unwrap_or_default(),
            owners,
            buckets: routes,
        }
    }

    /// Wakes the waiter of `outdated` if a reply's layout epoch is newer than this routing table.
    pub(crate) fn observe(&self, epoch: u64) {
        if epoch > self.epoch {
            self.outdated.notify_one();
        }
    }

    /// Waits until a reply carries a newer layout epoch than this routing table.
    pub(crate) async fn outdated(&self) {
        self.outdated.notified().await;
    }

    /// The endpoints in the client's own zone; empty if the client has no zone.
    pub(crate) fn near(&self) -> &[usize] {
        &self.near
    }

    /// The endpoints of a key's owners; none for an unknown bucket.
    pub(crate) fn owners(&self, bucket: &str, key: &[u8]) -> &[usize] {
        let Some((id, keyspace, n)) = self.buckets.get(bucket) else {
            return &[];
        };
        let partition = KeyHash::of(*id, key).partition(self.partition_bits);
        let nodes = self.owners.get(keyspace).and_then(|owners| owners.get(usize::from(partition.0)));
        nodes.map_or(&[], |nodes| &nodes[..nodes.len().min(*n)])
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_wire::message::client::MemberDescription;

    use super::*;

    #[test]
    fn a_key_has_the_endpoints_of_its_owners() {
        let member = |node: u64| MemberDescription {
            node: NodeId(node),
            client: format!("node-{node}:7400"),
            bridge: String::new(),
            zone: ["north", "south"][usize::from(node > 2)].to_owned(),
        };
        let ring = RingDescription {
            epoch: 1,
            partitions: 2,
            members: (1..=4).map(member).collect(),
            owners: vec![[4, 1, 2, 3].map(NodeId).to_vec(); 2],
            keyspaces: Vec::new(),
        };
        let endpoints = ["node-1:7400", "node-2:7400", "other:1", "node-4:7400"];
        let endpoints = endpoints.map(Arc::from);
        let directory = Directory::new(&ring, [Bucket::default_bucket(3)], &endpoints, Some("south"));
        assert_eq!(directory.near(), [3], "node 3 has no endpoint");
        assert_eq!(directory.owners("default", b"cart"), [3, 0, 1]);
        assert!(directory.owners("carts", b"cart").is_empty());
    }
}
