//! `cartwheel bucket create|list`.

use cartwheel::bucket::{Bucket as Policy, BucketDurability};
use cartwheel::limits::N_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::quorum::QuorumKind;
use cartwheel::version::ConflictRule;
use cartwheel_client::Client;
use clap::{Args, Subcommand, ValueEnum};

use crate::arguments::Target;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::policy::{default_policy, differences, policy};
use crate::{connection, whole_number};

/// Create or list buckets, each with its replication factor and consistency level
#[derive(Debug, Args)]
pub struct Bucket {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Create a bucket; a majority of the members must be up
    Create(Create),
    /// List the buckets
    List,
}

/// Policy of the new bucket; omitted options are as in the bucket `default`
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
    /// Maximum number of siblings after a put
    #[arg(long, value_name = "NUMBER")]
    siblings_max: Option<u32>,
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

impl Bucket {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let policies = connection::block_on(async {
            let client = target.connect().await?;
            match self.action {
                Action::Create(create) => Ok(vec![create_bucket(&client, create.policy()).await?]),
                Action::List => Ok(client.buckets().await?),
            }
        })?;
        Ok(output::show(format, &policies, |policies| {
            as_text(policies)
        })?)
    }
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
            siblings_max: self.siblings_max.unwrap_or(default.siblings_max),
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
    Err(Failure::BucketDiffers {
        differences: differences(&there, &wanted),
        name: wanted.name,
    })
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

const HEADINGS: [&str; 12] = [
    "bucket",
    "n",
    "r",
    "w",
    "pr",
    "pw",
    "dw",
    "strict",
    "conflict",
    "durability",
    "key ≤",
    "value ≤",
];

fn as_text(policies: &[Policy]) -> String {
    let mut table = output::table(&HEADINGS);
    for policy in policies {
        let (name, n) = (policy.name.clone(), policy.n.to_string());
        let mut row = vec![name, n, policy.r.to_string(), policy.w.to_string()];
        row.extend([policy.pr, policy.pw, policy.dw].map(|number| number.to_string()));
        row.push(if policy.is_strict() { "yes" } else { "no" }.to_owned());
        row.push(output::conflict(policy.conflict));
        row.push(output::durability(policy.durability).to_owned());
        row.push(policy.key_len_max.to_string());
        row.push(policy.value_len_max.to_string());
        table.add_row(row);
    }
    table.to_string()
}
