//! The links of a node as their users see them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::limits::LINKS_PER_PEER_MAX;
use cartwheel::node::{NodeId, ShardId};

use super::link::Link;
use crate::runtime::Snapshot;

/// The links of one lane, by peer.
pub type ShardLinks = BTreeMap<NodeId, Arc<Link>>;

/// The links of every lane. Each shard has its own lane, up to the limit.
///
/// Peers come and go, so nobody keeps a copy: readers take the links of now from the snapshot of a lane, at most once
/// a burst. Only the [`LinkKeeper`](super::LinkKeeper) writes it.
#[derive(Clone)]
pub struct Links(Arc<[Snapshot<ShardLinks>]>);

impl Links {
    /// The links of a node with so many shards, which has no peers yet.
    pub fn new(shards: u16) -> Self {
        let lanes = 0..shards.clamp(1, LINKS_PER_PEER_MAX);
        Self(lanes.map(|_| Snapshot::new(ShardLinks::new())).collect())
    }

    /// The lane that a shard sends over.
    pub fn lane(&self, shard: ShardId) -> &Snapshot<ShardLinks> {
        &self.0[shard.index() % self.0.len()]
    }

    /// Every lane.
    pub fn lanes(&self) -> &[Snapshot<ShardLinks>] {
        &self.0
    }
}
