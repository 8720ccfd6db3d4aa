//! The cluster metadata in a backup, and the metadata revisions that begin and end a restore.
//!
//! The metadata names the backup until the restore has ended. That makes a resumed restore safe, and no later restore
//! can bring back deleted keys.

use std::collections::{BTreeMap, BTreeSet};

use crate::anti_entropy::gc::closable_before;
use crate::bucket::{Bucket, is_plain_name};
use crate::keyspace::{Keyspace, Replication};
use crate::limits::{DELETED_BUCKETS_MAX, N_MAX};
use crate::message::client::{ExportedMetadata, RequestError, RestoreBegin};
use crate::ring::Ring;
use crate::ring::layout::{Epoch, KeyspaceLayout, Metadata};
use crate::time::WallTime;
use crate::version::Generation;

impl Ring {
    pub fn export_metadata(&self) -> ExportedMetadata {
        let metadata = &self.layout.state().epoch.metadata;
        ExportedMetadata {
            revision: metadata.revision,
            buckets: self.buckets().map(|bucket| Bucket::clone(bucket)).collect(),
            users: metadata.users.export(),
            restoring: metadata.restoring.clone(),
            deleted: metadata.deleted.clone(),
        }
    }

    /// The layout after a backup that has ended at this time.
    pub fn with_backup(&self, WallTime(ended_ms): WallTime) -> Epoch {
        self.layout.state().epoch.revised(|metadata| metadata.last_backup_ms = ended_ms)
    }

    /// The id of the backup whose restore has begun and not ended.
    ///
    /// Meanwhile the job `gc` waits: it could close an origin of the backup, whose later records would be discarded.
    pub fn restoring(&self) -> Option<&String> {
        self.layout.state().epoch.metadata.restoring.as_ref()
    }

    /// Refuses a request for data during a restore, when a key may lack its values.
    pub fn check_not_restoring(&self) -> Result<(), RequestError> {
        self.restoring().map_or(Ok(()), |backup| Err(RequestError::Restoring { backup: backup.clone() }))
    }

    /// The layout with the buckets and users of a backup; `None` if the layout has them already. `generation` is
    /// the current generation of origins.
    pub fn with_restore(&self, begin: &RestoreBegin, generation: Generation) -> Result<Option<Epoch>, RequestError> {
        let epoch = &self.layout.state().epoch;
        let mut next = epoch.metadata.clone();
        let refuse = |cause| Err(RequestError::LayoutRefused { cause });
        match next.restoring.replace(begin.backup.clone()) {
            _ if !is_plain_name(&begin.backup) => {
                return refuse("the id of the backup is malformed".to_owned());
            }
            _ if next.was_restored => {
                return refuse("this cluster was restored before: restore into a new cluster".to_owned());
            }
            Some(other) if other != begin.backup => {
                return refuse(format!("the restore of the backup {other} is unfinished: resume it"));
            }
            // The records of a backup keep their origins, and owners discard the values of closed generations.
            None if closable_before(generation) > Generation(0) => {
                return refuse("this cluster has been in use: restore into a new cluster".to_owned());
            }
            _ => {}
        }
        let keyspaces = self.restored_keyspaces(begin)?;
        let mut ring = self.clone();
        for bucket in &begin.buckets {
            // A restore ends all streams, and a node of release 1.2 refuses a schema with former ones.
            let bucket = &bucket.clone().without_former_streams();
            self.check_list_length(bucket)?;
            // Every cluster has the bucket `default`, which the original may have updated or truncated. An empty
            // cluster with a linearizable bucket has a bucket of transaction records, too.
            let is_built_in = bucket.name == "default" || bucket.is_derived();
            if let Some(own) =
                ring.bucket(&bucket.name).ok().filter(|own| is_built_in && ***own != bucket.with_n(own.n))
            {
                bucket.check(N_MAX.into()).map_err(|error| RequestError::BadBucket { cause: error.to_string() })?;
                if let Some(other) =
                    begin.buckets.iter().find(|other| other.id == bucket.id && other.name != bucket.name)
                {
                    return Err(RequestError::BucketExists { name: other.name.clone() });
                }
                next.buckets.retain(|bucket| bucket.id != own.id);
                next.deleted.retain(|id| *id != bucket.id);
                next.deleted.extend(Some(own.id).filter(|id| *id != bucket.id));
                next.buckets.push(bucket.clone());
            } else if ring.lacks(bucket)? {
                ring.check_database(bucket)?;
                ring.check_new_history(None, bucket)?;
                ring.insert(bucket.clone());
                next.renumber(None, bucket.redis_database);
                next.buckets.push(bucket.clone());
            }
        }
        self.add_omitted(begin, &mut next)?;
        next.users.import(&begin.users, next.revision.saturating_add(1))?;

        if next == epoch.metadata && keyspaces == epoch.keyspaces {
            return Ok(None);
        }
        Ok(Some(Epoch { keyspaces, ..epoch.revised(|metadata| *metadata = next) }))
    }

    /// Marks the buckets that the restore omits as deleted: a transaction resolver would wait for an unknown bucket.
    fn add_omitted(&self, begin: &RestoreBegin, next: &mut Metadata) -> Result<(), RequestError> {
        if begin.omitted.is_empty() {
            return Ok(());
        }
        let mut known = BTreeSet::from_iter(next.deleted.iter().copied());
        known.extend(self.buckets().map(|bucket| bucket.id));
        known.extend(next.buckets.iter().map(|bucket| bucket.id));
        for id in &begin.omitted {
            if next.deleted.len() < DELETED_BUCKETS_MAX && known.insert(*id) {
                next.deleted.push(*id);
            }
        }
        Ok(())
    }

