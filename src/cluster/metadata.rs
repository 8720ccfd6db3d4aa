//! Changes of the cluster metadata: a layout with the next revision, and the same owners.
//!
//! The layout's Paxos chooses each revision, so changes of buckets and of members have one order, and each is validated
//! against all earlier ones. A Paxos instance for each bucket would need its own handling of lost votes and new voters.

use std::collections::BTreeSet;

use super::histories::check_edit_for_history;
use super::tables::{check_edit_for_tables, with_next_schema};
use crate::bucket::Bucket;
use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::limits::{BUCKET_NAME_LEN_MAX, BUCKETS_MAX, COMMAND_IDS_MAX};
use crate::message::client::{BucketChange, BucketEdit, JobsChange, RequestError};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, FeedState, Metadata};
use crate::time::WallTime;
use crate::version::FeedTime;

/// The least rise of the round floor. While the clock has not passed the old floor, this step lifts the new floor
/// above the rounds used since the last rise.
const ROUND_FLOOR_STEP_MS: u64 = 50;

/// The action that is needed to create a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NewBucket {
    Exists(Bucket),
    /// Paxos has to choose this layout, which contains the bucket.
    Next(Box<Epoch>),
}

impl NewBucket {
    pub fn into_epoch(self) -> Option<Epoch> {
        match self {
            Self::Exists(_) => None,
            Self::Next(epoch) => Some(*epoch),
        }
    }
}

/// The attempts of one command that changes the metadata.
#[derive(Clone, Copy, Debug)]
pub struct CommandId {
    pub request: u64,
    /// Whether an earlier attempt may still be on its way.
    pub is_repeated: bool,
}

/// Whether a refusal of [`Ring::with_bucket`] may be due to outdated metadata, and not to the bucket itself.
pub fn newer_metadata_may_allow(bucket: &Bucket, refusal: &RequestError) -> bool {
    match refusal {
        RequestError::VersionInactive { .. } | RequestError::BucketExists { .. } => true,
        RequestError::BadBucket { .. } => {
            !bucket.is_derived() && bucket.clone().with_first_history().check(usize::MAX).is_ok()
        }
        _ => false,
    }
}

impl Ring {
    /// Deduplicates a command: returns `next()` with the command's id recorded, or `None` if there is nothing to
    /// propose.
    ///
    /// A retry that finds nothing to change records its id too, or its first attempt could undo a later command.
    pub fn with_command(
        &self,
        CommandId { request, is_repeated }: CommandId,
        next: impl FnOnce() -> Result<Option<Epoch>, RequestError>,
    ) -> Result<Option<Epoch>, RequestError> {
        if self.has_applied(request) {
            return Ok(None);
        }
        let next = next()?.or_else(|| is_repeated.then(|| self.layout.state().epoch.revised(|_| {})));
        Ok(next.map(|mut next| {
            let commands = &mut next.metadata.commands;
            // Drop the oldest ids to make room for one more.
            commands.drain(..(commands.len() + 1).saturating_sub(COMMAND_IDS_MAX));
            commands.push(request);
            next
        }))
    }

    pub fn has_applied(&self, request: u64) -> bool {
        self.layout.state().epoch.metadata.commands.contains(&request)
    }

    /// Validates a new bucket, and returns the layout that adds it under a fresh id, unless the same bucket exists.
    pub fn with_bucket(&self, mut bucket: Bucket, entropy: &mut dyn Entropy) -> Result<NewBucket, RequestError> {
        if let Ok(known) = self.bucket(&bucket.name) {
            return if known.is_policy_of(&bucket) {
                Ok(NewBucket::Exists(Bucket::clone(known)))
            } else {
                Err(RequestError::BucketExists { name: bucket.name })
            };
        }
        let epoch = &self.layout.state().epoch;
        let bad = |cause| RequestError::BadBucket { cause };
        if bucket.is_derived() {
            return Err(bad(format!(
                "the nodes create {:.64} by themselves, with the buckets that need it",
                bucket.name
            )));
        }
        bucket = bucket.without_former_streams().with_first_history();
        let checked = bucket.check(epoch.members.len());
        checked.map_err(|error| bad(error.to_string()))?;
        self.check_new_history(None, &bucket)?;
        self.check_room_for_a_bucket()?;
        epoch.metadata.check_room_for_schema(None, &bucket)?;
        self.check_database(&bucket)?;
        let keyspace = self.keyspace_for(&bucket)?;
        bucket.keyspace = keyspace.unless_named_by(bucket.n);
        self.check_overlap(&bucket)?;
        self.check_list_length(&bucket)?;
        bucket.id = self.fresh_id(&bucket, entropy);
        let next = epoch.revised(|metadata| {
            metadata.renumber(None, bucket.redis_database);
            metadata.buckets.push(bucket);
        });
        Ok(NewBucket::Next(Box::new(next)))
    }

