//! The slices of a replica, for anti-entropy: Merkle trees, slice clocks and dirty slices.

use std::sync::Arc;

use actix::{Context, Handler, Message};
use cartwheel::anti_entropy::gc::SliceClock;
use cartwheel::anti_entropy::merkle::{LEAVES, Sum, TreeNode};
use cartwheel::key::shard_of;
use cartwheel::message::client::RequestError;
use cartwheel::node::ShardId;
use cartwheel::replica::{Effect, Replica};
use cartwheel::store::{Batch, DirtySlice, ReplicaStore, SliceId};
use cartwheel::version::{Generation, Origin};

use super::actor::{ReplicaActor, Requester};
use crate::runtime::post;
use crate::shard::dispatcher::ShardDispatcher;

/// A replica, as a background job sees it for one step.
pub(crate) struct AtReplica<'a> {
    pub shard: ShardId,
    pub machine: &'a mut Replica<Requester>,
    pub effects: &'a mut Vec<Effect<Requester>>,
    pub store: &'a dyn ReplicaStore,
}

/// Runs a function on the replica. A starting replica replies `None`.
struct Run<T>(Box<dyn FnOnce(AtReplica<'_>) -> T + Send>);

impl<T: 'static> Message for Run<T> {
    type Result = Option<T>;
}

impl<T: 'static> Handler<Run<T>> for ReplicaActor {
    type Result = Option<T>;

    fn handle(&mut self, Run(run): Run<T>, _: &mut Self::Context) -> Option<T> {
        // An idle shard must enter a new generation too: its origin would keep the old generations open.
        self.machine.update_generation(self.parts.rebuild.generation());
        let at = AtReplica {
            shard: self.parts.shard,
            machine: &mut self.machine,
            effects: &mut self.effects,
            store: &*self.parts.runtime.store,
        };
        let result = self.startup.is_none().then(|| run(at))?;
        self.flush();
        Some(result)
    }
}

/// A consistent snapshot of slices.
pub struct SlicesRead {
    /// The origin of the shard's next dot. If its nonce changes later, the shard may have lost a record.
    pub origin: Origin,
    /// Each slice with its Merkle root hash and its slice clock.
    pub slices: Vec<(SliceId, Option<Sum>, SliceClock)>,
}

impl ShardDispatcher {
    /// For each Merkle leaf of a slice, the bits of the buckets that may have a record there: all, while a replica starts.
    pub async fn read_buckets(&self, slice: SliceId) -> Vec<u32> {
        let read = self.at_replica(slice, move |at| at.machine.buckets(slice)).await;
        read.unwrap_or_else(|_| vec![u32::MAX; LEAVES.into()])
    }

    /// Runs a function on the replica of a slice.
    pub(crate) async fn at_replica<T: Send + 'static>(
        &self,
        slice: SliceId,
        run: impl FnOnce(AtReplica<'_>) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        let replica = &self.replicas[shard_of(slice.partition, self.shards()).index()];
        replica.send(Run(Box::new(run))).await.ok().flatten().ok_or(RequestError::Restarted { node: self.node })
    }

    /// Runs a function on each shard's replica with the items of that shard's slices, and submits its batch.
    pub(crate) async fn at_replicas<I, T>(
        &self,
        items: Vec<I>,
        slice_of: impl Fn(&I) -> SliceId,
        run: impl Fn(AtReplica<'_>, Vec<I>) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, RequestError>
    where
        I: Send + 'static,
        T: Send + 'static,
    {
        let mut by_shard: Vec<_> = self.replicas.iter().map(|_| Vec::new()).collect();
        for item in items {
            by_shard[shard_of(slice_of(&item).partition, self.shards()).index()].push(item);
        }
        let mut all = Vec::new();
        for (replica, items) in self.replicas.iter().zip(by_shard) {
            let run = run.clone();
            let result = replica.send(Run(Box::new(move |at| run(at, items)))).await.ok().flatten();
            all.push(result.ok_or(RequestError::Restarted { node: self.node })?);
        }
        Ok(all)
    }

    /// Writes the changes that the key logs have only in memory. A replica that is starting has none.
    pub async fn write_key_logs(&self) {
        let slices = self.ring.current().slices_of(self.node, self.node);
        let _ = self.at_replicas(slices, |slice| *slice, |at, own| at.machine.write_key_logs(&own, at.effects)).await;
    }

    /// Writes entries that belong to no record. Fails while the first replica is starting.
    pub async fn write_entries(&self, entries: Batch) -> Result<(), RequestError> {
        let written = self.replicas[0].send(Run(Box::new(|at| at.machine.write_entries(entries, at.effects)))).await;
        written.ok().flatten().ok_or(RequestError::Restarted { node: self.node })
    }

    /// Makes the replicas forget this node's origins of closed generations. A replica that is starting does so later.
    pub fn forget_origins(&self, oldest_open: Generation) {
        for replica in self.replicas.iter() {
            post(replica, Run(Box::new(move |at| at.machine.forget_origins(oldest_open, at.effects))));
        }
    }

    /// Reads the root hashes and clocks of slices, shard by shard.
    pub async fn read_slices(&self, slices: &[SliceId]) -> Result<Vec<SlicesRead>, RequestError> {
        let read_shard = |AtReplica { machine, .. }: AtReplica<'_>, slices: Vec<SliceId>| {
            let root = |slice| (slice, machine.sums(&[TreeNode::root(slice)]).pop().flatten(), machine.clock(slice));
            SlicesRead { origin: machine.origin(), slices: slices.into_iter().map(root).collect() }
        };
        self.at_replicas(slices.to_vec(), |slice| *slice, read_shard).await
    }

    /// Reads the hashes of tree nodes, in order; `None` for an unknown hash.
    pub async fn read_sums(&self, nodes: &[TreeNode]) -> Result<Vec<Option<u64>>, RequestError> {
        let mut read = self
            .at_replicas(nodes.to_vec(), |node| node.slice, |at, nodes| at.machine.sums(&nodes).into_iter())
            .await?;
        let sum = |node: &TreeNode| read[shard_of(node.slice.partition, self.shards()).index()].next()?.map(Sum::short);
        Ok(nodes.iter().map(sum).collect())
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
