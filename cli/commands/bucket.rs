//! `cartwheel bucket create|list|show|update|truncate|delete`.

use bytesize::ByteSize;
use cartwheel::bucket::{Bucket as Policy, BucketDurability, RedisAtomicity, ValueType, is_of_nodes};
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::{FEED_RETENTION_DEFAULT_MS, N_MAX, SIBLINGS_CEILING};
use cartwheel::message::client::RequestError;
use cartwheel::message::client::{BucketChange, BucketEdit};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::table::{IndexProjection, KeySchema};
use cartwheel::units::{self, BadUnit};
use cartwheel::version::ConflictRule;
use cartwheel_client::{BucketSize, BucketUpdate, Client, DatabaseEdit};
use cartwheel_http::{Ttl, kind_of};
use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;

use crate::confirmation::Confirmation;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::policy::{default_policy, differences, policy, settings};
use crate::{times, whole_number};

/// Create, list, change or delete buckets, each with its replication factor and consistency level
#[derive(Debug, Args)]
pub struct Bucket {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a bucket; a majority of the members must be up
    Create(Create),
    /// List the buckets, with the approximate keys and bytes of one copy
    ///
    /// The column `options` has the settings that differ from the defaults; -o json has all settings, and all buckets.
    List {
        /// Also list the buckets that the nodes keep for themselves, whose names begin with @
        #[arg(long)]
        all: bool,
    },
    /// Show all settings and the size of a bucket; for a DynamoDB table also its keys, indexes and time to live
    Show {
        /// Bucket name
        name: String,
    },
    /// Change the quorums, limits or time to live of a bucket; a majority of the members must be up
    Update(Update),
    /// Delete all keys of a bucket at once, and keep its policy; a background job frees the space
    ///
    /// The keys of a bucket with a history stay for its retention, and `cartwheel restore --bucket NAME` brings them back.
    Truncate(Doomed),
    /// Delete a bucket with all its keys at once; a background job frees the space
    ///
    /// A bucket with a history stays for its retention, and `cartwheel restore --bucket NAME` brings it back.
    Delete(Doomed),
}

