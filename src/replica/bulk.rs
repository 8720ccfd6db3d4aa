//! Bulk changes of a replica: the ingestion of a table, and the drop of a slice (REPLICATION.md, "Bulk transfer").

use bytes::Bytes;

use super::command::{BulkStep, Command, Effect};
use super::machine::Replica;
use crate::anti_entropy::merkle::{Sum, TreeNode};
use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::store::ReplicaError;
use crate::store::{Bulk, SliceId, Table};
use crate::version::RecordHeader;

impl<A: Clone> Replica<A> {
    /// Executes one step of a bulk change. `number` identifies the hold on the key range.
    pub(super) fn bulk(
        &mut self,
        command: &Command<A>,
        (number, step): (u64, &BulkStep),
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        let slice = command.key.slice();
        let is_open = self.holds.is_open(slice, number);
        let change = match step {
            BulkStep::Hold(from, until) => {
                return self.hold(command, number, from.clone()..until.clone(), effects);
            }
            BulkStep::Release if is_open => return self.holds.end(slice),
            BulkStep::Release => return,
            _ if !is_open => return effects.push(command.refuse(ReplicaError::Restarted)),
            BulkStep::Drop(proven) if !self.has_sum(slice, *proven) => {
                self.holds.end(slice);
                return effects.push(command.refuse(ReplicaError::Overloaded));
            }
            BulkStep::Drop(_) => {
                // Earlier batches must not carry the leaves of this change.
                self.pipeline.submit(effects);
                self.forget(slice, entropy);
                Bulk::Drop(slice)
            }
            BulkStep::Ingest(table) => {
                self.pipeline.submit(effects);
                self.count(table);
                Bulk::Ingest(table.clone())
            }
        };
        let batch = self.pipeline.store_bulk(command, change, effects);
        self.holds.end_with(slice, batch);
    }

    fn hold(&mut self, command: &Command<A>, number: u64, keys: std::ops::Range<Bytes>, effects: &mut Vec<Effect<A>>) {
        if !self.holds.begin(command.key.slice(), number, keys.clone()) {
            return effects.push(command.refuse(ReplicaError::Overloaded));
        }
        // A load in flight may return the record from before the change.
        for waiting in self.loads.cancel(&keys) {
            self.wait_for_hold(waiting, effects);
        }
        self.pipeline.store(command, None, effects);
    }

    pub(super) fn wait_for_hold(&mut self, command: Command<A>, effects: &mut Vec<Effect<A>>) {
        if let Err(command) = self.holds.queue(command) {
            self.refuse(&command, effects);
        }
    }

    fn has_sum(&self, slice: SliceId, sum: Sum) -> bool {
        self.pipeline.trees.sum(TreeNode::root(slice)) == Some(sum)
    }

    /// Adds the records of an ingested table to the Merkle trees and the promises.
    fn count(&mut self, table: &Table) {
        for (key, record) in &table.records {
            self.pipeline.trees.ingest(key, RecordHeader::of(record));
            self.pipeline.promises.cover(key, record);
        }
    }

    /// Resets the clock, Merkle tree and recovery state of a dropped slice, and draws a new origin: neither origin nor
    /// clock may claim the dots of the dropped records (REPLICATION.md, "Origins and dots").
    fn forget(&mut self, slice: SliceId, entropy: &mut dyn Entropy) {
        let origin = self.policy.origin();
        self.policy.renew_origin(entropy);
        if !failpoints::is_planted(PlantedBug::KeepClockAfterHandoff) {
            self.pipeline.clocks.lose(slice, origin);
        }
        self.pipeline.trees.clear(slice);
        self.pipeline.promises.lose(slice);
    }
}
