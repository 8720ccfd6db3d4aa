//! Read access to the links of a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::limits::LINKS_PER_PEER_MAX;
use cartwheel::node::{NodeId, ShardId};

use super::link::Link;
use crate::runtime::Snapshot;

/// The links of one lane, by peer. A lane is the set of links that a shard sends over.
pub type ShardLinks = BTreeMap<NodeId, Arc<Link>>;

/// The links of every lane. Each shard has its own lane, unless there are more shards than links per peer.
///
/// Peers come and go, so readers do not cache the links. Readers load the current links from the lane's snapshot, at
/// most once per burst. Only the [`LinkKeeper`](super::LinkKeeper) writes the snapshot.
#[derive(Clone)]
pub struct Links(Arc<[Snapshot<ShardLinks>]>);

impl Links {
    /// Empty lanes for a node with `shards` shards.
    pub fn new(shards: u16) -> Self {
        let lanes = 0..shards.clamp(1, LINKS_PER_PEER_MAX);
        Self(lanes.map(|_| Snapshot::new(ShardLinks::new())).collect())
    }

    /// The lane that a shard sends over.
    pub fn lane(&self, shard: ShardId) -> &Snapshot<ShardLinks> {
        &self.0[shard.index() % self.0.len()]
    }

    pub fn lanes(&self) -> &[Snapshot<ShardLinks>] {
        &self.0
    }
}