/// Policy of the new bucket; omitted options have their defaults
#[derive(Debug, Args)]
struct Create {
    /// Name: up to 255 letters, digits, `-`, `_` or `.`
    name: String,
    /// Replication factor: owners of each key, at most 3 or the number of members, whichever is more; in a large
    /// cluster at most the length of a preference list [default: 3]
    ///
    /// Buckets with the same n share a keyspace. If `cluster set replication` has changed that keyspace, the new bucket
    /// gets its replicas too.
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(1, i64::from(N_MAX)))]
    n: Option<u8>,
    /// The number of the keyspace whose replicas the bucket gets, or `own` for a keyspace that no other bucket has
    #[arg(long, value_name = "KEYSPACE", value_parser = keyspace)]
    keyspace: Option<Keyspace>,
    /// Read consistency level: replicas that must reply, as a number, one, quorum, all, local or each [default: quorum]
    #[arg(short, long, value_name = "OWNERS")]
    r: Option<QuorumKind>,
    /// Write consistency level: replicas that must acknowledge, as a number, one, quorum, all, local or each [default:
    /// quorum]
    #[arg(short, long, value_name = "OWNERS")]
    w: Option<QuorumKind>,
    /// Number of replies to a read that must come from owners
    #[arg(long, value_name = "NUMBER", default_value_t = 0,
          value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pr: u8,
    /// Number of acknowledgements of a write that must come from owners
    #[arg(long, value_name = "NUMBER", default_value_t = 0,
          value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pw: u8,
    /// Number of acknowledgements of a write that must be synced to disk
    #[arg(long, value_name = "NUMBER", default_value_t = 0,
          value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    dw: u8,
    /// Strict quorum: count only owners, not fallbacks (no sloppy quorum)
    #[arg(long)]
    strict: bool,
    /// Conflict resolution for concurrent values; can't be changed later
    #[arg(long, value_enum, default_value_t = Conflict::Siblings)]
    conflict: Conflict,
    /// Make each key linearizable, for compare-and-set, exact counters and locks; needs a majority of a key's owners
    #[arg(long, conflicts_with = "conflict")]
    linearizable: bool,
    /// Durability of an acknowledged write; can't be changed later
    #[arg(long, value_enum, default_value_t = Durability::Synced)]
    durability: Durability,
    /// Maximum length of a key, in bytes
    #[arg(long, value_name = "BYTES")]
    key_len_max: Option<u32>,
    /// Maximum length of a value, in bytes
    #[arg(long, value_name = "BYTES")]
    value_len_max: Option<u32>,
    /// Maximum number of siblings after a put, of elements of a set, or of fields of a map [default: 100, and 1000 for sets
    /// and maps]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, i64::from(SIBLINGS_CEILING)))]
    siblings_max: Option<u32>,
    /// Time to live of the writes that set none, such as 90s, 30m or 7d
    #[arg(long, value_name = "DURATION", default_value = "never")]
    ttl: Ttl,
    /// Keep an index of the keys, to list them by prefix or range; can't be changed later
    #[arg(long)]
    ordered: bool,
    /// Store the keys of one partition key together, for `query`: each key is PARTITION_KEY/SORT_KEY; can't be changed later
    #[arg(long)]
    partitioned: bool,
    /// Type of the values; can't be changed later
    #[arg(long = "type", value_name = "TYPE", value_enum, default_value_t = Type::Bytes)]
    value_type: Type,
    /// With --conflict lww: take HTTP writes without the header Cartwheel-Time; a delayed write may replace a later one
    #[arg(long)]
    stamp_on_arrival: bool,
    /// Keep a change feed, for `cartwheel watch`
    #[arg(long)]
    feed: bool,
    /// How long a cursor of the change feed stays valid, from 10s to 366d; turns the feed on [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = retention_ms)]
    feed_retention: Option<u64>,
    /// Keep every change with its old value for this long, from 10s to 366d, for `cartwheel changes`; needs --linearizable
    #[arg(long, value_name = "DURATION", value_parser = history_ms)]
    history: Option<u64>,
    /// The number, from 0 to 255, by which Redis clients select the bucket; needs --linearizable or --conflict lww
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, u8::MAX.into()))]
    redis_database: Option<u8>,
    /// How the Redis port runs MULTI, MSET and DEL on several keys, and pipelines [default: strict if linearizable]
    #[arg(long, value_name = "MODE", value_enum)]
    redis_atomicity: Option<Atomicity>,
    #[command(flatten)]
    limits: Limits,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Atomicity {
    /// As a transaction; refuse a write that is too large for one, except a DEL
    Strict,
    /// Always key by key, and the keys of a pipeline in parallel, which is cheaper
    Batch,
}

