//! The commands of background jobs for this node's own replicas.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::background::Delivered;
use cartwheel::consensus::messages::transaction::{IntentOwner, KeyAddress, TransactionRecord};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::transaction::UnresolvedTransaction;
use cartwheel::key::BucketId;
use cartwheel::message::client::{Get, Part, QuorumOptions};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{Action, Command, Delivery};
use cartwheel::ring::Target;
use cartwheel::ring::messages::LayoutPull;
use cartwheel::store::ReplicaError;
use cartwheel::store::{Durability, HintKey, StoredKey};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::NodeContext;
use super::exchange_error::REPLY_TIMEOUT;
use crate::cluster::AskForBuckets;
use crate::coordination::Resolve;
use crate::frames::ReplyTo;
use crate::replica::Requester;

/// The most concurrent actions on local records: less than half of a shard's limit of concurrent disk loads.
const ACTIONS_AT_ONCE: usize = 200;

#[derive(Clone, Copy)]
pub(crate) struct LocalRecords<'a>(pub(crate) &'a NodeContext);

impl LocalRecords<'_> {
    /// Executes actions on local records, a few hundred at a time, since clients share the disk. Returns the number of
    /// successful actions.
    pub(crate) async fn execute(self, actions: Vec<(Target, Action)>) -> u32 {
        let (mut actions, mut succeeded) = (actions.into_iter(), 0);
        loop {
            let next: Vec<_> = actions.by_ref().take(ACTIONS_AT_ONCE).collect();
            if next.is_empty() {
                return succeeded;
            }
            succeeded += self.execute_at_once(next).await;
        }
    }

    /// Executes actions, and repairs records that are corrupt.
    async fn execute_at_once(self, actions: Vec<(Target, Action)>) -> u32 {
        let (sender, mut outcomes) = mpsc::channel(actions.len().max(1));
        let (mut commands, mut targets) = (self.0.shards.commands(), Vec::new());
        for (number, (target, action)) in actions.into_iter().enumerate() {
            let requester = Requester::AntiEntropy(sender.clone(), number);
            let shard = target.shard(self.0.shards.shards());
            commands.push(shard, command(requester, &target, action));
            targets.push(target);
        }
        commands.send();
        drop(sender);
        let mut succeeded = 0;
        // If a replica restarts, it drops the reply senders of its commands, which ends this loop.
        while let Some((number, outcome)) = outcomes.recv().await {
            succeeded += u32::from(outcome.is_ok());
            if outcome == Err(ReplicaError::Corrupt) {
                self.repair_key(&targets[number]).await;
            }
        }
        succeeded
    }

    /// Repairs a corrupt record from the other owners.
    async fn repair_key(self, target: &Target) {
        // The next exchange shows whether the repair worked.
        self.ask(|reply_to| self.0.shards.repair_local(reply_to, target.clone())).await;
    }

    /// Reads a register as a client does, which makes its proposer delete an expired value, or have an intent resolved. An
    /// unfinished transaction record goes to the resolver.
    pub(crate) async fn touch(self, Target { bucket, key, .. }: &Target) {
        let (shards, is_record) = (&self.0.shards, bucket.holds_transactions());
        let get = Get {
            bucket: bucket.name.clone(),
            key: key.clone(),
            context: Bytes::new(),
            options: QuorumOptions::default(),
            part: if is_record { None } else { Some(Part::Head) },
        };
        let reply = shards.ask_all(vec![KeyRequest::Get(get)], shards.deadline(0), None).await.pop();
        if is_record
            && let Some(Ok(reply)) = reply
            && let Ok(got) = reply.into_got()
            && let Some(record) = got.values.first().and_then(|sibling| TransactionRecord::decode(&sibling.value))
            && !record.is_finished()
        {
            let address = KeyAddress { bucket: bucket.id, key: key.clone() };
            let owner = IntentOwner { record: address, attempt: record.attempt };
            // After a restart of the resolver, a later pass finds the record again.
            let _ = shards.resolver.send(Resolve(Box::new(UnresolvedTransaction { owner, key: None }))).await;
        }
    }

    /// Sends a request to a coordinator, and waits for its end.
    async fn ask(self, send: impl FnOnce(ReplyTo)) {
        let (sender, reply) = oneshot::channel();
        if let Ok(credit) = Arc::new(Semaphore::new(1)).try_acquire_owned() {
            send(ReplyTo::local(self.0.node, sender, credit));
            let _ = reply.await;
        }
    }

    /// Locates a stored key; `None` unless the key is valid, and this node knows its bucket and owns the key.
    pub(crate) fn target(self, key: Bytes) -> Option<Target> {
        let key = StoredKey::parse(key).ok()?;
        let ring = self.0.ring();
        let target = ring.target(ring.bucket_of(key.bucket())?, &key.key());
        (target.stored == key && target.owners().contains(&self.0.node)).then_some(target)
    }

    /// Discards those of these records that belong to deleted buckets.
    pub(crate) async fn discard_deleted(self, records: &[(Bytes, Bytes)]) -> Delivered {
        let ring = self.0.ring();
        if ring.last_deleted().is_none() {
            return Delivered::default();
        }
        let keys = records.iter().filter_map(|(key, _)| StoredKey::parse(key.clone()).ok());
        self.discard(keys.filter(|key| ring.is_deleted(key.bucket())).collect()).await
    }

    /// Discards the records of some keys of deleted buckets.
    pub(crate) async fn discard(self, keys: Vec<StoredKey>) -> Delivered {
        let actions: Vec<_> =
            keys.into_iter().filter_map(|key| Some((self.local_target(key)?, Action::Discard))).collect();
        let tried = u32::try_from(actions.len()).unwrap_or(u32::MAX);
        Delivered { tried, delivered: self.execute(actions).await }
    }

    /// Discards a hinted record of a deleted bucket, and then its hint. Returns whether both are gone.
    pub(crate) async fn discard_hinted(self, HintKey { owner, key }: HintKey) -> bool {
        let delivery =
            Delivery { record: Bytes::new(), held_by: vec![owner], missed_by: Vec::new(), on_fallback: false };
        let actions = [Action::Discard, Action::Delivered(Box::new(delivery))];
        let actions = actions.into_iter().filter_map(|action| Some((self.local_target(key.clone())?, action)));
        self.execute(actions.collect()).await == 2
    }

    /// The target of an action on a local record, also of a slice that this node does not own. The record of a deleted
    /// bucket borrows the policy of another bucket.
    pub(crate) fn local_target(self, key: StoredKey) -> Option<Target> {
        let ring = self.0.ring();
        let bucket = ring.bucket_of(key.bucket()).or_else(|| ring.buckets().next())?;
        Some(Target { stored: key.clone(), ..ring.target(bucket, &key.key()) })
    }

    /// Those of these buckets whose records no client can ever read: deleted buckets, and buckets that neither a
    /// majority of the members nor the `sender` of the records knows.
    pub(crate) async fn gone(
        self,
        buckets: impl Iterator<Item = BucketId>,
        sender: Option<NodeId>,
    ) -> BTreeSet<BucketId> {
        let ring = self.0.ring();
        let (mut gone, mut unknown): (BTreeSet<_>, BTreeSet<_>) =
            buckets.filter(|id| ring.bucket_of(*id).is_none()).partition(|id| ring.is_deleted(*id));
        if unknown.is_empty() {
            return gone;
        }
        // A node stores records only of buckets that it knows, so the sender may be the first to know a new bucket.
        if let Some(sender) = sender {
            let Ok(layout) = self.0.peers.call_within(sender, LayoutPull {}, REPLY_TIMEOUT).await else {
                return gone;
            };
            unknown.retain(|id| layout.epoch.metadata.buckets.iter().all(|bucket| bucket.id != *id));
        }
        if !matches!(self.0.shards.unknown.buckets.ask.send(AskForBuckets).await, Ok(Ok(()))) {
            return gone;
        }
        let ring = self.0.ring();
        unknown.retain(|id| ring.bucket_of(*id).is_none());
        for BucketId(bucket) in &unknown {
            tracing::warn!(bucket, "skipping records of a bucket that the cluster does not know");
        }
        gone.append(&mut unknown);
        gone
    }
}

/// Builds a replica command. It is synced in a synced bucket, where no read may return what a power cut could lose.
fn command(requester: Requester, target: &Target, action: Action) -> Command<Requester> {
    Command {
        requester,
        operation: OperationId::default(),
        key: target.stored.clone(),
        rule: target.bucket.conflict,
        durability: if target.bucket.durability.is_synced() { Durability::Synced } else { Durability::SyncLater },
        stands_in_for: None,
        action,
    }
}