    /// Fails if the cluster has `BUCKETS_MAX` buckets. Derived and deleted buckets don't count.
    pub(super) fn check_room_for_a_bucket(&self) -> Result<(), RequestError> {
        if self.buckets().filter(|bucket| !bucket.is_derived() && !bucket.is_deleted()).count() >= BUCKETS_MAX {
            return Err(RequestError::BadBucket { cause: format!("limit of {BUCKETS_MAX} buckets reached") });
        }
        Ok(())
    }

    /// Refuses a new bucket with more replicas than the preference lists of a large cluster have nodes.
    pub(super) fn check_list_length(&self, bucket: &Bucket) -> Result<(), RequestError> {
        let state = self.layout.state();
        for epoch in state.former.iter().chain([&state.epoch]) {
            let changed = epoch.keyspaces.get(&bucket.keyspace());
            let n = changed.map_or(bucket.n, |layout| layout.replication.n());
            if let Some(limit) = epoch.replicas_max()
                && usize::from(n) > limit
                && changed.is_none_or(|layout| layout.owners.is_empty())
            {
                let cause = format!(
                    "n is {n}, but the preference lists of this cluster have {limit} nodes: create a bucket with a smaller n, and raise it with `cluster set replication`"
                );
                return Err(RequestError::BadBucket { cause });
            }
        }
        Ok(())
    }

    /// The layout with changed job settings; `None` if the settings would stay the same.
    pub fn with_jobs(&self, change: JobsChange) -> Result<Option<Epoch>, RequestError> {
        let (epoch, jobs) = (&self.layout.state().epoch, self.job_settings().changed(change));
        Ok((jobs != epoch.metadata.jobs).then(|| epoch.revised(|metadata| metadata.jobs = jobs)))
    }

    /// The layout that requests an erasure of the deletes before `now`. Its time is later than that of the last
    /// erasure, even if a clock was ahead then.
    pub fn with_erasure(&self, now: WallTime) -> Epoch {
        let before_ms = self.erase_before().map_or(now.0, |last| now.0.max(last.0 + 1));
        self.layout.state().epoch.revised(|metadata| metadata.erase_before_ms = Some(before_ms))
    }

    /// The time of the last requested erasure.
    pub fn erase_before(&self) -> Option<WallTime> {
        self.layout.state().epoch.metadata.erase_before_ms.map(WallTime)
    }

    /// Checks that a majority of the members has saved this layout, so that any majority knows its buckets. During a
    /// layout change the old members need a majority too: a node unaware of the change asks only the old members.
    pub fn check_saved(&self, saved: &BTreeSet<NodeId>) -> Result<(), RequestError> {
        let state = self.layout.state();
        let former = state.former.iter();
        // Don't wait for the members of an earlier lineage, since a majority of these members is lost.
        let mut epochs = former.filter(|former| former.lineage == state.epoch.lineage).chain([&state.epoch]);
        epochs.try_for_each(|epoch| has_majority(epoch, saved))
    }

    /// Whether every member must hear of a change before it is reported: a member that is cut off would keep acknowledging
    /// puts into the old bucket, with itself and the fallbacks beside it as the quorum. The retry of a deletion
    /// that `is_applied` no longer finds the kind of its bucket, and waits for every member too.
    pub fn needs_every_member(
        &self,
        BucketChange { name, change, force, .. }: &BucketChange,
        is_applied: bool,
    ) -> bool {
        matches!(change, BucketEdit::Truncate | BucketEdit::Delete)
            && !force
            && !name.starts_with(crate::bucket::LOAD_PREFIX)
            && self.bucket(name).map_or(is_applied, |bucket| !bucket.is_linearizable())
            && !failpoints::is_planted(PlantedBug::TruncateWithAMajority)
    }

