//! Prepares rounds before a write needs them (CONSENSUS.md, "Rounds"), which saves the first write of a slice one round
//! trip to a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::dispatch::Proposer;
use crate::consensus::register::Stage;
use crate::coordination::machine::Coordinator;
use crate::coordination::step::Effect;
use crate::key::{KeyHash, PartitionId, shard_of};
use crate::keyspace::Keyspace;
use crate::node::ShardId;
use crate::ring::layout::Phase;
use crate::ring::{Ring, Target};
use crate::store::SliceId;
use crate::time::{Moment, WallTime};

/// The pause before a slice is prepared ahead again. A rival that has preempted this node has a write to make, and this
/// node has none.
const RETRY_AFTER: Duration = Duration::from_secs(10);

impl<C> Coordinator<C> {
    /// Prepares a round for each slice of this shard in which this node is the first proposer and has no round.
    /// `shards` is the number of shards. Call this about once a second.
    pub fn prepare_ahead(
        &mut self,
        (shard, shards): (ShardId, u16),
        now: Moment,
        wall: WallTime,
        effects: &mut Vec<Effect<C>>,
    ) {
        // Each phase of a layout change ends the rounds, and a sick node leaves its slices to the next owner.
        if self.ring.layout().view().phase != Phase::Stable
            || self.awaits_seed
            || self.peers.detector.ranking.sickness.is_some()
        {
            return;
        }
        let mut slices = self.ring.register_slices(self.node);
        slices.retain(|slice| shard_of(slice.partition, shards) == shard);
        (self.linearizable.wall, self.linearizable.wall_read_at) = (wall, now);
        let mut proposer = self.proposer(now, effects);
        slices.retain(|slice| proposer.needs_round(*slice));
        for target in targets_in(&proposer.machine.ring, slices) {
            let voters = proposer.voters(&target);
            proposer.prepare(&target, &voters);
        }
    }
}

impl<C> Proposer<'_, C> {
    fn needs_round(&self, slice: SliceId) -> bool {
        let machine = &*self.machine;
        if let Some(own) = machine.linearizable.rounds.get(&slice) {
            let stage = Stage::of(machine.ring.layout().view());
            let has_ended = own.floor_ms != self.round_floor_ms() || own.won.is_some_and(|won| won.stage != stage);
            let is_due = has_ended || own.won.is_none() && self.now.since(own.prepared) >= RETRY_AFTER;
            if !is_due || own.unfit_cause(self.now).is_some() {
                return false;
            }
        }
        let voters = self.voters_of(slice);
        // A Prepare that only a minority gets would preempt the proposer of the majority for nothing.
        let reachable = voters.places(|owner| owner == machine.node || machine.has_good_link(owner));
        voters.proposer_nodes().first() == Some(&machine.node) && voters.is_quorum(reachable)
    }
}

/// One key in each of these slices. Acceptors are addressed by key, although a promise holds for the whole slice.
fn targets_in(ring: &Ring, slices: Vec<SliceId>) -> Vec<Target> {
    let mut wanted = BTreeMap::<Keyspace, BTreeSet<PartitionId>>::new();
    for slice in slices {
        wanted.entry(slice.keyspace).or_default().insert(slice.partition);
    }
    let mut targets = Vec::new();
    for (keyspace, mut partitions) in wanted {
        let Some(bucket) = ring.buckets_in(keyspace).find(|bucket| bucket.is_linearizable()) else {
            continue;
        };
        // Brute force: with P partitions, one key in P hashes to a given partition.
        for key in (0..u32::MAX).map(u32::to_be_bytes) {
            if partitions.remove(&KeyHash::of(bucket.id, &key).partition(ring.layout().partition_bits())) {
                targets.push(ring.target(bucket, &Bytes::copy_from_slice(&key)));
            }
            if partitions.is_empty() {
                break;
            }
        }
    }
    targets
}
