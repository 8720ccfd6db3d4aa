//! Status, counters and hints of a node, and the ring.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::usage::BucketUsage;
use crate::counters::{CoordinatorCounters, OutcomeCounters, ReplicaCounters, ScrubCounters, TransactionCounters};
use crate::failure::{PeerState, Sickness};
use crate::keyspace::Keyspace;
use crate::node::{NodeId, StoreId};
use crate::store::DiskUsage;

/// Asks whether a node is fit for requests. The node replies without its disk or its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping {}

/// The reply to [`Ping`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pong {
    /// Whether the node has stalled in the last seconds, or reaches no majority. Clients should prefer other nodes.
    pub is_sick: bool,
}

/// Requests the status of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {}

/// The status of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StatusDescription {
    pub node: NodeId,
    pub store: StoreId,
    /// The version of the program.
    pub version: String,
    /// The cluster, in hex.
    pub cluster: String,
    pub epoch: u64,
    pub process_id: u32,
    /// User and system time of the whole process, in microseconds.
    pub cpu_us: u64,
    /// The file system of the data directory.
    pub file_system: String,
    /// The size of the node's store and the free space; `None` for a store without a disk.
    pub disk: Option<DiskUsage>,
    /// The offset of the node's clock; `None` until the first measurement.
    pub clock: Option<ClockStatus>,
    /// Milliseconds since the start.
    pub uptime_ms: u64,
    /// Restarts of all actors since the start.
    pub restarts: u64,
    /// The progress of a rebuild; `None` if the store is known to be complete.
    pub rebuild: Option<RebuildStatus>,
    /// One entry per shard.
    pub shards: Vec<ShardStatus>,
    /// One entry per peer.
    pub peers: Vec<PeerStatus>,
    /// One entry per extension.
    pub extensions: Vec<ExtensionStatus>,
    /// False while the node starts or drains.
    pub is_serving: bool,
    /// Whether the node's configuration files have changed, so that the node would not start again.
    pub has_bad_configuration: bool,
    /// Whether the node refuses requests for linearizable buckets: it is the only member of its layout, and has heard
    /// from none of its seeds.
    pub awaits_seed: bool,
    /// Whether the node has founded its cluster alone, and has no `node.seed`.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub lacks_seed: bool,
    /// The buckets for which the node refuses puts with `QuotaExceeded`.
    pub over_quota: Vec<String>,
    /// `None` without TLS.
    pub tls: Option<TlsStatus>,
    /// The settings that must be equal on all nodes, each with its name and value. Secrets appear only as digests.
    #[serde(default)]
    pub shared_settings: Vec<(String, String)>,
    /// The sickness that the node has found in itself for five seconds. `network` and `no_quorum` may be the fault of
    /// its peers.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub sickness: Option<Sickness>,
    /// Whether the node is sick, and its disk takes longer than requests wait.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub is_disk_hung: bool,
    /// Left out until the node has had a part in a transaction or a snapshot read.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub transactions: TransactionCounters,
    /// Left out if the Redis port has nothing to report.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub redis: RedisStatus,
    /// Up to 16 DynamoDB tables whose indexer is this node, and has been behind for 30 seconds or more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub lagging_indexes: Vec<LaggingIndexes>,
    /// Up to 16 histories whose drainer is this node, and has been behind for 30 seconds or more.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub lagging_histories: Vec<super::history::LaggingHistory>,
}

/// The global indexes of a table, which may lack items while their indexer is behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LaggingIndexes {
    pub table: String,
    /// Empty if only the expiries of a new time to live are behind.
    pub indexes: Vec<String>,
    /// The time for which the indexer has not caught up with the table's change feed.
    pub lag_ms: u64,
    /// Whether the indexer reads the whole table for a new index or time to live.
    pub is_backfilling: bool,
    /// The error of the indexer's last step, if that has failed.
    pub error: Option<String>,
}

/// What the Redis port of a node has met that may break an application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RedisStatus {
    /// The commands that the node has refused in the last 15 minutes, in lower case.
    pub refused_commands: Vec<String>,
    /// Up to 16 collections that were written through this node, and have at least 80 % of their limit.
    pub large_collections: Vec<LargeCollection>,
    /// The commands that have run key by key in the last 15 minutes, since they were too large for a transaction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub non_atomic_commands: Vec<String>,
}

