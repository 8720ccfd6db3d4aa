//! The policy of a bucket.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::key::BucketId;
use crate::keyspace::Keyspace;
use crate::limits;
use crate::message::client::{QuorumOptions, RequestError};
use crate::quorum::{Quorum, QuorumKind, majority};
use crate::table::TableSchema;
use crate::version::ConflictRule;

/// The policy of one bucket. Its keyspace, conflict rule, durability, type, order and partitioning never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Bucket {
    /// The bucket's id, assigned at creation. Records carry the id.
    pub id: BucketId,
    /// The name by which clients address the bucket.
    pub name: String,
    /// The replication factor: the number of owners of each record. In a cluster with fewer members, every member owns
    /// every record, and quorums are capped at the number of members. A bucket follows the replication of its keyspace.
    pub n: u8,
    /// The consistency level of reads: how many owners must reply.
    pub r: QuorumKind,
    /// The consistency level of writes: how many owners must acknowledge.
    pub w: QuorumKind,
    /// The replies to a read that must come from owners, not fallbacks.
    pub pr: u8,
    /// The acknowledgements of a write that must come from owners, not fallbacks.
    pub pw: u8,
    /// How many acknowledgements of a write must be synced to disk. In a synced bucket, all are synced.
    pub dw: u8,
    /// Strict quorum: only owners count, and no fallbacks.
    pub strict: bool,
    /// The rule for concurrent values.
    pub conflict: ConflictRule,
    /// The durability of an acknowledged write.
    pub durability: BucketDurability,
    /// The longest key, in bytes.
    pub key_len_max: u32,
    /// The largest value, in bytes.
    pub value_len_max: u32,
    /// The most siblings a put may leave, or the most elements of a set or fields of a map. Zero is the default of the
    /// type: 100, and 1000 for sets and maps.
    pub siblings_max: u32,
    /// The time to live of a write that sets none, in milliseconds; zero for no expiry.
    pub ttl_ms: u64,
    /// Whether the bucket keeps an index of its keys, and so lists them by prefix or range.
    pub ordered: bool,
    /// The type of the values.
    pub value_type: ValueType,
    /// Whether an HTTP write without `Cartwheel-Time` is stamped on arrival under last-writer-wins. A delayed write may then
    /// replace a later one.
    #[serde(default)]
    pub stamp_on_arrival: bool,
    /// How long a cursor of the change feed stays valid, in milliseconds; zero for a bucket without a feed.
    #[serde(default)]
    pub feed_retention_ms: u64,
    /// The bytes of keys and values in one copy above which no record may grow; zero for no quota.
    #[serde(default)]
    pub quota_bytes: u64,
    /// The most requests per second that each node takes from its clients; zero for no limit.
    #[serde(default)]
    pub rate_limit: u32,
    /// The number by which Redis clients select the bucket, which no other bucket has. Only for a linearizable or
    /// last-writer-wins bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub redis_database: Option<u8>,
    /// The keyspace, if its number is not n. In a new bucket, 0 asks for a keyspace that no other bucket has.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub keyspace: Option<Keyspace>,
    /// Whether each key is a partition key, `/` and a sort key, and the keys of one partition key are stored together.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub partitioned: bool,
    /// The atomicity that an operator has chosen; [`Self::atomicity`] is the one in effect.
    #[serde(default, skip_serializing_if = "is_default")] // Only in maps.
    pub redis_atomicity: RedisAtomicity,
    /// The schema, if the bucket is a table of the DynamoDB API.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub table: Option<Arc<TableSchema>>,
    /// How long the bucket's history keeps a change, in milliseconds; zero for a bucket without a history.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub history_ms: u64,
    /// Rises when a history is turned on or off, also a temporary one, and is odd while it is on. It is 1 only if the
    /// bucket has had its history since clients could first write it. The nodes set this field.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub history_number: u32,
    /// Set if the nodes keep this bucket after its deletion or truncation, for the retention of its history.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub deletion: Option<Box<Deletion>>,
}

/// The deletion or truncation of a bucket with a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Deletion {
    /// The name that the bucket had.
    pub name: String,
    /// In milliseconds since 1970.
    pub time_ms: u64,
    /// Whether the bucket was empty, and a bulk load has taken its place.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub is_replaced: bool,
}