    /// The layout in which the bucket with this id is changed; `None` if nothing is left to do. `verified` is the cluster
    /// time, if it is verified.
    pub fn with_changed_bucket(
        &self,
        name: &str,
        id: BucketId,
        change: BucketEdit,
        (now, verified): (FeedTime, Option<WallTime>),
        entropy: &mut dyn Entropy,
    ) -> Result<Option<Epoch>, RequestError> {
        self.check_not_restoring()?;
        let (epoch, bad) = (&self.layout.state().epoch, |cause: String| RequestError::BadBucket { cause });
        let Some(bucket) = self.bucket_of(id).filter(|bucket| bucket.name == name) else {
            let is_gone = self.is_deleted(id) || self.bucket_of(id).is_some_and(|own| own.is_deleted());
            let is_done = is_gone && matches!(change, BucketEdit::Truncate | BucketEdit::Delete);
            return if is_done {
                Ok(None)
            } else {
                Err(RequestError::UnknownBucket { name: name.chars().take(BUCKET_NAME_LEN_MAX).collect() })
            };
        };
        // Clients must not edit this bucket: an intent whose transaction record is missing would be discarded.
        if bucket.holds_transactions() && change != BucketEdit::RaiseVersions {
            return Err(bad(format!(
                "the nodes keep their transaction records in {name}, and delete it with the last linearizable bucket"
            )));
        }
        check_edit_for_tables(bucket, &change)?;
        check_edit_for_history(bucket, &change)?;
        if bucket.is_loading() && change != BucketEdit::Delete {
            return Err(bad(format!("an import or a restore fills {name}, which can only be deleted")));
        }
        // New levels count the replicas that the bucket has now. Any other edit keeps the levels as they were set.
        let sets_levels = matches!(&change, BucketEdit::Update(update) if update.sets_levels());
        let bucket = if sets_levels { bucket } else { self.set_policy(bucket) };
        let kept = self.kept_after(bucket, &change, verified)?;
        let next = match change {
            BucketEdit::Update(update) => Some(update.applied_to(bucket)),
            BucketEdit::Schema(schema) => Some(with_next_schema(bucket, schema, self.active_version())?),
            BucketEdit::Truncate => {
                let empty = Bucket { id: self.fresh_id(bucket, entropy), ..bucket.clone() };
                Some(empty.with_first_history().with_next_stream(verified.map_or(0, |now| now.0)))
            }
            BucketEdit::Delete if name == "default" => {
                return Err(bad("every cluster has the bucket `default`: truncate it instead".to_owned()));
            }
            BucketEdit::Delete => None,
            BucketEdit::RaiseVersions if bucket.is_linearizable() => {
                return Ok(Some(
                    // Any rise makes `with_round_floor` raise the floor above all rounds so far.
                    epoch.revised(|metadata| metadata.round_floor_ms = metadata.round_floor_ms.saturating_add(1)),
                ));
            }
            BucketEdit::RaiseVersions => return Ok(None),
        };
        if let Some(next) = &next {
            check_key_len_max(bucket, next)?;
            if next == self.set_policy(bucket) {
                return Ok(None);
            }
            next.check(epoch.members.len().max(next.n.into())).map_err(|error| bad(error.to_string()))?;
            epoch.metadata.check_room_for_schema(Some(bucket), next)?;
            self.check_database(next)?;
            self.check_new_history(Some(bucket), next)?;
            if sets_levels {
                self.check_overlap(next)?;
            }
        }
        Ok(Some(epoch.revised(|metadata| {
            metadata.renumber(bucket.redis_database, next.as_ref().and_then(|next| next.redis_database));
            metadata.buckets.retain(|bucket| bucket.id != id);
            if next.as_ref().is_none_or(|next| next.id != id)
                && kept.is_none()
                && !failpoints::is_planted(PlantedBug::DropDeletedBucketIds)
            {
                metadata.note_deleted(id);
            }
            revise_feed(metadata, bucket, kept.as_ref().or(next.as_ref()), now, entropy);
            if next.is_none() {
                metadata.users.revoke_all(name);
            }
            metadata.buckets.extend(kept.into_iter().chain(next));
        })))
    }

    /// `next` with a round floor above all rounds so far, if `next` has a new linearizable bucket or asks for a higher
    /// floor (CONSENSUS.md, "Versions and expiry"). `latest` is a time that no node's clock has reached.
    ///
    /// Fails if the floor has to rise, and the node has no verified time.
    pub fn with_round_floor(&self, mut next: Epoch, latest: Option<WallTime>) -> Result<Epoch, RequestError> {
        let floor_ms = self.layout.state().epoch.metadata.round_floor_ms;
        // No client sees the versions of segments, and a backup must not end all rounds.
        let is_new = |bucket: &Bucket| {
            bucket.is_linearizable() && !bucket.holds_history() && self.bucket_of(bucket.id).is_none()
        };
        if next.metadata.round_floor_ms <= floor_ms && !next.metadata.buckets.iter().any(is_new) {
            return Ok(next);
        }
        let Some(WallTime(latest_ms)) = latest else {
            let cause = "the versions of a linearizable bucket begin at the cluster time, which is not verified: \
                         start a majority of the members, and correct their clocks";
            return Err(RequestError::LayoutUndecided { cause: cause.to_owned() });
        };
        next.metadata.round_floor_ms = latest_ms.max(floor_ms.saturating_add(ROUND_FLOOR_STEP_MS));
        Ok(next)
    }

