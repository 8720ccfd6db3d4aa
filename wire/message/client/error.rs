//! Errors of requests. Each error carries its details in typed fields, so callers never parse text.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::users::{ALL_BUCKETS, Role};
use super::{ErrorKind, ItemFailure, Sibling};
use crate::bucket::ValueType;
use crate::fixed_settings::SettingConflict;
use crate::limits::RETRY_AFTER_MS;
use crate::listing::CursorError;
use crate::message::Kind;
use crate::message::hello::VersionRange;
use crate::node::NodeId;
use crate::store::DiskUsage;
use crate::version::ContextError;

/// The body of an error frame, and the error of a batch's item.
///
/// [`kind`](Self::kind) says what the caller should do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(remote = "Self")]
pub enum RequestError {
    /// The frame's kind is not in the table, or is not for clients.
    #[error("unsupported request kind {}", Kind(*kind))]
    UnknownKind {
        /// Kind of the frame.
        kind: u16,
    },
    /// The body does not match its kind.
    #[error("malformed request of kind {}: {cause}", Kind(*kind))]
    Malformed {
        /// Kind of the frame.
        kind: u16,
        cause: String,
    },
    /// A frame that violates the protocol; the connection is closed after this error.
    #[error("connection closed: {cause}")]
    BadFrame {
        /// A description of the violation, with the relevant numbers.
        cause: String,
    },
    /// The first frame was not `Hello`, or a second `Hello` arrived.
    #[error("the first frame must be Hello, and only the first")]
    HelloExpected,
    /// The client expects another cluster.
    #[error("this is cluster {found}, not {wanted}")]
    WrongCluster {
        /// The expected cluster, in hex.
        wanted: String,
        /// The node's cluster, in hex.
        found: String,
    },
    /// The sender of a `Hello` and the node have no protocol version in common.
    #[error("protocol versions {offered} were offered, but the node supports {supported}: upgrade the older side")]
    UnsupportedVersion { offered: VersionRange, supported: VersionRange },
    /// No bucket has that name.
    #[error("there is no bucket named {name:?}")]
    UnknownBucket { name: String },
    /// The key is over the bucket's limit, or empty.
    #[error("a key of {len} bytes is outside the limits of 1 to {limit}")]
    KeyLength { len: u64, limit: u64 },
    /// The value is over the bucket's limit.
    #[error("a value of {len} bytes is over the limit of {limit}")]
    ValueTooLarge { len: u64, limit: u64 },
    /// Content type and metadata are over the limit.
    #[error("attributes of {len} bytes are over the limit of {limit}")]
    AttributesTooLarge { len: u64, limit: u64 },
    /// The batch has too many items, or the request on a set too many elements.
    #[error("a batch of {items} items is over the limit of {limit}")]
    BatchTooLong { items: u64, limit: u64 },
    /// The reply would not fit a frame: the batch requests too much.
    #[error("a reply of {len} bytes is over the limit of {limit}: request fewer items at once")]
    AnswerTooLarge {
        /// The length that the reply would have with this item.
        len: u64,
        limit: u64,
    },
    /// The request needs a call to another node, and the call exceeds the size limit of messages between nodes.
    #[error("a call of {len} bytes to another node is over the limit of {limit}")]
    CallTooLarge { len: u64, limit: u64 },
    /// A consistency level over the number of the key's owners.
    #[error("{name} = {wanted} is outside 1 to {n}")]
    BadQuorum {
        /// Name of the option, such as `r`.
        name: String,
        wanted: u8,
        /// The number of owners.
        n: u8,
    },
    /// The context was not made by this cluster for this key, or is older than two folds of its counter.
    #[error("invalid context: {0}")]
    BadContext(#[from] ContextError),
    /// The cursor is not from a listing of this bucket.
    #[error("invalid cursor: {0}")]
    BadCursor(#[from] CursorError),
    /// A delete, or a write with the condition `Unchanged`, came without a context. The delete of
    /// a counter needs the context of a get.
    #[error("a context is required: read the key first")]
    ContextRequired,
    /// A put would exceed the record's limit of siblings or bytes. The error carries the siblings to resolve.
    #[error(
        "the record would have {siblings} siblings (limit {siblings_max}) and {bytes} bytes (limit {bytes_max}): resolve its siblings"
    )]
    TooManySiblings {
        /// Siblings after the put.
        siblings: u64,
        siblings_max: u64,
        /// Bytes after the put.
        bytes: u64,
        bytes_max: u64,
        /// The existing siblings, or as many of them as fit a reply.
        values: Vec<Sibling>,
        /// A context that covers the returned siblings: a put with this context replaces them.
        context: Bytes,
    },
    /// Merged replicas have produced a record too large for one reply. The error carries some siblings to resolve.
    #[error(
        "{siblings} siblings of {bytes} bytes are over the reply limit of {bytes_max}: resolve the {} in this reply first",
        .values.len()
    )]
    RecordTooLarge {
        siblings: u64,
        bytes: u64,
        /// The limit of a reply.
        bytes_max: u64,
        /// The siblings that fit.
        values: Vec<Sibling>,
        /// A context that covers only the returned siblings.
        context: Bytes,
    },
    /// Too many requests are in flight; this request was not started.
    #[error("overloaded: try again in {retry_after_ms} ms")]
    Overloaded {
        /// Time to wait before a retry.
        retry_after_ms: u32,
    },
    /// The node is at its connection limit, and has refused a new connection or closed an idle connection.
    #[error("all {limit} client connections of the node are in use: try another node")]
    TooManyConnections { limit: u64 },
    /// The disk is full on the coordinator, or on so many owners that the put can't get its quorum.
    #[error("the disk of {node} is full: {free_bytes} bytes are free, and puts stop below {reserve_bytes}")]
    DiskFull {
        /// A node whose disk is full.
        node: NodeId,
        /// The node's free bytes. For a remote node, the value dates from the last time its disk crossed a watermark.
        free_bytes: u64,
        reserve_bytes: u64,
    },
    /// The node's clock offset is too large for the node to stamp last-writer-wins versions, or to forward a write.
    #[error("this node's clock is {offset_ms} ms off, over the limit of {limit_ms}")]
    ClockOff { offset_ms: u64, limit_ms: u64 },
    /// The stamp of a write is too far from the cluster time: the write was delayed, or the client's estimate of that
    /// time is wrong. A client that is still waiting resends the write with a new stamp, unless the stamp is too old and
    /// an earlier attempt is in doubt.
    #[error(
        "the write is stamped {offset_ms} ms from the time of the cluster, or before its bucket was created or truncated: stamp it again, unless an earlier attempt is in doubt"
    )]
    WrongStamp {
        /// The stamp minus the cluster time.
        offset_ms: i64,
        /// The cluster time, in milliseconds since 1970.
        time_ms: u64,
    },
    /// The node is not serving requests yet, or has stopped serving them.
    #[error("{node} is not serving: {cause}")]
    NotServing { node: NodeId, cause: String },
    /// Another live process has the same node id, and replies at that member's address.
    #[error(
        "{node} is running twice: {serving} is accepted, {refused} is refused; stop one of them, and give a new node its own id"
    )]
    DuplicateNode {
        node: NodeId,
        /// The bridge address of the accepted process.
        serving: String,
        /// The bridge address that the refused process announces.
        refused: String,
    },
    /// An operator has force-removed the sender from the cluster.
    #[error(
        "{node} was force-removed, as {by} reports: it keeps its data, but never serves again; start a new node with a new id and an empty directory"
    )]
    ForceRemoved {
        node: NodeId,
        /// The member that refuses the sender.
        by: NodeId,
        /// The lineage ids of the refusing member. The sender keeps running if its own lineage has forked separately.
        lineage: Vec<u64>,
    },
    /// A node has another value of a setting that must be the same on every node.
    #[error("the peer has {0}: this setting must be the same on every node")]
    SettingDiffers(#[from] SettingConflict),
    /// The replica could not take part in the write, and stored nothing.
    #[error("{node} did not store the record")]
    NotStored { node: NodeId },
    /// Too few owners are up, so the request was not sent to any owner.
    #[error("quorum unreachable: {required} required, and {up} of {owners} owners are up")]
    OwnersDown {
        /// Owners needed.
        required: u8,
        /// Owners that are up, the coordinator included.
        up: u8,
        /// The number of the key's owners.
        owners: u8,
    },
    /// Only fallbacks have replied to a read, and no fallback has the key. The key may exist on the owners.
    #[error("none of the key's {owners} owners has replied, and no fallback has the key: it may exist")]
    NoOwnerReplied {
        /// The number of the key's owners.
        owners: u8,
    },
    /// Too few of the requested owners can reply.
    #[error("quorum unreachable: {required} required, {acknowledged} acknowledged, {failed} failed")]
    QuorumUnreachable {
        /// Acknowledgements needed.
        required: u8,
        /// Acknowledgements received.
        acknowledged: u8,
        /// Owners that failed.
        failed: u8,
    },
    /// A last-writer-wins write has lost to a stored value with a later stamp. That value may be from an earlier write.
    #[error("a stored value has a later stamp: send the write again with the context of this error")]
    Outranked {
        /// A context for resending the write, so that the write wins over every version that its quorum had.
        context: Bytes,
        /// The cluster time, in milliseconds since 1970; zero if the node does not know it.
        time_ms: u64,
    },
    /// The deadline passed before enough replicas had replied.
    #[error("timed out after {waited_ms} ms: {required} required, {acknowledged} acknowledged")]
    TimedOut {
        /// Acknowledgements needed.
        required: u8,
        /// Acknowledgements received.
        acknowledged: u8,
        /// The timeout of the request, in milliseconds.
        waited_ms: u32,
    },
    /// No quorum of owners has seen all the writes that the request's context covers.
    #[error("the {asked} owners that replied have not seen everything that the context covers: try again")]
    NotCaughtUp {
        /// Owners that replied.
        asked: u8,
    },
    /// The store of the coordinator has failed.
    #[error("the store of {node} failed: {cause}")]
    StoreFailed { node: NodeId, cause: String },
    /// A bucket of that name exists with another policy.
    #[error("a bucket named {name:?} exists already")]
    BucketExists { name: String },
    /// The bucket policy is invalid.
    #[error("invalid bucket policy: {cause}")]
    BadBucket {
        /// The reason as text, with the relevant numbers.
        cause: String,
    },
    /// The layout can't change as requested.
    #[error("no change: {cause}")]
    LayoutRefused {
        /// The reason as text, with the relevant numbers.
        cause: String,
    },
    /// Some members may have voted for a change of the layout or the metadata, so the change may still take effect.
    #[error("the change is undecided: {cause}")]
    LayoutUndecided { cause: String },
    /// The shard or handler that was processing the request has restarted.
    #[error("{node} restarted the shard that held the request")]
    Restarted { node: NodeId },
    /// An extension failed while handling the request, or restarted before its reply.
    #[error("extension {extension} of {node} failed before its reply, and restarts")]
    CallLost { node: NodeId, extension: String },
    /// The sender has not begun with a TLS handshake, and the node serves only TLS.
    #[error("this port serves only TLS: connect with TLS and the cluster's CA certificate")]
    TlsRequired,
    /// The sender has not logged in, or its login has ended.
    #[error("not authenticated: {cause}")]
    Unauthenticated { cause: String },
    /// The user lacks a role.
    #[error("{user} needs the role {role} on {}", buckets(.bucket))]
    Forbidden {
        user: String,
        role: Role,
        /// The name of the bucket, or `*` for all buckets.
        bucket: String,
    },
    /// The change of a user is invalid.
    #[error("users are unchanged: {cause}")]
    BadUser { cause: String },
    /// The condition of a write does not hold.
    #[error("the condition failed: the key has {}", found(*exists, *version))]
    ConditionFailed {
        exists: bool,
        /// In a linearizable bucket, the version that the write has found; 0 for no value.
        #[serde(default)]
        version: Option<u64>,
        /// The value of that version, unless a retry finds it replaced.
        #[serde(default)]
        value: Option<Bytes>,
    },
    /// The operation does not fit the type of the bucket.
    #[error("a bucket of type {value_type} has no operation {operation}")]
    WrongType { value_type: ValueType, operation: String },
    /// The counter would leave the range of a signed 64-bit number.
    #[error("adding {delta} to {total} would overflow the counter")]
    CounterOverflow {
        /// The total as decimal text: concurrent increments may have taken it beyond 64 bits.
        total: String,
        delta: i64,
    },
    /// The set or map has reached its limit of elements, fields or bytes.
    #[error(
        "the set would have {elements} elements (limit {elements_max}) and {bytes} bytes (limit {bytes_max}): remove some"
    )]
    SetFull { elements: u64, elements_max: u64, bytes: u64, bytes_max: u64 },
    /// An earlier attempt of an increment may have been applied, so the increment is not applied again.
    #[error("the increment may or may not have been applied, and a retry could count it twice")]
    IncrementInDoubt,
    /// Only an ordered bucket lists keys by prefix or range.
    #[error("the bucket {name:?} is not ordered: create a bucket with `ordered` to list by prefix or range")]
    NotOrdered { name: String },
    /// The request depends on the time, and no majority of the members has agreed on the time since the node's start.
    #[error(
        "the key or the write has an expiry, and this node has no verified time: start a majority of the members, and correct their clocks"
    )]
    TimeUnverified,
    /// The cluster serves no data, and neither updates nor deletes a bucket, until its restore has ended.
    #[error(
        "the restore of the backup {backup} is unfinished: wait for it, or continue it with `cartwheel restore --resume`"
    )]
    Restoring { backup: String },
    /// The reply of another node does not decode. The request is not at fault, and may have been applied.
    #[error("a node has sent a reply that does not decode ({cause}): check that all nodes run the same version")]
    BadReply { cause: String },
    /// With TLS, the certificate of a decommissioned node opens no link.
    #[error("{node} has left the cluster: to bring it back, run `cartwheel cluster join {node}` and start it")]
    Decommissioned { node: NodeId },
    /// The request uses a feature of a protocol version that is not active yet.
    #[error(
        "{feature} needs cluster version {required}, and version {active} is active: upgrade all nodes, and run `cartwheel cluster upgrade`"
    )]
    VersionInactive { feature: String, required: u16, active: u16 },
    /// An increment in a linearizable bucket would pass its bound, or the range of a signed 64-bit number.
    #[error("adding {delta} to {total} would pass the bound of {bound}")]
    BoundExceeded { total: i64, delta: i64, bound: i64 },
    /// An increment in a linearizable bucket has found another kind of value.
    #[error("the value is not the decimal text of a signed 64-bit number: overwrite or delete it first")]
    NotAnInteger,
    /// A retry in a linearizable bucket has no valid timestamp, or the key has had too many writes since the first attempt.
    /// In any other bucket, the condition of a retry is false, and an earlier attempt may have written.
    #[error("an earlier attempt of the write may have been applied, and the key's record can no longer tell")]
    RetryTooLate,
    /// The request needs a linearizable bucket.
    #[error(
        "the bucket {name:?} is not linearizable: locks, bounds, and conditions on a version or a value need a bucket that was created with `--linearizable`"
    )]
    NotLinearizable { name: String },
    /// Only a bucket with a change feed can be watched.
    #[error("the bucket {name:?} has no change feed: run `cartwheel bucket update {name} --feed`")]
    NoFeed { name: String },
    /// A watch can't go on from its cursor without missing changes.
    #[error("the cursor {cause}: discard your copy and read all again, by a watch without a cursor")]
    StaleCursor { cause: String },
    /// The node's clients have sent more requests for a bucket than its rate limit allows. The request was not started.
    #[error(
        "the bucket {name:?} is limited to {limit} requests per second at each node: try again in {retry_after_ms} ms"
    )]
    RateLimited { name: String, limit: u32, retry_after_ms: u32 },
    /// The size of a bucket is over its quota, and the put would grow its record.
    #[error(
        "the bucket {name:?} has about {bytes} bytes, over its quota of {quota_bytes}: {}",
        advice_on_quota(.name)
    )]
    QuotaExceeded { name: String, bytes: u64, quota_bytes: u64 },
    /// Only a partitioned bucket has queries.
    #[error("the bucket {name:?} is not partitioned: a query needs a bucket that was created with `--partitioned`")]
    NotPartitioned { name: String },
    /// A key of a partitioned bucket has no `/`, or the partition key of a query has one.
    #[error(
        "a key of the bucket {name:?} is a partition key without '/', then '/', and a sort key, such as \"alice/order-7\""
    )]
    BadPartitionKey { name: String },
    /// A transaction or a snapshot read has no key, too many keys or bytes, or one key twice.
    #[error("invalid transaction: {cause}")]
    BadTransaction { cause: String },
    /// An item has failed, so the transaction has had no effect, and no retry with its request id will have one.
    #[error("the transaction has changed nothing because of its item {item}: {failure}")]
    TransactionFailed {
        /// The index of the item, from 0.
        item: u32,
        failure: ItemFailure,
    },
    /// This attempt of a transaction has ended before its commit, and has had no effect.
    #[error("the transaction was aborted before its commit ({cause}): send it again")]
    TransactionAborted { cause: String },
    /// The user has sent a transaction with this request id and other items within the last ten minutes.
    #[error("the request id belongs to another transaction of the last ten minutes: give each transaction its own id")]
    RequestIdReused,
    /// A write does not fit the DynamoDB table that the bucket is, or is an item's write to a bucket that is no table.
    #[error("the write is no valid item of a DynamoDB table {name:?}: {cause}")]
    NotAnItem { name: String, cause: String },
    /// The bucket has no history, or its history can't go on from the cursor or the time without missing changes.
    #[error("can't read the history of the bucket {name:?}: {cause}")]
    NotInHistory { name: String, cause: String },
    /// An error of a newer node, whose details this version can't decode.
    #[error("{message}")]
    Other { kind: ErrorKind, message: String },
}

