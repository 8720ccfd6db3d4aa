//! A job's hold on a key range of a replica, for one bulk change (REPLICATION.md, section 12).

use bytes::Bytes;
use cartwheel::key::{BucketId, KeyHash, shard_of};
use cartwheel::message::client::RequestError;
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, BulkStep, Command, ReplicaError};
use cartwheel::store::{Durability, SliceId, StoredKey};
use cartwheel::version::ConflictRule;
use tokio::sync::mpsc;

use super::context::NodeContext;
use crate::shard::Requester;

/// Commands for the held keys wait until this is dropped.
pub(super) struct Hold<'a> {
    node: &'a NodeContext,
    slice: SliceId,
    number: u64,
}

impl<'a> Hold<'a> {
    /// Returns once range reads show every earlier change of the keys from `from` up to `until`.
    pub(super) async fn take(
        node: &'a NodeContext,
        slice: SliceId,
        (from, until): (Bytes, Bytes),
    ) -> Result<Self, RequestError> {
        let hold = Self { node, slice, number: node.entropy.fork().next_u64() };
        hold.execute(BulkStep::Hold(from, until)).await?;
        Ok(hold)
    }

    /// Executes a step, and waits for its outcome.
    pub(super) async fn execute(&self, step: BulkStep) -> Result<(), RequestError> {
        let node = self.node.node;
        match self.send(step).recv().await {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(ReplicaError::Overloaded))) => Err(RequestError::overloaded()),
            Some((_, Err(ReplicaError::StoreFailed(cause)))) => Err(RequestError::StoreFailed { node, cause }),
            Some((_, Err(ReplicaError::NotOwner))) => Err(RequestError::NotStored { node }),
            Some((_, Err(_))) | None => Err(RequestError::Restarted { node }),
        }
    }

    fn send(&self, step: BulkStep) -> mpsc::Receiver<(usize, Result<(), ReplicaError>)> {
        let ((sender, outcome), shards) = (mpsc::channel(1), &self.node.shards);
        let command = Command {
            requester: Requester::AntiEntropy(sender, 0),
            operation: OperationId::default(),
            key: StoredKey::new(self.slice, KeyHash(0), BucketId(0), &[]),
            rule: ConflictRule::Siblings,
            durability: Durability::Buffered,
            stands_in_for: None,
            action: Action::Bulk(self.number, Box::new(step)),
        };
        let mut commands = shards.commands();
        commands.push(shard_of(self.slice.partition, shards.shards()), command);
        commands.send();
        outcome
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.send(BulkStep::Release);
    }
}
