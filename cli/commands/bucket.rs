//! `cartwheel bucket create|list|update|truncate|delete`.

mod table;
mod update;

use cartwheel::bucket::{Bucket as Policy, BucketDurability, ValueType};
use cartwheel::limits::{N_MAX, SIBLINGS_CEILING};
use cartwheel::message::client::RequestError;
use cartwheel::quorum::QuorumKind;
use cartwheel::version::ConflictRule;
use cartwheel_client::{BucketUpdate, Client};
use cartwheel_http::Ttl;
use clap::{Args, Subcommand, ValueEnum};

use self::table::Row;
use self::update::Update;
use crate::confirmation::Confirmation;
use crate::connection::Target;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::policy::{default_policy, differences, policy};
use crate::usage_error::UsageError;
use crate::{connection, whole_number};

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
    /// The column `options` has the settings that differ from the defaults; -o json has all settings.
    List,
    /// Change the quorums, limits or time to live of a bucket; a majority of the members must be up
    Update(Update),
    /// Delete all keys of a bucket at once, and keep its policy; a background job frees the space
    Truncate(Doomed),
    /// Delete a bucket with all its keys at once; a background job frees the space
    Delete(Doomed),
}

/// Policy of the new bucket; omitted options have their defaults
#[derive(Debug, Args)]
struct Create {
    /// Name: up to 64 letters, digits, `-`, `_` or `.`
    name: String,
    /// Replication factor: owners of each key, at most 3 or the number of members, whichever is more; can't be changed
    /// later
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u8>(1, i64::from(N_MAX)))]
    n: Option<u8>,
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
    /// Durability of an acknowledged write; can't be changed later
    #[arg(long, value_enum, default_value_t = Durability::Synced)]
    durability: Durability,
    /// Maximum length of a key, in bytes
    #[arg(long, value_name = "BYTES")]
    key_len_max: Option<u32>,
    /// Maximum length of a value, in bytes
    #[arg(long, value_name = "BYTES")]
    value_len_max: Option<u32>,
    /// Maximum number of siblings after a put, or of elements of a set [default: 100, and 1000 for sets]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, i64::from(SIBLINGS_CEILING)))]
    siblings_max: Option<u32>,
    /// Time to live of the writes that set none, such as 90s, 30m or 7d
    #[arg(long, value_name = "DURATION", default_value = "never")]
    ttl: Ttl,
    /// Keep an index of the keys, to list them by prefix or range; can't be changed later
    #[arg(long)]
    ordered: bool,
    /// Type of the values; can't be changed later
    #[arg(long = "type", value_name = "TYPE", value_enum, default_value_t = Type::Bytes)]
    value_type: Type,
    /// With --conflict lww: take HTTP writes without the header Cartwheel-Time; a delayed write may replace a later one
    #[arg(long)]
    stamp_on_arrival: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Conflict {
    /// Keep all values as siblings until a client resolves them
    Siblings,
    /// Last writer wins; the other values are counted and dropped
    Lww,
    /// Like siblings, but refuse a put without a context to an existing key
    Refuse,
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
}

// The bucket of a command that deletes all its keys.
#[derive(Debug, Args)]
struct Doomed {
    /// Bucket name
    name: String,
    #[command(flatten)]
    confirmation: Confirmation,
}

impl Bucket {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        self.action.check()?;
        let rows = connection::block_on(async {
            let client = target.connect().await?;
            self.action.perform(&client).await
        })?;
        // A deleted bucket leaves no row, and a table without rows would say nothing.
        if rows.is_empty() && format != Some(Format::Json) {
            return Ok(());
        }
        Ok(output::show(format, &rows, |rows| table::as_text(rows))?)
    }
}

impl Action {
    /// Refuses an update without a change, and asks for the confirmation of a deletion.
    fn check(&self) -> Result<(), UsageError> {
        match self {
            Self::Update(update) if update.changes() == BucketUpdate::default() => Err(UsageError::EmptyUpdate),
            Self::Truncate(Doomed { name, confirmation }) => {
                confirmation.ask(&format!("all keys of the bucket {name}"), name)
            }
            Self::Delete(Doomed { name, confirmation }) => {
                confirmation.ask(&format!("the bucket {name} with all its keys"), name)
            }
            _ => Ok(()),
        }
    }

    async fn perform(self, client: &Client) -> Result<Vec<Row>, Failure> {
        let policy = match self {
            Self::Create(create) => create_bucket(client, create.policy()).await?,
            Self::Update(update) => client.update_bucket(&update.name, update.changes()).await?,
            Self::Truncate(Doomed { name, .. }) => client.truncate_bucket(&name).await?,
            Self::Delete(Doomed { name, .. }) => {
                client.delete_bucket(&name).await?;
                return Ok(Vec::new());
            }
            Self::List => return list(client).await,
        };
        Ok(vec![Row::new(policy, &[])])
    }
}

/// Lists the buckets even if their sizes are unavailable: the policies are needed most when a node is in trouble.
async fn list(client: &Client) -> Result<Vec<Row>, Failure> {
    let policies = client.buckets().await?.into_iter();
    let sizes = client.bucket_sizes().await.unwrap_or_else(|error| {
        output::note(&format!("the sizes are unknown: {error}"));
        Vec::new()
    });
    Ok(policies.map(|policy| Row::new(policy, &sizes)).collect())
}

impl Create {
    fn policy(self) -> Policy {
        let default = match self.n {
            Some(n) => Policy::default_bucket(n),
            None => default_policy(&self.name),
        };
        Policy {
            name: self.name,
            r: self.r.unwrap_or(default.r),
            w: self.w.unwrap_or(default.w),
            pr: self.pr,
            pw: self.pw,
            dw: self.dw,
            strict: self.strict,
            conflict: self.conflict.into(),
            durability: self.durability.into(),
            key_len_max: self.key_len_max.unwrap_or(default.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(default.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(0),
            ttl_ms: self.ttl.0,
            ordered: self.ordered,
            value_type: self.value_type.into(),
            stamp_on_arrival: self.stamp_on_arrival,
            ..default
        }
        .resolved()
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
            Conflict::Refuse => Self::Refuse,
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
        }
    }
}