fn is_default(atomicity: &RedisAtomicity) -> bool {
    *atomicity == RedisAtomicity::default()
}

/// How the Redis port runs the commands on several keys that it can also run key by key, such as `MSET` and `EXEC`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum RedisAtomicity {
    /// No choice: `strict` in a linearizable bucket, and `batch` in any other. Stored metadata has this name for it.
    #[default]
    #[serde(rename = "transaction")]
    Unset,
    /// As a transaction within the limits of one. Beyond them, deletes run key by key, and other writes are refused.
    Strict,
    /// Always key by key, and the keys of a pipeline in parallel, which is cheaper.
    Batch,
}

impl std::fmt::Display for RedisAtomicity {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Unset => "unset",
            Self::Strict => "strict",
            Self::Batch => "batch",
        })
    }
}

/// The name of the bucket that holds the scripts of Redis clients.
pub const SCRIPTS_BUCKET: &str = "@scripts";

/// The start of the name of a bucket of transaction records. Only the buckets of the nodes have an `@` in their names.
const TRANSACTIONS_PREFIX: &str = "@transactions.";

/// The start of the name of a bucket that a bulk load fills.
pub const LOAD_PREFIX: &str = "@load.";

/// What the keys of a bucket hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ValueType {
    /// Opaque bytes.
    #[default]
    Bytes,
    /// An observed-remove set of byte strings, with at most `siblings_max` elements.
    Set,
    /// A signed 64-bit counter.
    Counter,
    /// At most `siblings_max` named fields, each a last-writer-wins value or a counter.
    Map,
}

impl std::fmt::Display for ValueType {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Bytes => "bytes",
            Self::Set => "set",
            Self::Counter => "counter",
            Self::Map => "map",
        })
    }
}

/// The durability of a bucket's acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BucketDurability {
    /// W owners have synced the write to disk.
    Synced,
    /// W owners have passed the write to their kernels. The write can be lost if all these owners lose power within the
    /// group commit interval.
    Buffered,
}

impl BucketDurability {
    pub fn is_synced(self) -> bool {
        self == Self::Synced
    }
}

impl Bucket {
    /// The bucket that every cluster has.
    ///
    /// The bucket gets three owners per key once the cluster has three members, so a cluster may begin with one node.
    pub fn default_bucket(n: u8) -> Self {
        Self {
            id: BucketId(0),
            name: "default".to_owned(),
            n,
            keyspace: None,
            r: majority(n).into(),
            w: majority(n).into(),
            pr: 0,
            pw: 0,
            dw: 0,
            strict: false,
            conflict: ConflictRule::Siblings,
            durability: BucketDurability::Synced,
            key_len_max: limits::KEY_LEN_MAX,
            value_len_max: limits::VALUE_LEN_MAX,
            siblings_max: 0,
            ttl_ms: 0,
            ordered: false,
            value_type: ValueType::Bytes,
            stamp_on_arrival: false,
            feed_retention_ms: 0,
            quota_bytes: 0,
            rate_limit: 0,
            redis_database: None,
            partitioned: false,
            redis_atomicity: RedisAtomicity::Unset,
            table: None,
            history_ms: 0,
            history_number: 0,
            deletion: None,
        }
    }

    /// The bucket for the transaction records of a keyspace. It comes with the keyspace's first linearizable bucket.
    pub fn of_transactions(keyspace: Keyspace) -> Self {
        let n = keyspace.initial_n();
        Self {
            name: format!("{TRANSACTIONS_PREFIX}{}", keyspace.0),
            keyspace: keyspace.unless_named_by(n),
            conflict: ConflictRule::Linearizable,
            ..Self::default_bucket(n)
        }
    }

    /// The bucket for the scripts of Redis clients. The first script creates it.
    pub fn of_scripts() -> Self {
        let (name, conflict) = (SCRIPTS_BUCKET.to_owned(), ConflictRule::Linearizable);
        Self { name, conflict, ..Self::default_bucket(limits::N_DEFAULT) }
    }

    pub fn holds_transactions(&self) -> bool {
        self.name.starts_with(TRANSACTIONS_PREFIX)
    }

    /// Whether a bulk load fills this bucket, whose keys no client can read or write.
    #[inline]
    pub fn is_loading(&self) -> bool {
        is_of_nodes(&self.name) && self.name.starts_with(LOAD_PREFIX)
    }

