//! Requests of backup and restore for the cluster metadata, and for records that are longer than a frame.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::message::client::BackupEnd;
use cartwheel::message::client::{MetadataExport, RecordMerge, RequestError, RestoreBegin, RestoreEnd};
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, Command};
use cartwheel::store::Durability;
use tokio::sync::mpsc;

use super::MetadataAdmin;
use crate::bridge::{Envelope, Router};
use crate::replica::Requester;
use crate::runtime::StoreRebuild;

#[derive(Clone)]
pub struct BackupAdmin(pub MetadataAdmin, pub Arc<StoreRebuild>);

impl BackupAdmin {
    pub fn routes(self, router: &mut Router) {
        let ring = self.0.layouts.ring.clone();
        router.route(move |_: MetadataExport| ready(Ok(ring.current().export_metadata())));
        let own = self.clone();
        router.route_command(move |begin, envelope| own.on_behalf_of(&envelope).begin(begin, envelope.wait));
        let own = self.clone();
        router.route_command(move |end, envelope| own.on_behalf_of(&envelope).end(end, envelope.wait));
        let own = self.clone();
        router.route_command(move |BackupEnd {}, envelope| own.on_behalf_of(&envelope).record(envelope.wait));
        router.route(move |merge| self.clone().merge(merge));
    }

    fn on_behalf_of(&self, envelope: &Envelope) -> Self {
        Self(self.0.on_behalf_of(envelope), Arc::clone(&self.1))
    }

    /// Records the end time of a backup in the cluster metadata.
    async fn record(self, wait: Duration) -> Result<(), RequestError> {
        let (command, now) = (self.0.command_id(0, false), self.0.layouts.cluster_clock.now());
        let revised = self.0.revise(wait, |ring| ring.with_command(command, || Ok(Some(ring.with_backup(now)))));
        revised.await.map(drop)
    }

    async fn begin(self, begin: RestoreBegin, wait: Duration) -> Result<(), RequestError> {
        self.0.refresh("restores").await?;
        let generation = self.1.stored_generation();
        let revised = self.0.revise(wait, |ring| ring.with_restore(&begin, generation));
        revised.await.map(drop)
    }

    async fn end(self, end: RestoreEnd, wait: Duration) -> Result<(), RequestError> {
        self.0.refresh("restores").await?;
        let revised = self.0.revise(wait, |ring| Ok(ring.without_restore(&end.backup)));
        revised.await.map(drop)
    }

    async fn merge(self, merge: RecordMerge) -> Result<(), RequestError> {
        let (node, shards) = (self.0.layouts.node, &self.0.layouts.shards);
        let ring = self.0.layouts.ring.current();
        let target = ring.locate(&merge.bucket, &merge.key)?;
        if ring.restoring().is_none() || !target.owners().contains(&node) {
            let cause = "only an owner merges records, and only during a restore".to_owned();
            return Err(RequestError::NotServing { node, cause });
        }
        let (sender, mut outcome) = mpsc::channel(1);
        let command = Command {
            requester: Requester::AntiEntropy(sender, 0),
            operation: OperationId::default(),
            key: target.stored.clone(),
            rule: target.bucket.conflict,
            durability: Durability::Synced,
            stands_in_for: None,
            action: Action::Merge(merge.record),
        };
        let mut commands = shards.commands();
        commands.push(target.shard(shards.shards()), command);
        commands.send();
        match outcome.recv().await {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(_))) => Err(RequestError::NotStored { node }),
            None => Err(RequestError::Restarted { node }),
        }
    }
}
