//! The requests that begin, renew and end bulk loads (BACKUP.md, "Bulk loads").

use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::cluster::{CommandId, NewLoad};
use cartwheel::consensus::register::PortRules;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, LoadChange, LoadState, LoadStep, LoadWrite, RequestError};
use cartwheel::ring::Ring;

use super::MetadataAdmin;
use crate::background::NodeContext;
use crate::bridge::Router;

#[derive(Clone)]
pub struct LoadAdmin {
    pub metadata: MetadataAdmin,
    pub node: Arc<NodeContext>,
    pub table_rules: Option<Arc<dyn PortRules>>,
}

impl LoadAdmin {
    pub fn routes(self, router: &mut Router) {
        let own = self.clone();
        router.route_command(move |write: LoadWrite, envelope| {
            let own = Self { metadata: own.metadata.on_behalf_of(&envelope), ..own.clone() };
            async move {
                let id = write.load;
                own.node.shards.unknown.buckets.ring_with(|ring| ring.bucket_of(id).is_some()).await?;
                own.authorize(&write.name, id)?;
                own.node.write_load(write, own.table_rules.clone(), envelope.wait).await
            }
        });
        router.route_command(move |change: LoadChange, envelope| {
            let command = self.metadata.command_id(change.request, envelope.is_repeated);
            Self { metadata: self.metadata.on_behalf_of(&envelope), ..self.clone() }.change(
                change,
                command,
                envelope.wait,
            )
        });
    }

    /// Only an admin touches the load of a restore.
    fn authorize(&self, name: &str, id: BucketId) -> Result<(), RequestError> {
        let ring = self.node.ring();
        if ring.load(name, id).is_ok_and(|load| load.restored.is_some()) {
            self.metadata.authorize_as(&ring, BucketChange::KIND, name)?;
        }
        Ok(())
    }

    async fn change(self, change: LoadChange, command: CommandId, wait: Duration) -> Result<LoadState, RequestError> {
        let (admin, name) = (&self.metadata, &change.name);
        admin.refresh("bulk loads").await?;
        let (LoadStep::Renew { load: id, .. } | LoadStep::Commit(id) | LoadStep::Unseal(id) | LoadStep::Abort(id)) =
            change.step
        else {
            return self.begin(change, command, wait).await;
        };
        self.authorize(name, id)?;
        match change.step {
            LoadStep::Renew { progress, .. } => {
                let next =
                    |ring: &Ring| ring.with_command(command, || ring.with_progress(name, id, progress).map(Some));
                admin.revise(wait, next).await?;
            }
            LoadStep::Commit(_) => self.commit(name, id, wait).await?,
            LoadStep::Unseal(_) => drop(admin.revise(wait, |ring| Ok(ring.without_seal(name, id))).await?),
            _ => drop(admin.revise(wait, |ring| Ok(ring.without_load(name, id))).await?),
        }
        Ok(LoadState { load: id, began_ms: 0, progress: 0 })
    }

    async fn begin(&self, change: LoadChange, command: CommandId, wait: Duration) -> Result<LoadState, RequestError> {
        let (admin, clock, ring) = (&self.metadata, &self.node.cluster_clock, self.node.ring());
        let LoadChange { name, step: LoadStep::Begin { source, may_resume, restored }, .. } = change else {
            return Err(RequestError::overloaded());
        };
        if restored.is_some() {
            admin.authorize_as(&ring, BucketChange::KIND, &name)?;
        }
        if let Some((earlier, _)) = ring.load_of(&name, source) {
            self.authorize(&name, earlier)?;
        }
        // The commit would fail for the same reason, hours later.
        if ring.bucket(&name).is_ok_and(|bucket| !bucket.is_linearizable()) {
            let deadlines = admin.deadlines(wait / 2);
            admin.push_to(&ring, admin.members(), deadlines).await.map_err(|silent| cut_off(&silent, &name))?;
        }
        let times = clock.verified().zip(clock.latest()).ok_or(RequestError::TimeUnverified)?;
        let new = NewLoad { name, source, may_resume, restored, generation: self.node.rebuild.generation(), times };
        let next =
            |ring: &Ring| ring.with_command(command, || ring.with_load(&new, &mut *self.node.entropy.fork()).map(Some));
        let ring = admin.revise(wait, next).await?;
        let Some((id, load)) = ring.load_of(&new.name, source) else {
            return Err(RequestError::LayoutRefused { cause: "another command has ended the load".to_owned() });
        };
        Ok(LoadState { load: id, began_ms: load.began_ms, progress: load.progress })
    }

    async fn commit(&self, name: &str, id: BucketId, wait: Duration) -> Result<(), RequestError> {
        let (admin, ring) = (&self.metadata, self.node.ring());
        // Clients that write the bucket must not meet a seal.
        if let Ok(former) = ring.bucket(name)
            && !ring.has_committed(name, id)
        {
            self.check_empty(&ring, former).await?;
        }
        let ring = admin.revise(wait / 2, |ring| ring.with_seal(name, id)).await?;
        let seal = ring.load(name, id).ok().and_then(|load| load.seal);
        let committed = async {
            if let Some(former) = seal.and_then(|seal| ring.bucket_of(seal.bucket))
                && !failpoints::is_planted(PlantedBug::CommitWithoutASeal)
            {
                // A record that moves between two members, as in a handoff, can escape one survey.
                self.check_empty(&ring, former).await?;
                self.check_empty(&ring, former).await?;
            }
            let now = self.node.cluster_clock.verified().ok_or(RequestError::TimeUnverified)?;
            let next = |ring: &Ring| ring.with_committed_load((name, id), seal, now, &mut *self.node.entropy.fork());
            admin.revise(wait / 2, next).await
        };
        let Err(error) = committed.await else {
            return Ok(());
        };
        // If this fails too, the seal ends with its lease.
        let unsealed = admin.revise(wait / 2, |ring| Ok(ring.without_seal(name, id))).await;
        if unsealed.is_ok_and(|ring| ring.has_committed(name, id)) { Ok(()) } else { Err(error) }
    }

    async fn check_empty(&self, ring: &Ring, bucket: &Bucket) -> Result<(), RequestError> {
        let members = self.metadata.members();
        let surveyed = self.node.survey(ring, bucket, &members).await;
        if surveyed.has_values || !surveyed.due.is_empty() {
            return Err(RequestError::condition_failed(true));
        }
        if bucket.is_linearizable() {
            let cause = |error: RequestError| RequestError::LayoutUndecided { cause: error.to_string() };
            return ring.check_majorities(bucket.keyspace(), &surveyed.complete).map_err(cause);
        }
        match members.difference(&surveyed.replied).next() {
            Some(silent) => Err(cut_off(&silent.to_string(), &bucket.name)),
            None => Ok(()),
        }
    }
}

fn cut_off(silent: &str, name: &str) -> RequestError {
    let cause = format!(
        "{silent} may be cut off, and could take puts into the bucket {name:.64} that the load would replace: start every member, or choose a name that no bucket has"
    );
    RequestError::LayoutRefused { cause }
}