    /// Whether the nodes create and delete this bucket together with the buckets that need it.
    pub fn is_derived(&self) -> bool {
        self.holds_transactions() || self.serves_tables() || self.holds_history()
    }

    /// The keyspace whose replication the bucket follows.
    #[inline]
    pub fn keyspace(&self) -> Keyspace {
        self.keyspace.unwrap_or(Keyspace(self.n))
    }

    /// The policy in the same keyspace with `n` replicas. A level that is a majority of the replicas stays a majority,
    /// and a level that is all replicas stays all: a bucket stores `quorum` and `all` as numbers.
    #[must_use]
    pub fn with_n(&self, n: u8) -> Self {
        let scaled = |count: u8| {
            if count == majority(self.n) {
                majority(n)
            } else if count < majority(self.n) {
                count.min(majority(n))
            } else if count == self.n {
                n
            } else {
                count.min(n)
            }
        };
        let scaled_level = |level| match level {
            QuorumKind::Count(count) => QuorumKind::Count(scaled(count)),
            named => named,
        };
        Self {
            n,
            keyspace: self.keyspace().unless_named_by(n),
            r: scaled_level(self.r),
            w: scaled_level(self.w),
            pr: scaled(self.pr),
            pw: scaled(self.pw),
            dw: scaled(self.dw),
            ..self.clone()
        }
    }

    /// Whether r + w > n. True if either level counts by zone, which makes a guarantee of its own.
    pub fn quorums_overlap(&self) -> bool {
        let Self { n, r, w, pr, pw, dw, .. } = *self;
        let readers = r.resolved(n).count().max(pr);
        let writers = w.resolved(n).count().max(pw).max(dw);
        r.is_by_zone() || w.is_by_zone() || readers.saturating_add(writers) > n
    }

    /// Whether this bucket has the policy `wanted`, apart from its id and a later change of n. So an application that
    /// creates its buckets at each start keeps working after a change of replication.
    pub fn is_policy_of(&self, wanted: &Self) -> bool {
        let mut wanted = Self { id: self.id, ..wanted.clone() }.resolved().with_first_history();
        wanted.history_number = self.history_number;
        if wanted.keyspace() == Keyspace::OWN && Keyspace::unshared(wanted.n).any(|own| own == self.keyspace()) {
            wanted.keyspace = Some(self.keyspace());
        }
        self.clone().resolved() == wanted.with_n(self.n)
    }

    /// Checks a policy against the limits and the number of members. A small cluster is assumed to grow.
    pub fn check(&self, members: usize) -> Result<(), BucketError> {
        if self.holds_transactions()
            && self.keyspace().is_valid()
            && (1..=limits::N_MAX).contains(&self.n)
            && Self::of_transactions(self.keyspace()).with_n(self.n).is_policy_of(self)
        {
            return Ok(());
        }
        if let Some(deletion) = &self.deletion {
            return Self { name: deletion.name.clone(), deletion: None, ..self.clone() }.check(members);
        }
        // Its values are larger than a client's may be.
        if self.holds_history() && self.is_linearizable() && (1..=limits::N_MAX).contains(&self.n) {
            return Ok(());
        }
        // An internal bucket may have its reserved name only if it is linearizable, has no TTL and is no Redis
        // database: loaded scripts must not expire, and no client may select their bucket.
        let is_internal = self.name == SCRIPTS_BUCKET || self.serves_tables();
        if !is_internal || !self.is_linearizable() || self.ttl_ms > 0 || self.redis_database.is_some() {
            self.check_name()?;
        }
        if let Some(needs) = self.fault_as_table() {
            return Err(BucketError::Table { needs });
        }
        let most = u8::try_from(members).unwrap_or(limits::N_MAX).clamp(limits::N_DEFAULT, limits::N_MAX);
        if self.n == 0 || self.n > most {
            let n = self.n;
            return Err(BucketError::N { n, most });
        }
        if let Some(keyspace) = self.keyspace
            && keyspace != Keyspace::OWN
            && !keyspace.is_valid()
        {
            return Err(BucketError::Keyspace(keyspace));
        }
        self.check_quorum()?;
        self.check_feed()?;
        self.check_history()?;
        if self.is_linearizable() {
            self.check_linearizable()?;
        }
        if self.value_type != ValueType::Bytes && self.conflict != ConflictRule::Siblings {
            return Err(BucketError::Conflict { value_type: self.value_type });
        }
        if self.redis_database.is_some() && !self.conflict.keeps_greatest_stamp() {
            return Err(BucketError::DatabaseWithSiblings);
        }
        if self.redis_database.is_some() && self.partitioned {
            return Err(BucketError::PartitionedDatabase);
        }
        check_range("key_len_max", self.key_len_max, limits::KEY_LEN_CEILING)?;
        check_range("value_len_max", self.value_len_max, limits::VALUE_LEN_CEILING)?;
        check_range("siblings_max", self.siblings_limit(), limits::SIBLINGS_CEILING)
    }