    /// A random id that no bucket has or had. Its `BucketId::bit` is the one that the fewest buckets use.
    pub(super) fn fresh_id(&self, bucket: &Bucket, entropy: &mut dyn Entropy) -> BucketId {
        // A deleted bucket's bit stays in leaves that have other records.
        let deleted = self.layout.state().epoch.metadata.deleted.iter().copied();
        let ids: Vec<_> = self.buckets().flat_map(|bucket| [bucket.id; 2]).chain(deleted.rev().take(16)).collect();
        let position = (0..u32::BITS).min_by_key(|position| ids.iter().filter(|id| id.bit() == 1 << position).count());
        loop {
            let id = BucketId::drawn(
                (entropy.next_u64() >> 32) as u32,
                (bucket.ordered, bucket.partitioned),
                position.unwrap_or(0),
            );
            if self.bucket_of(id).is_none() && !self.is_deleted(id) {
                return id;
            }
        }
    }
}

fn check_key_len_max(bucket: &Bucket, next: &Bucket) -> Result<(), RequestError> {
    let old = bucket.key_len_max;
    if next.key_len_max < old {
        let cause = format!("key_len_max can only grow from {old}: longer keys could not be read or deleted");
        return Err(RequestError::BadBucket { cause });
    }
    Ok(())
}

/// Updates the `FeedState` of an edited bucket: a new nonce if its feed is turned on, and `kept_from` if its retention
/// grows. `next` is `None` for a deletion.
fn revise_feed(
    metadata: &mut Metadata,
    bucket: &Bucket,
    next: Option<&Bucket>,
    now: FeedTime,
    entropy: &mut dyn Entropy,
) {
    let mut feed = metadata.feed(bucket.id);
    metadata.feeds.retain(|(id, _)| *id != bucket.id);
    let Some(next) = next.filter(|next| next.id == bucket.id && next.has_change_log()) else {
        return;
    };
    if bucket.has_feed() != next.has_feed() {
        feed.nonce = entropy.next_u64();
    } else if next.feed_retention_ms > bucket.feed_retention_ms {
        let retention = u32::try_from(bucket.feed_retention_ms / 1000).unwrap_or(u32::MAX);
        // The clocks may have been ahead at an earlier change.
        feed.kept_from = feed.kept_from.clamp(now.seconds.saturating_sub(retention), now.seconds);
    }
    if feed != FeedState::default() {
        metadata.feeds.push((bucket.id, feed));
    }
}