fn found(exists: bool, version: Option<u64>) -> String {
    match version {
        _ if !exists => "no value".to_owned(),
        Some(version) => format!("the version {version}"),
        None => "a value that the condition does not allow".to_owned(),
    }
}

fn buckets(name: &str) -> String {
    match name {
        ALL_BUCKETS => "all buckets".to_owned(),
        name => format!("the bucket {name:?}"),
    }
}

/// Among the nodes' own buckets, only a history has a quota.
fn advice_on_quota(bucket: &str) -> &'static str {
    if bucket.starts_with('@') {
        "raise the quota of the bucket whose history it holds, or shorten that history"
    } else {
        "delete keys, or raise the quota"
    }
}

impl RequestError {
    /// `Malformed` for the decoding error of a request.
    pub fn malformed(error: crate::message::DecodeError) -> Self {
        Self::Malformed { kind: error.kind.0, cause: error.cause }
    }

    /// `BadReply` for the decoding error of a reply.
    pub fn bad_reply(error: crate::message::DecodeError) -> Self {
        Self::BadReply { cause: error.cause }
    }

    /// `ConditionFailed` in a bucket that is not linearizable.
    pub fn condition_failed(exists: bool) -> Self {
        Self::ConditionFailed { exists, version: None, value: None }
    }

    /// `Overloaded` with the default wait before a retry.
    pub fn overloaded() -> Self {
        Self::Overloaded { retry_after_ms: RETRY_AFTER_MS }
    }

    /// `DiskFull` for a node with this disk.
    pub fn disk_full(node: NodeId, disk: DiskUsage) -> Self {
        Self::DiskFull { node, free_bytes: disk.free_bytes, reserve_bytes: disk.reserve_bytes }
    }

    /// `TimedOut` for a request that needs a single reply.
    pub fn no_reply_within(wait: Duration) -> Self {
        Self::TimedOut { required: 1, acknowledged: 0, waited_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX) }
    }

    /// The bytes of the values that the error carries. Few errors carry values, but those errors are large.
    pub fn values_len(&self) -> usize {
        match self {
            Self::TooManySiblings { values, .. } | Self::RecordTooLarge { values, .. } => {
                values.iter().map(|sibling| sibling.value.len()).sum()
            }
            Self::ConditionFailed { value: Some(value), .. } => value.len(),
            _ => 0,
        }
    }
}