    /// This policy with numbers in place of the consistency levels `quorum` and `all`, and of a default limit.
    #[must_use]
    pub fn resolved(self) -> Self {
        let (r, w) = (self.r.resolved(self.n), self.w.resolved(self.n));
        Self { r, w, siblings_max: self.siblings_limit(), ..self }
    }

    /// The most siblings, elements of a set, or fields of a map.
    pub fn siblings_limit(&self) -> u32 {
        match (self.siblings_max, self.value_type) {
            (0, ValueType::Set | ValueType::Map) => limits::SIBLINGS_CEILING,
            (0, _) => limits::SIBLINGS_MAX,
            (limit, _) => limit,
        }
    }

    pub fn is_linearizable(&self) -> bool {
        self.conflict == ConflictRule::Linearizable
    }

    /// How the Redis port runs commands on several keys: `Strict` or `Batch`.
    pub fn atomicity(&self) -> RedisAtomicity {
        match self.redis_atomicity {
            RedisAtomicity::Unset if self.is_linearizable() => RedisAtomicity::Strict,
            RedisAtomicity::Unset => RedisAtomicity::Batch,
            chosen => chosen,
        }
    }

    pub fn has_feed(&self) -> bool {
        self.feed_retention_ms > 0
    }

    /// Whether `bytes` exceeds the quota. A quota of zero means no limit.
    pub fn is_over_quota(&self, bytes: u64) -> bool {
        (1..bytes).contains(&self.quota_bytes)
    }

    fn check_feed(&self) -> Result<(), BucketError> {
        match self.feed_retention_ms {
            0 => Ok(()),
            _ if !self.durability.is_synced() => Err(BucketError::BufferedFeed),
            ms if limits::FEED_RETENTIONS_MS.contains(&ms) => Ok(()),
            ms => Err(BucketError::FeedRetention { ms }),
        }
    }

    fn check_linearizable(&self) -> Result<(), BucketError> {
        let majority = majority(self.n);
        let are_majorities = [self.r, self.w].iter().all(|level| level.resolved(self.n) == majority.into());
        let needs = match self {
            _ if self.value_type != ValueType::Bytes => "the type bytes, whose values can be incremented too",
            _ if !self.durability.is_synced() => "the durability synced",
            _ if !are_majorities || self.pr.max(self.pw).max(self.dw) > majority => "majority quorums",
            _ => return Ok(()),
        };
        Err(BucketError::Linearizable { needs })
    }

    fn check_name(&self) -> Result<(), BucketError> {
        // HTTP clients remove the segments `.` and `..` from a URL.
        if !is_bucket_name(&self.name) || matches!(&*self.name, "." | "..") {
            let name = self.name.clone();
            return Err(BucketError::Name { name });
        }
        Ok(())
    }

    fn check_quorum(&self) -> Result<(), BucketError> {
        let least = |kind: QuorumKind| u8::from(!kind.is_by_zone());
        for (name, wanted, least) in [
            ("r", self.r.count(), least(self.r)),
            ("w", self.w.count(), least(self.w)),
            ("pr", self.pr, 0),
            ("pw", self.pw, 0),
            ("dw", self.dw, 0),
        ] {
            if wanted < least || wanted > self.n {
                let n = self.n;
                return Err(BucketError::Quorum { name, wanted, n });
            }
        }
        Ok(())
    }