fn has_majority(epoch: &Epoch, saved: &BTreeSet<NodeId>) -> Result<(), RequestError> {
    let members = epoch.members.len();
    let have_saved = epoch.members.iter().filter(|member| saved.contains(&member.node));
    let (required, have_saved) = (epoch.majority(), have_saved.count());
    if have_saved >= required {
        return Ok(());
    }
    let [required, acknowledged, failed] =
        [required, have_saved, members - have_saved].map(|count| u8::try_from(count).unwrap_or(u8::MAX));
    Err(RequestError::QuorumUnreachable { required, acknowledged, failed })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::ring::layout::{Layout, LayoutMember, LayoutState, Phase};
    use crate::version::ConflictRule;

    struct Always(u64);

    impl Entropy for Always {
        fn next_u64(&mut self) -> u64 {
            self.0 += 1 << 32;
            self.0
        }
    }

    fn ring(members: u64) -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=members).map(member).collect(), 3);
        Ring::new(Arc::new(layout), [Bucket::default_bucket(3)])
    }

    fn carts(n: u8) -> Bucket {
        Bucket { name: "carts".to_owned(), ..Bucket::default_bucket(n) }
    }

    fn created(ring: &Ring, bucket: Bucket) -> Ring {
        match ring.with_bucket(bucket, &mut Always(0)) {
            Ok(NewBucket::Next(epoch)) => ring.with_layout(Layout::new(ring.layout.state().next(*epoch))),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn creating_a_bucket_is_idempotent_and_other_settings_are_refused() {
        let ring = created(&ring(3), carts(3));
        let known = Bucket::clone(ring.bucket("carts").unwrap());
        assert_ne!(known.id, BucketId(0), "that of the default bucket");
        let again = ring.with_bucket(carts(3), &mut Always(7));
        assert_eq!(again, Ok(NewBucket::Exists(known)));
        let other = Bucket { r: 1.into(), ..carts(3) };
        let name = other.name.clone();
        let other = ring.with_bucket(other, &mut Always(7));
        assert_eq!(other, Err(RequestError::BucketExists { name }));
    }

    #[test]
    fn a_bucket_with_n_above_the_member_count_is_refused() {
        let refused = ring(4).with_bucket(carts(5), &mut Always(0));
        std::assert_matches!(refused, Err(RequestError::BadBucket { .. }));
        assert!(ring(5).with_bucket(carts(5), &mut Always(0)).is_ok());
    }

    #[test]
    fn creating_a_bucket_advances_the_revision_but_not_the_epoch_or_phase() {
        let first = ring(3);
        let second = created(&first, carts(3));
        let (before, after) = (first.layout.state(), second.layout.state());
        assert!(after.epoch.after == before.epoch.revision() && after.epoch.revision() > before.epoch.revision());
        assert_eq!(after.view(), before.view());
    }
    #[test]
    fn a_bucket_created_during_a_rebalance_needs_old_and_new_majorities() {
        let (former, epoch) = (ring(3), ring(5));
        let state = |ring: &Ring| ring.layout.state().clone();
        let open = LayoutState { phase: Phase::Copying, former: Some(state(&former).epoch), ..state(&epoch) };
        let open = epoch.with_layout(Layout::new(open));
        let check = |ring: &Ring, saved: &[u64]| {
            let saved = saved.iter().copied().map(NodeId);
            ring.check_saved(&saved.collect()).is_ok()
        };
        assert!(check(&epoch, &[1, 4, 5]) && !check(&epoch, &[1, 4]));
        assert!(!check(&open, &[1, 4, 5]), "2 and 3 may ask each other");
        assert!(!check(&open, &[1, 2]));
        assert!(check(&open, &[1, 2, 4]));
    }
    /// Parts of a cluster that went on without each other may both have created one.
    #[test]
    fn a_node_drops_a_bucket_that_a_new_lineage_does_not_have() {
        let first = ring(3);
        let state = first.layout.state();
        let layout = |id| {
            let mut epoch = state.epoch.clone();
            let id = BucketId(id);
            epoch.metadata.buckets.push(Bucket { id, ..carts(3) });
            Layout::new(state.next(epoch))
        };
        let own = first.with_layout(layout(1));
        let other = own.with_layout(layout(2));
        assert_eq!(other.bucket("carts").unwrap().id, BucketId(2));
        assert_eq!(other.bucket_of(BucketId(1)), None);
        let none = own.with_layout(Layout::new(state.clone()));
        assert!(none.bucket("carts").is_err() && none.bucket("default").is_ok());
    }

    #[test]
    fn a_new_linearizable_bucket_raises_the_round_floor_and_needs_a_verified_time() {
        let next = |ring: &Ring, name: &str, conflict, latest: Option<u64>| {
            let bucket = Bucket { name: name.to_owned(), conflict, ..Bucket::default_bucket(3) };
            let next = ring.with_bucket(bucket, &mut Always(0)).unwrap().into_epoch().unwrap();
            ring.with_round_floor(next, latest.map(WallTime))
        };
        let floor = |epoch: Result<Epoch, RequestError>| epoch.ok().map(|epoch| epoch.metadata.round_floor_ms);
        assert_eq!(floor(next(&ring(3), "carts", ConflictRule::Siblings, None)), Some(0));
        assert_eq!(floor(next(&ring(3), "locks", ConflictRule::Linearizable, None)), None);

        let epoch = next(&ring(3), "locks", ConflictRule::Linearizable, Some(9_000)).unwrap();
        assert_eq!(epoch.metadata.round_floor_ms, 9_000);
        let later = ring(3).with_layout(Layout::new(LayoutState { epoch, ..ring(3).layout.state().clone() }));
        assert_eq!(floor(next(&later, "names", ConflictRule::Linearizable, Some(8_000))), Some(9_050));

        let id = later.bucket("locks").unwrap().id;
        let raised =
            later.with_changed_bucket("locks", id, BucketEdit::RaiseVersions, Default::default(), &mut Always(0));
        assert_eq!(floor(later.with_round_floor(raised.unwrap().unwrap(), Some(WallTime(20_000)))), Some(20_000));
    }
}
