//! The operator commands for buckets, users and jobs, recorded in the history.

use std::num::NonZeroU64;

use cartwheel::limits::{KEY_LEN_CEILING, VALUE_LEN_MAX};
use cartwheel::message::client::{BucketUpdate, DatabaseEdit, Grant, JobChange, JobKind, RequestError, Role, UserEdit};
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel_client::QuorumKind::{All, Quorum};
use cartwheel_client::{Client, Error};

use super::cluster::Cluster;
use super::typed_worker::Workload;
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::history::{Command, FIRST_DATABASE, GRANTED_BUCKET, Setting, Span, TypedBucket};

/// The jobs whose settings operators change in one run: few, so that the commands collide.
const JOBS_PER_RUN: u64 = 2;

pub(super) struct MetadataCommands<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) client: &'a Client,
    pub(super) load: &'a Workload,
}

impl MetadataCommands<'_> {
    pub(super) async fn create_bucket(&self, bucket: TypedBucket) -> bool {
        let sets = (Setting::Bucket(bucket), Some(VALUE_LEN_MAX.into()));
        let mut policy = bucket.policy(self.load.bucket_ttl);
        if bucket == TypedBucket::Sets && Dice::new(self.cluster.seed, "small sets").one_in(3) {
            policy.siblings_max = 4;
        }
        if bucket == TypedBucket::Maps && Dice::new(self.cluster.seed, "small maps").one_in(4) {
            policy.siblings_max = 3;
        }
        // A number that a bucket has had needs all nodes, and the other workloads must not wait for them.
        let deletion = Some((Setting::Bucket(bucket), Setting::ABSENT));
        let is_first = self.cluster.history.borrow().commands.iter().all(|command| command.sets != deletion);
        if self.load.has_redis && bucket == TypedBucket::Registers && is_first {
            policy.redis_database = Some(FIRST_DATABASE);
        }
        let (index, known) = (self.number() as usize, self.cluster.history.borrow().metadata.len());
        let mut created = None;
        let create = async { self.client.create_bucket(policy).await.map(|bucket| created = Some(bucket)) };
        let is_done = self.record("command: bucket create", Some(sets), None, create).await;
        // A node without a majority confirms the bucket that it knows, which may have changed since. That sets nothing.
        let history = &mut *self.cluster.history.borrow_mut();
        let mut earlier = history.metadata.iter().take(known).flat_map(|(_, metadata)| &metadata.buckets);
        if let Some(created) = created
            && !history.faults.is_empty()
            && earlier.any(|bucket| bucket.id == created.id && bucket.value_len_max == created.value_len_max)
        {
            history.commands[index].sets = None;
        }
        is_done
    }

    /// Read and write quorums always overlap, before, during and after an update.
    pub(super) async fn update_bucket(&self, dice: &mut Dice) {
        let (bucket, value_len_max) = (*dice.pick(&self.load.buckets), 1_000 + self.number());
        let majorities = (Quorum, Quorum);
        let (r, w) = *dice.pick(&[majorities, majorities, majorities, majorities, (Quorum, All), (All, Quorum)]);
        let limits = [(0, 0), (0, 10), (0, 0), (20, 0)].get(self.number() as usize % 5).copied();
        let update = BucketUpdate {
            r: Some(r),
            w: Some(w),
            pr: Some(dice.below(2) as u8),
            pw: Some(dice.below(2) as u8),
            dw: Some(dice.below(2) as u8),
            strict: Some(dice.one_in(3)),
            key_len_max: Some(KEY_LEN_CEILING),
            value_len_max: Some(value_len_max as u32),
            siblings_max: Some(*dice.pick(&[5, 100])),
            stamp_on_arrival: Some(dice.one_in(2)),
            feed_retention_ms: None,
            quota_bytes: limits.map(|(quota, _)| quota),
            rate_limit: limits.map(|(_, rate)| rate),
            redis_database: None,
            redis_atomicity: None,
            ttl_delay_ms: None,
            history_ms: None,
            ttl_ms: self.load.short_ttl.map(|ttl| ttl.as_millis() as u64 * dice.below(2)),
        };
        let sets = (Setting::Bucket(bucket), Some(value_len_max));
        self.record("command: bucket update", Some(sets), None, self.client.update_bucket(bucket.name(), update)).await;
    }

    /// Gives the registers one of few numbers, so that numbers are reused.
    pub(super) async fn renumber_database(&self, features: &Features, dice: &mut Dice) {
        let change = async |edit, number: Option<u8>| {
            let update = BucketUpdate { redis_database: Some(edit), ..BucketUpdate::default() };
            // A deletion takes the number away too, and records only that the bucket is gone.
            let is_checked = !features.has(Feature::BucketDeletions);
            let sets = is_checked.then_some((Setting::Database, Setting::of_database(number)));
            let request = self.client.update_bucket(TypedBucket::Registers.name(), update);
            self.record("command: Redis database", sets, None, request).await;
        };
        if dice.one_in(5) {
            change(DatabaseEdit::Remove, None).await;
        }
        let number = FIRST_DATABASE + dice.below(4) as u8;
        change(DatabaseEdit::Set(number), Some(number)).await;
    }

    pub(super) async fn truncate_bucket(&self, dice: &mut Dice) {
        let bucket = *dice.pick(&self.load.buckets);
        // A forced truncation is the one that meets members that are down.
        let truncate = async {
            if self.number().is_multiple_of(3) {
                self.client.truncate_bucket(bucket.name()).await
            } else {
                self.client.force_truncate_bucket(bucket.name()).await
            }
        };
        self.record("command: bucket truncate", None, Some(bucket), truncate).await;
    }

    /// Deletes a bucket and creates it again.
    pub(super) async fn delete_bucket(&self, dice: &mut Dice) {
        let bucket = *dice.pick(&self.load.buckets);
        let sets = (Setting::Bucket(bucket), Setting::ABSENT);
        self.record("command: bucket delete", Some(sets), Some(bucket), self.client.force_delete_bucket(bucket.name()))
            .await;
        self.create_bucket(bucket).await;
    }

    pub(super) async fn change_user(&self, dice: &mut Dice) {
        let name = *dice.pick(&["ada", "bob"]);
        let role = *dice.pick(&[Role::Read, Role::Write, Role::Admin]);
        let (bucket, granted) = (GRANTED_BUCKET.to_owned(), Some(role as u64 + 1));
        let (what, edit, value) = match dice.below(5) {
            0 | 1 => {
                ("command: user add", UserEdit::Add { password: None, grants: vec![Grant { bucket, role }] }, granted)
            }
            2 => ("command: user grant", UserEdit::Grant(Grant { bucket, role }), granted),
            3 => ("command: user revoke", UserEdit::Revoke { bucket }, Some(0)),
            _ => ("command: user delete", UserEdit::Delete, Setting::ABSENT),
        };
        self.record(what, Some((Setting::User(name), value)), None, self.client.change_user(name, edit)).await;
    }

    /// No operator deletes the key's user, which would delete the key.
    pub(super) async fn change_access_key(&self, dice: &mut Dice) {
        let name = "shop";
        let user = Setting::User(name);
        if self.cluster.history.borrow().metadata.last().is_none_or(|(_, metadata)| user.of(metadata).is_none()) {
            let add = self.client.change_user(name, UserEdit::Add { password: None, grants: Vec::new() });
            self.record("command: user add", Some((user, Some(0))), None, add).await;
        }
        let id = *dice.pick(&["SIMULATEDACCESSKEY01", "SIMULATEDACCESSKEY02"]);
        let (what, edit, value) = if dice.one_in(2) {
            ("command: access key add", UserEdit::AddAccessKey { id: id.to_owned() }, Some(1))
        } else {
            ("command: access key delete", UserEdit::DeleteAccessKey { id: id.to_owned() }, Setting::ABSENT)
        };
        self.record(what, Some((Setting::AccessKey(id), value)), None, self.client.change_user(name, edit)).await;
    }

    pub(super) async fn change_any_job(&self, dice: &mut Dice) {
        let number = self.cluster.seed + 3 * dice.below(JOBS_PER_RUN);
        let kind = JobKind::ALL[number as usize % JobKind::ALL.len()];
        let limit = NonZeroU64::MIN.saturating_add(20_000 + self.number());
        let changes =
            [JobChange::Pause, JobChange::Resume, JobChange::Resume, JobChange::Throttle(limit), JobChange::Unthrottle];
        self.change_job(kind, *dice.pick(&changes)).await;
    }

    pub(super) async fn change_job(&self, kind: JobKind, change: JobChange) {
        let (what, setting, value) = match change {
            JobChange::Pause => ("command: jobs pause", Setting::Paused(kind), Some(1)),
            JobChange::Resume => ("command: jobs resume", Setting::Paused(kind), Setting::ABSENT),
            JobChange::Throttle(limit) => ("command: jobs throttle", Setting::Limit(kind), Some(limit.get())),
            JobChange::Unthrottle => ("command: jobs unthrottle", Setting::Limit(kind), Setting::ABSENT),
        };
        self.record(what, Some((setting, value)), None, self.client.change_jobs(kind, change)).await;
    }

    /// Returns whether the activation was acknowledged.
    pub(super) async fn upgrade(&self) -> bool {
        // An old node that knows of no upgraded node confirms the old version.
        let unchanged = || Error::Refused {
            refusal: RequestError::LayoutRefused { cause: "all nodes are old".to_owned() },
            attempts: Vec::new(),
        };
        let newest = CLUSTER_VERSIONS.max;
        let upgrade =
            async { (self.client.upgrade_cluster().await?.version == newest).then_some(()).ok_or_else(unchanged) };
        self.record("command: upgrade", Some((Setting::Version, Some(newest.into()))), None, upgrade).await
    }

    /// A number that no other command has.
    fn number(&self) -> u64 {
        self.cluster.history.borrow().commands.len() as u64
    }

    /// Returns whether the command was acknowledged.
    async fn record<T>(
        &self,
        what: &'static str,
        sets: Option<(Setting, Option<u64>)>,
        empties: Option<TypedBucket>,
        request: impl Future<Output = Result<T, Error>>,
    ) -> bool {
        let (history, span) = (&self.cluster.history, Span::begin(self.cluster.now()));
        let index = self.number() as usize;
        history.borrow_mut().commands.push(Command { span, sets, empties });
        let result = request.await;
        history.borrow_mut().commands[index].span.end(self.cluster.now(), &result);
        let since = span.asked.as_micros();
        self.cluster.command(what, &format!("{sets:?} {empties:?} since {since}"), result).is_some()
    }
}