    /// The quorum of one request among `owners` owners: the bucket's values with the request's overrides.
    ///
    /// The bucket's levels are capped at `owners`. A request that asks for more replicas than can exist is refused.
    pub fn quorum(&self, options: &QuorumOptions, owners: u8) -> Result<Quorum, RequestError> {
        let n = self.n.min(owners);
        // A request's zero stands for the bucket's value, `own`.
        let pick = |name: &str, asked: u8, own: u8| match asked {
            0 => Ok(own),
            wanted if wanted <= n => Ok(wanted),
            wanted => Err(RequestError::BadQuorum { name: name.to_owned(), wanted, n }),
        };
        let pick_kind = |name: &str, asked: QuorumKind, own: QuorumKind| match asked.resolved(n) {
            QuorumKind::Count(0) => Ok(own),
            QuorumKind::Count(count) => pick(name, count, 0).map(QuorumKind::Count),
            by_zone => Ok(by_zone),
        };
        let quorum = Quorum {
            r: pick_kind("r", options.r, self.r)?,
            w: pick_kind("w", options.w, self.w)?,
            dw: pick("dw", options.dw, self.dw)?,
            pr: pick("pr", options.pr, self.pr)?,
            pw: pick("pw", options.pw, self.pw)?,
        };
        Ok(if options.strict || self.is_strict() { quorum.strict() } else { quorum })
    }

    /// Whether only owners count for a quorum. A bucket that counts by zone or is linearizable is always strict.
    pub fn is_strict(&self) -> bool {
        let by_zone = self.r.is_by_zone() && self.w.is_by_zone();
        self.strict || by_zone || self.is_linearizable()
    }
}

/// Whether a bucket of this name belongs to the nodes, so that no client may write its keys.
#[inline]
pub fn is_of_nodes(name: &str) -> bool {
    name.starts_with('@')
}

/// Whether a text is a valid name of a user: 1 to 64 letters, digits, '-', '_' or '.'.
pub fn is_plain_name(name: &str) -> bool {
    name.len() <= limits::PLAIN_NAME_LEN_MAX && is_bucket_name(name)
}

/// Whether a text has 1 to 255 letters, digits, '-', '_' or '.'.
pub fn is_bucket_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=limits::BUCKET_NAME_LEN_MAX).contains(&name.len()) && name.bytes().all(plain)
}

fn check_range(name: &'static str, value: u32, limit: u32) -> Result<(), BucketError> {
    match value {
        1.. if value <= limit => Ok(()),
        _ => Err(BucketError::Limit { name, value, limit }),
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The name is empty, too long, `.` or `..`, or has invalid characters.
    #[error("invalid bucket name {name:?}: use 1 to 255 letters, digits, '-', '_' or '.', and not \".\" or \"..\"")]
    Name { name: String },
    /// The replication factor is zero, or too large for the cluster.
    #[error("n = {n} is outside 1 to {most}: the number of members, or 3 if there are fewer")]
    N {
        n: u8,
        /// The largest valid value.
        most: u8,
    },
    #[error("no keyspace has the number {0}: name the keyspace of another bucket, or ask for a keyspace of its own")]
    Keyspace(Keyspace),
    /// A consistency level is over n, or is zero where zero is invalid.
    #[error("{name} = {wanted} does not fit n = {n}")]
    Quorum { name: &'static str, wanted: u8, n: u8 },
    /// A set or a counter merges by itself, and has no other conflict rule.
    #[error("a bucket of type {value_type} merges concurrent writes by itself: leave conflict at siblings")]
    Conflict { value_type: ValueType },
    #[error("a linearizable bucket always has {needs}: leave that setting out")]
    Linearizable { needs: &'static str },
    #[error(
        "a change feed needs the durability synced, or a power cut could take back a reported write; the durability is fixed when a bucket is created, so create a synced bucket"
    )]
    BufferedFeed,
    #[error("a feed retention of {ms} ms is outside 10 seconds to 366 days")]
    FeedRetention { ms: u64 },
    #[error(
        "a Redis database can't keep siblings; the conflict rule is fixed when a bucket is created, so create a linearizable or last-writer-wins bucket"
    )]
    DatabaseWithSiblings,
    #[error("a Redis database can't be partitioned, since Redis keys have no partition key: use another bucket")]
    PartitionedDatabase,
    #[error("a history needs {needs}")]
    History { needs: &'static str },
    #[error("the bucket of a DynamoDB table always has {needs}")]
    Table { needs: &'static str },
    /// A limit of the bucket is over the largest allowed value.
    #[error("{name} = {value} is outside 1 to {limit}")]
    Limit { name: &'static str, value: u32, limit: u32 },
}