/// A Redis hash, set, list or sorted set that is near its limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LargeCollection {
    pub database: u8,
    /// The first 128 bytes of the key, as text.
    pub key: String,
    /// The size that counts against the limit.
    pub bytes: u64,
    pub limit: u64,
}

/// The state of a node's TLS files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TlsStatus {
    /// Whether the node's certificate has expired, or all its CAs have.
    pub has_expired: bool,
    /// Whether the files have changed and can't be used, so that the node would not start again.
    pub has_bad_files: bool,
    /// Whether the certificate lacks the host of the node's address for clients, so that clients refuse the node.
    pub lacks_host: bool,
    /// Whether `tls.mode` still admits connections without TLS and without a login.
    pub accepts_plaintext: bool,
}

/// Requests the status of every member that has not left, which the replying node fetches over its links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {}

/// One member's part of a [`Survey`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberStatus {
    pub node: NodeId,
    /// `None` if the member did not reply.
    pub status: Option<StatusDescription>,
}

/// The offset of a node's wall clock from the cluster time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClockStatus {
    /// The clock offset in milliseconds, after subtracting the uncertainty caused by round-trip times.
    pub offset_ms: u64,
    /// Whether the clock is ahead of the cluster time.
    pub is_ahead: bool,
    /// The offset over which the node refuses to stamp writes.
    pub limit_ms: u64,
}

/// The status of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ShardStatus {
    pub shard: u16,
    /// Milliseconds since the shard's coordinator reported these stats. A blocked shard stops reporting.
    pub reported_ms: u64,
    /// Requests in flight.
    pub operations: u64,
    /// Records in memory that wait for the committer.
    pub unwritten: u64,
    /// The origin under which the shard issues dots, in hex.
    pub origin: String,
    /// Requests that the shard has answered since the node's start.
    pub answered: u64,
    /// Requests refused with `Overloaded`.
    pub overloaded: u64,
    /// Records whose checksum was wrong.
    pub corrupt: u64,
    /// Hints recorded since the start: writes that an owner has missed.
    pub hinted: u64,
    /// Records delivered by hinted handoff since the start. One record may cover many missed writes of a key.
    pub handed_off: u64,
}

/// A peer as seen from the replying node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerStatus {
    pub node: NodeId,
    /// The peer's address for nodes.
    pub bridge: String,
    /// The number of links to the peer that are up.
    pub links_up: u16,
    /// The number of links to the peer, up or down.
    pub links: u16,
    /// Replica requests in flight to the peer.
    pub in_flight: u64,
    /// The peer's state: the worst state that any shard of the replying node sees.
    pub state: PeerState,
    /// The time since the last change of state, in milliseconds.
    pub state_ms: u64,
    /// The reason for the state, in words.
    pub cause: String,
    /// How often the peer went down since the replying node started.
    pub outages: u32,
}

/// The status of an extension.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExtensionStatus {
    pub name: String,
    /// Restarts since the node started.
    pub restarts: u64,
    pub state: ExtensionState,
    /// For how long the slowest share of the consumed change feed has been behind at this node; `None` if the extension
    /// consumes no feed.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub lag_ms: Option<u64>,
}

/// State of an extension.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ExtensionState {
    /// The extension is running, and reports these names and values, ordered by name.
    Shown(Vec<(String, String)>),
    /// The extension did not reply in time.
    Silent,
    /// The extension has failed and restarts after a delay.
    BackingOff {
        /// The whole delay before the restart.
        delay_ms: u64,
        cause: String,
    },
    /// The extension has failed too often, and stays stopped until the node restarts.
    Ended { cause: String },
    /// The extension consumes a change feed, and has made no progress for this long.
    Stalled { for_ms: u64, cause: String },
}

/// Requests members and ownership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ring {}

/// Members and ownership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RingDescription {
    pub epoch: u64,
    pub partitions: u32,
    /// The members, by id.
    pub members: Vec<MemberDescription>,
    /// The owners of each partition, in order of preference.
    pub owners: Vec<Vec<NodeId>>,
    /// The keyspaces that have buckets. Left out while each keyspace has the replicas of its number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub keyspaces: Vec<KeyspaceOwners>,
}

/// The owners of one keyspace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyspaceOwners {
    pub keyspace: Keyspace,
    /// The number of owners at the front of each preference list.
    pub n: u8,
    /// The preference list of each partition; empty if the keyspace uses the lists of the ring.
    pub owners: Vec<Vec<NodeId>>,
}

