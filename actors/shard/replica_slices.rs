//! The slices of a replica, for anti-entropy: Merkle trees, slice clocks and dirty slices.

use std::sync::Arc;

use actix::{Context, Handler, Message};
use cartwheel::gc::SliceClock;
use cartwheel::key::shard_of;
use cartwheel::merkle::{LEAVES, Sum, TreeNode};
use cartwheel::message::client::RequestError;
use cartwheel::node::ShardId;
use cartwheel::store::{DirtySlice, SliceId};
use cartwheel::version::Origin;

use super::dispatcher::ShardDispatcher;
use super::replica::ReplicaActor;

/// Reads the hashes of tree nodes, in order; `None` for an unknown hash. A starting replica does not reply.
#[derive(Message)]
#[rtype(result = "Option<Vec<Option<u64>>>")]
pub struct ReadSums(pub Vec<TreeNode>);

impl Handler<ReadSums> for ReplicaActor {
    type Result = Option<Vec<Option<u64>>>;

    fn handle(&mut self, ReadSums(nodes): ReadSums, _: &mut Self::Context) -> Self::Result {
        if self.startup.is_some() {
            return None;
        }
        let sums = self.machine.sums(&nodes).into_iter();
        Some(sums.map(|sum| sum.map(Sum::short)).collect())
    }
}

/// Reads the bits of the buckets in each Merkle leaf of a slice. A starting replica does not reply.
#[derive(Message)]
#[rtype(result = "Option<Vec<u32>>")]
struct ReadBuckets(SliceId);

impl Handler<ReadBuckets> for ReplicaActor {
    type Result = Option<Vec<u32>>;

    fn handle(&mut self, ReadBuckets(slice): ReadBuckets, _: &mut Self::Context) -> Self::Result {
        self.startup.is_none().then(|| self.machine.buckets(slice))
    }
}

/// Reads the root hashes and clocks of slices. A starting replica does not reply.
#[derive(Message)]
#[rtype(result = "Option<SlicesRead>")]
pub struct ReadSlices(pub Vec<SliceId>);

/// A consistent snapshot of slices.
pub struct SlicesRead {
    /// The origin of the shard's next dot. If the origin changes later, the shard may have lost a record.
    pub origin: Origin,
    /// Each slice with its Merkle root hash and its slice clock.
    pub slices: Vec<(SliceId, Option<Sum>, SliceClock)>,
}

impl Handler<ReadSlices> for ReplicaActor {
    type Result = Option<SlicesRead>;

    fn handle(&mut self, ReadSlices(slices): ReadSlices, _: &mut Self::Context) -> Self::Result {
        if self.startup.is_some() {
            return None;
        }
        let machine = &self.machine;
        let read = |slice| {
            let sum = machine.sums(&[TreeNode::root(slice)]).pop().flatten();
            (slice, sum, machine.clock(slice))
        };
        Some(SlicesRead { origin: machine.origin(), slices: slices.into_iter().map(read).collect() })
    }
}

impl ShardDispatcher {
    /// For each Merkle leaf of a slice, the bits of the buckets that may have a record there: all, while a replica starts.
    pub async fn read_buckets(&self, slice: SliceId) -> Vec<u32> {
        let replica = &self.replicas[shard_of(slice.partition, self.shards()).index()];
        replica.send(ReadBuckets(slice)).await.ok().flatten().unwrap_or_else(|| vec![u32::MAX; LEAVES.into()])
    }
    /// Reads the root hashes and clocks of slices, shard by shard.
    pub async fn read_slices(&self, slices: &[SliceId]) -> Result<Vec<SlicesRead>, RequestError> {
        let (node, mut all) = (self.node, Vec::new());
        for (shard, replica) in (0..).map(ShardId).zip(&self.replicas) {
            let own = |slice: &&SliceId| shard_of(slice.partition, self.shards()) == shard;
            let own = slices.iter().filter(own).copied().collect();
            let read = replica.send(ReadSlices(own)).await.ok().flatten();
            all.push(read.ok_or(RequestError::Restarted { node })?);
        }
        Ok(all)
    }
}

/// Merges a peer's slice clocks into the local clocks, after all the peer's records of these slices were merged.
#[derive(Message)]
#[rtype(result = "()")]
pub struct JoinClocks {
    /// The shard's origin before the first of the peer's records was merged.
    pub origin: Origin,
    pub clocks: Vec<(SliceId, Arc<SliceClock>)>,
}

impl Handler<JoinClocks> for ReplicaActor {
    type Result = ();

    fn handle(&mut self, joined: JoinClocks, context: &mut Context<Self>) {
        if self.startup.is_none() {
            let JoinClocks { origin, mut clocks } = joined;
            // Cleanup may have drained a slice since the exchange began.
            let ring = self.parts.ring.current();
            clocks.retain(|(slice, _)| ring.placement(*slice).owners().contains(&self.parts.node));
            self.machine.join_clocks(origin, &clocks, &mut self.effects);
            self.flush_soon(context);
        }
    }
}

/// Clears the dirty marks of slices that the owner has since repaired.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RemoveDirtySlices(pub Vec<DirtySlice>);

impl Handler<RemoveDirtySlices> for ReplicaActor {
    type Result = ();

    fn handle(&mut self, RemoveDirtySlices(marks): RemoveDirtySlices, context: &mut Self::Context) {
        if self.startup.is_none() {
            self.machine.remove_dirty_slices(&marks, &mut self.effects);
            self.flush_soon(context);
        }
    }
}