    /// The changed keyspaces after a restore. A keyspace gets the n that it had in the backup, unless an operator has
    /// changed it in this cluster. The cluster has no records yet, so that needs no rebalance.
    fn restored_keyspaces(&self, begin: &RestoreBegin) -> Result<BTreeMap<Keyspace, KeyspaceLayout>, RequestError> {
        let mut keyspaces = self.layout.state().epoch.keyspaces.clone();
        for bucket in &begin.buckets {
            if bucket.keyspace().initial_n() != bucket.n {
                let layout = KeyspaceLayout { replication: Replication::Total(bucket.n), owners: Vec::new() };
                keyspaces.entry(bucket.keyspace()).or_insert(layout);
            }
        }
        Ok(keyspaces)
    }

    /// The layout after the restore of this backup; `None` if that restore is not in progress.
    pub fn without_restore(&self, backup: &str) -> Option<Epoch> {
        let epoch = &self.layout.state().epoch;
        let end = |metadata: &mut Metadata| {
            (metadata.restoring, metadata.was_restored) = (None, true);
            metadata.prepare_restored_tables();
            for position in 0..metadata.buckets.len() {
                metadata.buckets[position].note_restored_keys();
            }
        };
        (epoch.metadata.restoring.as_deref() == Some(backup)).then(|| epoch.revised(end))
    }

    /// Whether a bucket of a backup has to be created. Refuses a bucket whose name or id another bucket has.
    fn lacks(&self, bucket: &Bucket) -> Result<bool, RequestError> {
        if let Some(known) = self.bucket(&bucket.name).ok().or(self.bucket_of(bucket.id)) {
            let name = known.name.clone();
            let is_same = **known == bucket.with_n(known.n);
            return is_same.then_some(false).ok_or(RequestError::BucketExists { name });
        }
        let bad = |cause| RequestError::BadBucket { cause };
        if bucket.is_deleted() || bucket.holds_history() || bucket.is_loading() {
            return Err(bad(format!("no backup has a bucket like {:.64}", bucket.name)));
        }
        if bucket.id.is_partitioned() != bucket.partitioned {
            let name = &bucket.name;
            return Err(bad(format!("{name} is partitioned, and its backup is by a program that does not know that")));
        }
        // The new cluster may have fewer members than n, as a cluster that has shrunk may.
        bucket.check(N_MAX.into()).map_err(|error| bad(error.to_string()))?;
        if !bucket.is_derived() {
            self.check_room_for_a_bucket()?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::key::BucketId;
    use crate::message::client::{ExportedUser, PasswordHash};
    use crate::node::NodeId;
    use crate::ring::layout::{Layout, LayoutMember};

    fn new_cluster() -> Ring {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        Ring::new(Arc::new(Layout::first(vec![member], 2)), [Bucket::default_bucket(3)])
    }

    fn after(ring: &Ring, next: Option<Epoch>) -> Ring {
        ring.with_layout(Layout::new(ring.layout.state().next(next.unwrap())))
    }

    fn begin(backup: &str, id: u32) -> RestoreBegin {
        let carts = Bucket { id: BucketId(id), name: "carts".to_owned(), ..Bucket::default_bucket(5) };
        let user = |name: &str| ExportedUser {
            name: name.to_owned(),
            password: Some(PasswordHash("$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA".to_owned())),
            grants: Vec::new(),
            access_keys: Vec::new(),
        };
        RestoreBegin {
            backup: backup.to_owned(),
            buckets: vec![Bucket::default_bucket(3), carts],
            users: vec![user("admin"), user("shop")],
            omitted: Vec::new(),
        }
    }

    #[test]
    fn a_restore_keeps_bucket_ids_and_existing_users_and_refuses_requests_until_it_ends() {
        let new = new_cluster();
        let ring = after(&new, new.with_restore(&begin("one", 7), Generation(1)).unwrap());
        assert_eq!(ring.bucket("carts").unwrap().id, BucketId(7));
        assert_eq!(ring.users().get("admin"), new.users().get("admin"));
        assert!(ring.users().get("shop").unwrap().password.is_some());
        assert_eq!(ring.check_not_restoring(), Err(RequestError::Restoring { backup: "one".to_owned() }));
        assert_eq!(ring.with_restore(&begin("one", 7), Generation(1)), Ok(None));
        assert_eq!(ring.without_restore("other"), None);
        let ring = after(&ring, ring.without_restore("one"));
        assert_eq!(ring.check_not_restoring(), Ok(()));
    }

    #[test]
    fn a_running_restore_refuses_another_backup_and_a_conflicting_bucket_id() {
        let new = new_cluster();
        let ring = after(&new, new.with_restore(&begin("one", 7), Generation(1)).unwrap());
        let refusal = |backup, id| ring.with_restore(&begin(backup, id), Generation(1)).unwrap_err();
        std::assert_matches!(refusal("other", 7), RequestError::LayoutRefused { .. });
        std::assert_matches!(refusal("one", 8), RequestError::BucketExists { .. });
    }

    #[test]
    fn a_cluster_that_may_have_closed_a_generation_refuses_a_restore() {
        let refusal = new_cluster().with_restore(&begin("one", 7), Generation(2)).unwrap_err();
        assert!(refusal.to_string().contains("restore into a new cluster"), "{refusal}");
    }
}