impl RingDescription {
    /// The preference list of each partition of a keyspace, and its n: the first n nodes of a list are the owners.
    pub fn preference_lists(&self, keyspace: Keyspace) -> (&[Vec<NodeId>], u8) {
        match self.keyspaces.iter().find(|described| described.keyspace == keyspace) {
            None => (&self.owners, keyspace.initial_n()),
            Some(described) if described.owners.is_empty() => (&self.owners, described.n),
            Some(described) => (&described.owners, described.n),
        }
    }

    /// The owners of a partition's keys in a keyspace, in order of preference; none for an unknown partition.
    pub fn owners_of(&self, partition: usize, keyspace: Keyspace) -> &[NodeId] {
        let (lists, n) = self.preference_lists(keyspace);
        lists.get(partition).map_or(&[], |list| &list[..list.len().min(n.into())])
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberDescription {
    pub node: NodeId,
    /// The member's address for clients.
    pub client: String,
    /// The member's address for nodes.
    pub bridge: String,
    /// The member's zone in the layout, used for quorums by zone; empty if the member has no zone.
    pub zone: String,
}

/// Requests the owners of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Locate {
    pub bucket: String,
    pub key: Bytes,
}

/// The partition and the owners of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Located {
    /// The hash of bucket id and key.
    pub hash: u64,
    pub partition: u16,
    /// The owners in order of preference.
    pub owners: Vec<MemberDescription>,
}

impl StatusDescription {
    /// Whether the node refuses some reads because its store is rebuilding.
    pub fn lacks_slices(&self) -> bool {
        self.rebuild.is_some_and(|rebuild| rebuild.missing_slices > 0)
    }
}

/// A rebuilding store: it refuses reads of a slice until it has copied the slice from other owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RebuildStatus {
    /// Zero if the store serves all reads, but is not yet known to be complete.
    pub missing_slices: u64,
    /// The number of slices that the node owns.
    pub slices: u64,
}
/// Requests the hints that a node keeps for other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hints {}

/// The hints that a node keeps for other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HintsDescription {
    pub node: NodeId,
    /// Milliseconds since the hints were counted; `None` until the first count after a start.
    pub counted_ms: Option<u64>,
    /// One entry for each owner with pending hints, or with deliveries since the start.
    pub owners: Vec<HintsForOwner>,
}

/// The hints for one owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HintsForOwner {
    pub owner: NodeId,
    /// The number of records that the owner has missed.
    pub hints: u64,
    /// The bytes of the owner's hints, not including the hinted records.
    pub bytes: u64,
    /// Milliseconds since the owner's oldest hint was recorded.
    pub oldest_ms: Option<u64>,
    /// Records delivered since the start.
    pub delivered: u64,
    /// Records delivered per second, over the last ten seconds.
    pub per_second: u64,
    /// Milliseconds until all hints are delivered at the current rate; `None` while no hints are being delivered.
    pub eta_ms: Option<u64>,
    /// Slices that wait for anti-entropy, since their hints would have exceeded the quota.
    pub dirty_slices: u64,
}

/// Requests the counters of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {}

/// The counters of a node since its start, and its hints and peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CountersDescription {
    pub node: NodeId,
    pub coordinators: CoordinatorCounters,
    pub replicas: ReplicaCounters,
    /// The contents of the node's store; `None` until the scrub has completed one pass.
    pub scrubbed: Option<ScrubCounters>,
    /// The origins in the node's longest slice clock, as of its last anti-entropy exchange.
    pub slice_clock_origins: u64,
    /// The size of the node's store and the free space; `None` for a store without a disk.
    pub disk: Option<DiskUsage>,
    /// The list requests of clients, by outcome.
    pub lists: OutcomeCounters,
    /// The requests of watches, by outcome.
    pub watches: OutcomeCounters,
    /// One entry per bucket, those with a quota or a rate limit first.
    pub buckets: Vec<BucketUsage>,
    /// Restarts by the name of the actor.
    pub restarts: Vec<(String, u64)>,
    pub gossip_rounds: u64,
    /// One entry for each owner with pending hints, or with deliveries since the start.
    pub hints: Vec<HintsForOwner>,
    /// One entry per peer.
    pub peers: Vec<PeerStatus>,
    /// Left out until the node has had a part in a transaction or a snapshot read.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub transactions: TransactionCounters,
}