impl From<Atomicity> for RedisAtomicity {
    fn from(atomicity: Atomicity) -> Self {
        match atomicity {
            Atomicity::Strict => Self::Strict,
            Atomicity::Batch => Self::Batch,
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Conflict {
    /// Keep all values as siblings until a client resolves them
    Siblings,
    /// Last writer wins; the other values are counted and dropped
    Lww,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Durability {
    /// Synced to disk by w owners
    Synced,
    /// Written to the kernel by w owners, not yet synced
    Buffered,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Type {
    /// Any bytes
    Bytes,
    /// Sets that merge by themselves: see `cartwheel set`
    Set,
    /// Counters that merge by themselves: see `cartwheel counter`
    Counter,
    /// Maps of values and counters that merge by themselves: see `cartwheel map`
    Map,
}

// The bucket of a command that deletes all its keys.
#[derive(Debug, Args)]
struct Doomed {
    /// Bucket name
    name: String,
    /// Keep nothing that could be restored, also of earlier deletions and truncations of this bucket
    #[arg(long)]
    purge: bool,
    /// Go on although members are down; one that is only cut off loses the puts that it takes until it is back
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Doomed {
    /// Asks for the confirmation. A history may allow a restore, so the question promises nothing either way.
    fn confirm(&self, effect: &str) -> Result<(), UsageError> {
        let name = &self.name;
        if self.purge || is_of_nodes(name) {
            return self.confirmation.ask(effect, name);
        }
        self.confirmation.ask_with(effect, "which can't be undone unless the bucket has a history", name)
    }

    /// Purges the deleted buckets of this name if that is wanted, and returns whether there were any.
    async fn purge(&self, client: &Client) -> Result<bool, Failure> {
        let mut deleted = if self.purge { client.buckets().await? } else { Vec::new() };
        deleted.retain(|bucket| bucket.is_deleted() && bucket.original_name() == self.name);
        for Policy { name, id, .. } in &deleted {
            let (name, change) = (name.clone(), BucketEdit::Delete);
            client.ask(&BucketChange { name, id: Some(*id), change, force: false, request: 0 }).await?;
        }
        Ok(!deleted.is_empty())
    }

    /// Runs the deletion or the truncation, and says whether it can be undone.
    async fn perform<T>(
        &self,
        client: &Client,
        command: impl AsyncFn() -> Result<T, cartwheel_client::Error>,
    ) -> Result<Option<T>, Failure> {
        let before = client.buckets().await?.into_iter().find(|bucket| bucket.name == self.name);
        if before.is_none() && self.purge(client).await? {
            return Ok(None);
        }
        let outcome = command().await?;
        self.purge(client).await?;
        let name = &self.name;
        output::note(&output::wrapped(&match before {
            Some(bucket) if bucket.has_history() && !bucket.is_deleted() && !self.purge => format!(
                "The keys stay on the disks for {}: `cartwheel restore --bucket {name}` brings them back, or lists the choices after several deletions, and `cartwheel bucket delete {}` frees the space.",
                humantime::format_duration(std::time::Duration::from_millis(bucket.history_ms)),
                bucket.deleted_at(cartwheel::time::WallTime::UNKNOWN).name
            ),
            Some(bucket) if bucket.has_history() => {
                "The keys are purged: only a backup can bring them back.".to_owned()
            }
            Some(bucket) if bucket.is_loading() => "The unfinished load is dropped.".to_owned(),
            _ => format!("{name} had no history, so there is no way back but a backup."),
        }));
        Ok(Some(outcome))
    }
}

impl Bucket {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        self.action.check()?;
        let is_one = matches!(self.action, Action::Show { .. });
        let hides_nodes_own = matches!(self.action, Action::List { all: false }) && format != Some(Format::Json);
        let mut rows = connection::block_on(async {
            let client = target.connect().await?;
            self.action.perform(&client).await
        })?;
        if let ([row], true) = (&rows[..], is_one) {
            return Ok(output::show(format, row, details)?);
        }
        if hides_nodes_own {
            rows.retain(|row| !is_of_nodes(&row.policy.name) || row.policy.is_deleted() || row.policy.is_loading());
        }
        // A deleted bucket leaves no row, and a table without rows would say nothing.
        if rows.is_empty() && format != Some(Format::Json) {
            return Ok(());
        }
        Ok(output::show(format, &rows, |rows| as_text(rows))?)
    }
}

impl Action {
    /// Refuses an update without a change, and asks for the confirmation of a deletion.
    fn check(&self) -> Result<(), UsageError> {
        match self {
            Self::Update(update) if update.changes() == BucketUpdate::default() => Err(UsageError::EmptyUpdate),
            Self::Truncate(doomed) => doomed.confirm(&format!("delete all keys of the bucket {}", doomed.name)),
            Self::Delete(doomed) => doomed.confirm(&format!("delete the bucket {} with all its keys", doomed.name)),
            _ => Ok(()),
        }
    }

    async fn perform(self, client: &Client) -> Result<Vec<Row>, Failure> {
        let policy = match self {
            Self::Create(create) => {
                let asked_n = create.n;
                let created = create_bucket(client, create.policy()).await?;
                if asked_n.is_some_and(|n| n != created.n) {
                    let (keyspace, n) = (created.keyspace(), created.n);
                    output::note(&output::wrapped(&format!(
                        "warning: the keyspace {keyspace} has {n} replicas, and so has this bucket. For exactly --n replicas, create a bucket with `--keyspace own`."
                    )));
                }
                warn_of_needed_nodes(client, &created).await;
                created
            }
            Self::Update(update) => {
                let mut changes = update.changes();
                // `--feed` alone must not reset the retention of an existing feed to the default.
                if update.feed == Some(true)
                    && update.feed_retention.is_none()
                    && crate::policy::policy(client, &update.name).await?.has_feed()
                {
                    changes.feed_retention_ms = None;
                }
                update.confirm_lost_history(client).await?;
                let updated = client.update_bucket(&update.name, changes).await?;
                warn_of_needed_nodes(client, &updated).await;
                updated
            }
            Self::Truncate(doomed) => {
                let name = &doomed.name;
                let truncate = async || {
                    if doomed.force {
                        client.force_truncate_bucket(name).await
                    } else {
                        client.truncate_bucket(name).await
                    }
                };
                match doomed.perform(client, truncate).await? {
                    Some(policy) => policy,
                    None => return Ok(Vec::new()),
                }
            }
            Self::Delete(doomed) => {
                let name = &doomed.name;
                let delete = async || {
                    if doomed.force { client.force_delete_bucket(name).await } else { client.delete_bucket(name).await }
                };
                doomed.perform(client, delete).await?;
                return Ok(Vec::new());
            }
            Self::List { .. } => return list(client).await,
            Self::Show { name } => {
                let shown = crate::policy::policy(client, &name).await?;
                let restorable_ms = restorable(client, &shown).await;
                return Ok(vec![Row { restorable_ms, ..Row::new(shown, &sizes(client).await) }]);
            }
        };
        Ok(vec![Row::new(policy, &[])])
    }
}

async fn list(client: &Client) -> Result<Vec<Row>, Failure> {
    let (policies, sizes) = (client.buckets().await?, sizes(client).await);
    Ok(policies.into_iter().map(|policy| Row::new(policy, &sizes)).collect())
}

/// The first and the last time to which the bucket can be restored from its history, if it has one that can be read.
async fn restorable(client: &Client, bucket: &Policy) -> Option<(u64, u64)> {
    if !bucket.has_history() {
        return None;
    }
    let closed = cartwheel_backup::close_history(client, &bucket.name).await;
    let closed =
        closed.inspect_err(|error| output::note(&format!("the range of the history is unknown: {error}"))).ok()?;
    for &(from_ms, until_ms) in &closed.clock_steps_ms {
        output::note(&format!("warning: {}", cartwheel_backup::BackupError::ClockStep { from_ms, until_ms }));
    }
    let Some(earliest_ms) = closed.histories.first()?.earliest_ms else {
        output::note(&cartwheel_backup::BackupError::NotBegun { bucket: bucket.name.clone() }.to_string());
        return None;
    };
    Some((earliest_ms, bucket.deletion.as_ref().map_or(closed.time_ms, |deletion| deletion.time_ms)))
}

/// No sizes if they are unavailable: the policies are needed most when a node is in trouble.
async fn sizes(client: &Client) -> Vec<BucketSize> {
    client.bucket_sizes().await.unwrap_or_else(|error| {
        output::note(&format!("the sizes are unknown: {error}"));
        Vec::new()
    })
}

impl Create {
    fn policy(self) -> Policy {
        let default = match self.n {
            Some(n) => Policy::default_bucket(n),
            None => default_policy(&self.name),
        };
        Policy {
            name: self.name,
            keyspace: self.keyspace,
            r: self.r.unwrap_or(default.r),
            w: self.w.unwrap_or(default.w),
            pr: self.pr,
            pw: self.pw,
            dw: self.dw,
            strict: self.strict,
            conflict: if self.linearizable { ConflictRule::Linearizable } else { self.conflict.into() },
            durability: self.durability.into(),
            key_len_max: self.key_len_max.unwrap_or(default.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(default.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(0),
            ttl_ms: self.ttl.0,
            ordered: self.ordered,
            partitioned: self.partitioned,
            table: None,
            value_type: self.value_type.into(),
            stamp_on_arrival: self.stamp_on_arrival,
            feed_retention_ms: self.feed_retention.unwrap_or(if self.feed { FEED_RETENTION_DEFAULT_MS } else { 0 }),
            quota_bytes: self.limits.quota.unwrap_or(0),
            rate_limit: self.limits.rate_limit.unwrap_or(0),
            redis_database: self.redis_database,
            redis_atomicity: self.redis_atomicity.map_or(default.redis_atomicity, Into::into),
            history_ms: self.history.unwrap_or(0),
            ..default
        }
        .with_first_history()
        .resolved()
    }
}

fn keyspace(word: &str) -> Result<Keyspace, &'static str> {
    match word.parse().map(Keyspace) {
        Ok(keyspace) if keyspace.is_valid() => Ok(keyspace),
        _ if word == "own" => Ok(Keyspace::OWN),
        _ => Err("it must be `own`, or the number of another bucket's keyspace"),
    }
}

/// Warns if a bucket's quorums need nodes that can then never be stopped. Silent below three members, where that is
/// usual.
async fn warn_of_needed_nodes(client: &Client, bucket: &Policy) {
    // The bucket exists, so the command must not fail for its warning.
    let Ok(ring) = client.ring().await else {
        return;
    };
    let needed = cartwheel::cluster::health::needed_nodes(&ring, bucket).len();
    let members = ring.members.len();
    if needed > 0 && members >= 3 {
        crate::output::note(&crate::output::wrapped(&format!(
            "warning: the quorums of {} need {needed} of the {members} nodes, and none of those is ever safe to stop. For \
             rolling restarts, lower r and w, or raise n: `local` and `each` need three replicas in each zone.",
            bucket.name
        )));
    }
}

/// Creates the bucket, or reports how an existing bucket of that name differs.
async fn create_bucket(client: &Client, wanted: Policy) -> Result<Policy, Failure> {
    let error = match client.create_bucket(wanted.clone()).await {
        Ok(created) => return Ok(created),
        Err(error) => error,
    };
    if !matches!(error.refusal(), Some(RequestError::BucketExists { .. })) {
        return Err(error.into());
    }
    // A bucket that is not active yet is not listed: return the original error in that case.
    let there = policy(client, &wanted.name).await.map_err(|_| error)?;
    Err(Failure::BucketDiffers { differences: differences(&there, &wanted), name: wanted.name })
}

impl From<Conflict> for ConflictRule {
    fn from(conflict: Conflict) -> Self {
        match conflict {
            Conflict::Siblings => Self::Siblings,
            Conflict::Lww => Self::Lww,
        }
    }
}

impl From<Durability> for BucketDurability {
    fn from(durability: Durability) -> Self {
        match durability {
            Durability::Synced => Self::Synced,
            Durability::Buffered => Self::Buffered,
        }
    }
}

impl From<Type> for ValueType {
    fn from(value_type: Type) -> Self {
        match value_type {
            Type::Bytes => Self::Bytes,
            Type::Set => Self::Set,
            Type::Counter => Self::Counter,
            Type::Map => Self::Map,
        }
    }
}
/// Changes of a policy; omitted options keep their values
#[derive(Debug, Args)]
pub struct Update {
    /// Bucket name
    pub name: String,
    /// Read consistency level: replicas that must reply, as a number, one, quorum, all, local or each
    #[arg(short, long, value_name = "OWNERS")]
    r: Option<QuorumKind>,
    /// Write consistency level: replicas that must acknowledge, as a number, one, quorum, all, local or each
    #[arg(short, long, value_name = "OWNERS")]
    w: Option<QuorumKind>,
    /// Number of replies to a read that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pr: Option<u8>,
    /// Number of acknowledgements of a write that must come from owners
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    pw: Option<u8>,
    /// Number of acknowledgements of a write that must be synced to disk
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(0, i64::from(N_MAX)))]
    dw: Option<u8>,
    /// Strict quorum: count only owners, not fallbacks; --strict=false returns to a sloppy quorum
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    strict: Option<bool>,
    /// Maximum length of a key, in bytes
    #[arg(long, value_name = "BYTES")]
    key_len_max: Option<u32>,
    /// Maximum length of a value, in bytes
    #[arg(long, value_name = "BYTES")]
    value_len_max: Option<u32>,
    /// Maximum number of siblings after a put, or of elements of a set
    #[arg(long, value_name = "NUMBER")]
    siblings_max: Option<u32>,
    /// Time to live of later writes that set none, such as 30m, or `never`; stored values keep their expiry
    #[arg(long, value_name = "DURATION")]
    ttl: Option<Ttl>,
    /// How long the items of a DynamoDB table stay readable after their expiry, up to 366d, or `none`
    #[arg(long, value_name = "DURATION", value_parser = ttl_delay_ms)]
    ttl_delay: Option<u64>,
    /// Under last-writer-wins, take HTTP writes without the header Cartwheel-Time; a delayed write may replace a later one
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    stamp_on_arrival: Option<bool>,
    /// Keep a change feed; false ends all its cursors
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    feed: Option<bool>,
    /// How long a cursor of the change feed stays valid, from 10s to 366d; turns the feed on [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = retention_ms)]
    feed_retention: Option<u64>,
    /// Keep every change of a linearizable bucket or a table for this long, from 10s to 366d; `off` deletes the history
    #[arg(long, value_name = "DURATION", value_parser = history_ms)]
    history: Option<u64>,
    /// The number, from 0 to 255, by which Redis clients select the bucket, or `none`. A number that a bucket has had
    /// before needs every node up, and its clients then see other keys and locks
    #[arg(long, value_name = "NUMBER", value_parser = database_edit)]
    redis_database: Option<DatabaseEdit>,
    /// How the Redis port runs MULTI, MSET and DEL on several keys
    #[arg(long, value_name = "MODE", value_enum)]
    redis_atomicity: Option<Atomicity>,
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Update {
    /// Asks for a confirmation if the update ends or shortens a history.
    async fn confirm_lost_history(&self, client: &Client) -> Result<(), Failure> {
        let (name, Some(history_ms)) = (&self.name, self.history) else {
            return Ok(());
        };
        if history_ms >= crate::policy::policy(client, name).await?.history_ms {
            return Ok(());
        }
        let retention = humantime::format_duration(std::time::Duration::from_millis(history_ms));
        let effect = match history_ms {
            0 => format!("delete the history of the bucket {name}"),
            _ => format!("delete the changes of the bucket {name} that are older than {retention}"),
        };
        Ok(self.confirmation.ask(&effect, name)?)
    }

    pub fn changes(&self) -> BucketUpdate {
        BucketUpdate {
            r: self.r,
            w: self.w,
            pr: self.pr,
            pw: self.pw,
            dw: self.dw,
            strict: self.strict,
            key_len_max: self.key_len_max,
            value_len_max: self.value_len_max,
            siblings_max: self.siblings_max,
            ttl_ms: self.ttl.map(|ttl| ttl.0),
            feed_retention_ms: match self.feed {
                Some(false) => Some(0),
                feed => self.feed_retention.or(feed.map(|_| FEED_RETENTION_DEFAULT_MS)),
            },
            stamp_on_arrival: self.stamp_on_arrival,
            quota_bytes: self.limits.quota,
            rate_limit: self.limits.rate_limit,
            redis_database: self.redis_database,
            redis_atomicity: self.redis_atomicity.map(Into::into),
            ttl_delay_ms: self.ttl_delay,
            history_ms: self.history,
        }
    }
}

#[derive(Debug, Args)]
struct Limits {
    /// Refuse puts while the size of one copy is above this, such as 10GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = quota)]
    quota: Option<u64>,
    /// Most requests per second that each node takes from its clients, or `none`
    #[arg(long, value_name = "NUMBER", value_parser = rate_limit)]
    rate_limit: Option<u32>,
}

fn quota(word: &str) -> Result<u64, String> {
    let expected = "expected a size above zero, such as 10GiB, or `none`";
    match units::size(word) {
        // Zero stands for no quota.
        _ if word == "none" => Ok(0),
        Ok(0) => Err(expected.to_owned()),
        size => size.map_err(|bad| bad.or_expected(expected)),
    }
}

fn rate_limit(word: &str) -> Result<u32, &'static str> {
    let limit = word.parse().ok().filter(|limit| *limit > 0);
    limit.or((word == "none").then_some(0)).ok_or("expected requests per second from 1, or `none`")
}

fn ttl_delay_ms(word: &str) -> Result<u64, String> {
    let expected = "expected a duration, such as 2d, or `none`";
    match units::millis(word) {
        _ if word == "none" => Ok(0),
        Ok(0) => Err(expected.to_owned()),
        delay_ms => delay_ms.map_err(|bad| bad.or_expected(expected)),
    }
}

fn history_ms(word: &str) -> Result<u64, String> {
    if word == "off" {
        return Ok(0);
    }
    retention_ms(word).map_err(|bad| bad.or_expected("expected a duration, such as 7d, or `off`"))
}

fn database_edit(word: &str) -> Result<DatabaseEdit, &'static str> {
    if word == "none" {
        return Ok(DatabaseEdit::Remove);
    }
    word.parse().map(DatabaseEdit::Set).map_err(|_| "expected a number from 0 to 255, or `none`")
}

fn retention_ms(text: &str) -> Result<u64, BadUnit> {
    Ok(units::millis(text)?.max(1))
}

/// A bucket, with its size if that is known.
#[derive(Serialize)]
pub struct Row {
    #[serde(flatten)]
    policy: Policy,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    /// The first and the last time to which the history can restore the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    restorable_ms: Option<(u64, u64)>,
}

impl Row {
    pub fn new(policy: Policy, sizes: &[BucketSize]) -> Self {
        let size = sizes.iter().find(|size| size.name == policy.name);
        Self { keys: size.map(|size| size.keys), bytes: size.map(|size| size.bytes), policy, restorable_ms: None }
    }
}

const HEADINGS: [&str; 8] = ["bucket", "kind", "n", "r", "w", "keys", "bytes", "options"];

pub fn as_text(rows: &[Row]) -> String {
    let mut table = output::table(&HEADINGS);
    let unknown = || "-".to_owned();
    for Row { policy, keys, bytes, .. } in rows {
        table.add_row([
            policy.name.clone(),
            kind_of(policy).to_owned(),
            policy.n.to_string(),
            policy.r.to_string(),
            policy.w.to_string(),
            keys.map_or_else(unknown, |keys| keys.to_string()),
            bytes.map_or_else(unknown, |bytes| ByteSize(bytes).display().iec().to_string()),
            options(policy),
        ]);
    }
    table.to_string()
}

/// All about one bucket, with a line for each setting.
fn details(Row { policy, keys, bytes, restorable_ms }: &Row) -> String {
    let mut lines = vec![("bucket", policy.name.clone()), ("kind", kind_of(policy).to_owned())];
    lines.extend(keys.map(|keys| ("keys", keys.to_string())));
    lines.extend(bytes.map(|bytes| ("bytes", ByteSize(bytes).display().iec().to_string())));
    if let Some(schema) = &policy.table {
        let state = |is_backfilling| if is_backfilling { ", backfilling" } else { "" };
        lines.push(("key", key_text(&schema.key)));
        for index in &schema.indexes {
            let projection = match &index.projection {
                IndexProjection::All => "all attributes".to_owned(),
                IndexProjection::KeysOnly => "the keys".to_owned(),
                IndexProjection::Include(names) => format!("the keys and {}", names.join(", ")),
            };
            let text =
                format!("{}: {}; has {projection}{}", index.name, key_text(&index.key), state(index.is_backfilling));
            lines.push((if index.is_global { "global index" } else { "local index" }, text));
        }
        if let Some(ttl) = &schema.ttl {
            lines.push(("ttl attribute", format!("{}{}", ttl.attribute, state(ttl.is_backfilling))));
        }
        lines.push(("protected", schema.is_protected.to_string()));
    }
    lines.extend(settings(policy));
    lines.extend(
        restorable_ms.map(|(from, to)| ("restorable", format!("{} to {}", times::show(from), times::show(to)))),
    );
    lines.iter().map(|(name, value)| format!("{name:<17} {}\n", output::readable(value.as_bytes()))).collect()
}

/// Such as `customer (string), order (number)`.
fn key_text(key: &KeySchema) -> String {
    let text = |own: &cartwheel::table::KeyAttribute| {
        format!("{} ({})", own.name, format!("{:?}", own.key_type).to_lowercase())
    };
    Vec::from_iter(key.attributes().map(text)).join(", ")
}

/// The settings that have no column and differ from their defaults.
fn options(policy: &Policy) -> String {
    // A table and its index entries have the same fixed settings.
    let is_of_table = policy.table.is_some() || policy.holds_indexes();
    let default = if is_of_table { Policy::of_indexes(&default_policy("")) } else { default_policy(&policy.name) };
    let pairs = settings(policy).into_iter().zip(settings(&default));
    // The kind names the type or the conflict rule, and the type `set` changes the default of `siblings_max`.
    let is_implied = |(name, value): &(&str, String)| {
        let default_limit = || Policy { siblings_max: 0, ..policy.clone() }.siblings_limit().to_string();
        HEADINGS.contains(name) || value == kind_of(policy) || *name == "siblings_max" && *value == default_limit()
    };
    let own = pairs.filter(|(own, default)| own != default && !is_implied(own));
    let words = own.map(|((name, value), _)| match value.as_str() {
        "true" => name.to_owned(),
        _ => format!("{name}={value}"),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_are_the_settings_that_differ_from_their_defaults() {
        assert_eq!(options(&Policy::default_bucket(5)), "");
        let policy = Policy { ttl_ms: 1_800_000, ordered: true, ..default_policy("sessions") };
        assert_eq!(options(&policy), "ttl=30m ordered");
    }
}
