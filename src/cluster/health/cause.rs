//! The causes of a health verdict, each with advice for the operator.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::gossip::failure::Sickness;
use crate::message::client::{ClockStatus, LaggingHistory, LaggingIndexes, LargeCollection};
use crate::node::NodeId;
use crate::store::{DiskPressure, DiskUsage};

/// One thing that is wrong with a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// Some keys have too few owners that serve them.
    NoQuorum {
        /// The number of partitions with unavailable keys.
        partitions: usize,
        of_partitions: usize,
        /// The names of the buckets with unavailable keys.
        buckets: Vec<String>,
    },
    /// A restore has begun and not ended, so the cluster refuses requests for data.
    Restoring { backup: String },
    /// A majority of the owners of some linearizable keys has lost its data, so these keys are refused.
    LostMajority { buckets: Vec<String> },
    /// The only member of a layout has heard from none of its seeds, and refuses requests for linearizable buckets.
    AwaitsSeed { node: NodeId },
    /// Too few members are up to change the layout or the metadata.
    NoMajority { up: usize, required: usize },
    /// A node with data does not reply.
    Down { node: NodeId },
    /// A node replies to clients, but not to its peers.
    Unreachable {
        node: NodeId,
        /// The peers that can't connect to the node.
        from: Vec<NodeId>,
    },
    /// A node runs, but its disk, its CPU or its links have been much worse than those of its peers for five seconds.
    Sick { node: NodeId, sickness: Sickness },
    /// A node was force-removed, and is still in the layout.
    RemovedOwner { node: NodeId },
    /// The open layout change waits for a node that is down or force-removed.
    ChangeWaits { node: NodeId, epoch: u64, is_removed: bool },
    /// A node is rebuilding its store from the other owners.
    Rebuilding { node: NodeId },
    /// The free disk space of a node is below a watermark.
    DiskPressure { node: NodeId, disk: DiskUsage },
    /// The clock of a node is off by more than the limit.
    ClockOff { node: NodeId, clock: ClockStatus },
    /// A setting that must be equal on all nodes has several values, here with the nodes of each.
    SettingDiffers { setting: String, values: BTreeMap<String, Vec<NodeId>> },
    /// An operator has paused a background job. The job stays paused across restarts.
    JobPaused { job: &'static str },
    /// A node's certificate or CA has expired, so new connections to the node fail.
    CertificateExpired { node: NodeId },
    /// A node's certificate lacks the host of its address for clients, so clients refuse the node.
    CertificateLacksHost { node: NodeId },
    /// A running node would not start again with its current files.
    WouldNotStart {
        node: NodeId,
        /// `configuration` or `TLS files`.
        files: &'static str,
    },
    /// A shard of a node has stopped reporting.
    Blocked { node: NodeId },
    /// An extension is waiting to be restarted, or has stopped.
    ExtensionFailed { node: NodeId, extension: String, cause: String },
    /// An extension makes no progress in the change feed that it consumes.
    ExtensionStalled { node: NodeId, extension: String, cause: String },
    /// An extension makes progress in its change feed, but has not caught up for a minute or more.
    ExtensionLagging { node: NodeId, extension: String, lag_ms: u64 },
    /// A notice: the nodes run different programs, here with the nodes of each.
    MixedVersions { versions: BTreeMap<String, Vec<NodeId>> },
    /// A notice: a node speaks a cluster version that is not active.
    UpgradePending { active: u16, newest: u16 },
    /// A notice: a member lacks an extension that other members run.
    ExtensionMissing { node: NodeId, extension: String },
    /// A node can't resolve abandoned transactions, whose keys stay blocked.
    StuckTransactions { node: NodeId, transactions: u64 },
    /// A notice: the sole founder of a grown cluster has no seed, so it would not detect a start from an old snapshot.
    FounderLacksSeed { node: NodeId },
    /// A notice: a bucket refuses puts.
    OverQuota { bucket: String },
    /// A notice: a node with TLS still admits clients without a login.
    AcceptsPlaintext { node: NodeId },
    /// A notice: the members are too many for even shares of the partitions.
    FewPartitions { partitions: u32, members: u32 },
    /// A notice: a node has refused these Redis commands in the last 15 minutes.
    RefusedCommands { node: NodeId, commands: Vec<String> },
    /// A notice: a node has run these Redis commands key by key in the last 15 minutes, and not as a transaction.
    NonAtomicCommands { node: NodeId, commands: Vec<String> },
    /// A notice: a Redis collection is near its limit.
    LargeCollection(LargeCollection),
    /// The indexer of a DynamoDB table is behind. A backfill that makes progress is only a notice.
    LaggingIndexes(LaggingIndexes),
    /// The drainer of a history is behind.
    LaggingHistory(LaggingHistory),
}

impl Cause {
    pub fn message(&self) -> String {
        match self {
            Self::NoQuorum { partitions, of_partitions, buckets } => {
                quorum_message(*partitions, *of_partitions, buckets)
            }
            Self::NoMajority { up, required } => {
                format!("layout, buckets and users can't change: {required} members are a majority, and {up} are up")
            }
            Self::LostMajority { buckets } => loss_message(buckets),
            Self::Restoring { backup } => format!("the restore of the backup {backup} is unfinished"),
            Self::AwaitsSeed { node } => {
                format!("{node} is the only member, and refuses linearizable buckets until it hears from a seed")
            }
            Self::Down { node } => format!("{node} is down"),
            Self::Unreachable { node, from } => format!("{node} runs, but {} can't connect to it", listed(from)),
            Self::Sick { node, sickness } => format!("{node} is sick: {}", symptom(*sickness)),
            Self::RemovedOwner { node } => format!("{node} was removed, and its partitions lack a replica"),
            Self::ChangeWaits { node, epoch, is_removed } => {
                let state = if *is_removed { "was removed" } else { "is down" };
                format!("the change to epoch {epoch} waits for {node}, which {state}")
            }
            Self::Rebuilding { node } => {
                format!("{node} is being rebuilt, and refuses reads of its missing slices")
            }
            Self::DiskPressure { node, disk } => disk_message(*node, disk),
            Self::ClockOff { node, clock } => clock_message(*node, *clock),
            Self::SettingDiffers { setting, values } => format!("the setting {setting} differs: {}", by_node(values)),
            Self::JobPaused { job } => format!("the background job {job} is paused on all nodes"),
            Self::CertificateLacksHost { node } => format!("the certificate of {node} lacks the host of its address"),
            Self::CertificateExpired { node } => format!("the certificate or the CA of {node} has expired"),
            Self::WouldNotStart { node, files } => {
                format!("{node} would not start again: it can't load its {files}")
            }
            Self::ExtensionStalled { node, extension, cause } => {
                format!("extension {extension} of {node} makes no progress in its feed: {cause}")
            }
            Self::ExtensionLagging { node, extension, lag_ms } => {
                format!("extension {extension} of {node} has been behind its feed for {} s", lag_ms / 1000)
            }
            Self::MixedVersions { versions } => format!("the nodes run mixed versions: {}", by_node(versions)),
            Self::UpgradePending { active, newest } => {
                format!("cluster version {active} is active, and upgraded nodes speak version {newest}")
            }
            Self::ExtensionMissing { node, extension } => format!("{node} lacks the extension {extension}"),
            Self::StuckTransactions { node, transactions } => {
                format!("{node} can't resolve {transactions} abandoned transaction(s), whose keys are blocked")
            }
            Self::FounderLacksSeed { node } => format!("{node} has founded the cluster alone, and has no node.seed"),
            Self::OverQuota { bucket } => format!("the bucket {bucket} is over its quota, and refuses puts"),
            Self::AcceptsPlaintext { node } => format!("{node} still accepts plaintext clients, as admins"),
            Self::FewPartitions { partitions, members } => {
                format!("{members} members have outgrown {partitions} partitions, so their shares are uneven")
            }
            Self::RefusedCommands { node, commands } => commands_message(*node, "refused Redis commands", commands),
            Self::NonAtomicCommands { node, commands } => {
                commands_message(*node, "run Redis commands key by key", commands)
            }
            Self::LargeCollection(LargeCollection { database, key, bytes, limit }) => {
                format!("the key {key:?} of the Redis database {database} has {bytes} of at most {limit} bytes")
            }
            Self::LaggingIndexes(lagging) => lag_message(lagging),
            Self::LaggingHistory(lagging) => history_message(lagging),
            Self::Blocked { node } => format!("a shard of {node} is blocked"),
            Self::ExtensionFailed { node, extension, cause } => {
                format!("extension {extension} of {node} has failed: {cause}")
            }
        }
    }

    pub fn advice(&self) -> &'static str {
        match self {
            Self::NoQuorum { .. } => "Fix the other causes: requests for these keys fail, or miss stored values.",
            Self::LostMajority { .. } => {
                "Stop all holders of locks, and run `cartwheel cluster accept-data-loss`; or restore a backup."
            }
            Self::Restoring { .. } => "Wait for `cartwheel restore`. If it has stopped, run it again with --resume.",
            Self::NoMajority { .. } => {
                "Start the members. If they are permanently lost, see `cartwheel cluster commit --help`."
            }
            Self::AwaitsSeed { .. } => {
                "Start a node in node.seed. If the cluster has only this node, remove node.seed and restart the node."
            }
            Self::Down { .. } => "Start the node. If it is permanently lost, see `cartwheel cluster remove --help`.",
            Self::Unreachable { .. } => "Check the node's setting node.bridge, and the network between these nodes.",
            Self::Sick { sickness, .. } => match sickness {
                Sickness::Disk => "Check the node's disk for errors, throttling and other users, or replace the disk.",
                Sickness::Cpu => "Check the node's machine for a CPU quota, steal time, swapping and busy processes.",
                Sickness::Network => "Check the node's network for packet loss and for a saturated link.",
                Sickness::NoQuorum => "Check the node's firewall, routes and DNS, and its log for TLS errors.",
            },
            Self::RemovedOwner { .. } => "Run `cartwheel cluster commit` once no other change is open.",
            Self::ChangeWaits { is_removed: false, .. } => {
                "Start or remove the node, or run `cartwheel cluster cancel` during transfers."
            }
            Self::ChangeWaits { is_removed: true, .. } => "Cancel the layout change with `cartwheel cluster cancel`.",
            Self::Rebuilding { .. } => "Keep the other owners running, and wait: `cartwheel jobs` shows the time left.",
            Self::DiskPressure { .. } => "Free or add disk space, delete keys, or let another node join.",
            Self::ClockOff { .. } => "Correct the node's clock (NTP): until then it refuses last-writer-wins writes.",
            Self::SettingDiffers { .. } => {
                "Give all nodes the same value, and restart the changed nodes one at a time."
            }
            Self::JobPaused { .. } => "Run `cartwheel jobs resume KIND` once the pause has served its purpose.",
            Self::CertificateLacksHost { .. } => "Issue a certificate with that host: see `cartwheel cert node`.",
            Self::CertificateExpired { .. } => "Renew the certificate with `cartwheel cert node`, or replace the CA.",
            Self::WouldNotStart { .. } => "Correct the files: `cartwheel check-config` on that node names the fault.",
            Self::ExtensionStalled { .. } => {
                "Fix the cause within the retention, or the extension reads all keys of a feed again, or misses changes of a history."
            }
            Self::ExtensionLagging { .. } => "Wait if it follows an import or a first start; or slow the writers down.",
            Self::MixedVersions { .. } => "Finish the rolling upgrade, or roll it back.",
            Self::UpgradePending { .. } => {
                "Once all nodes are upgraded, run `cartwheel cluster upgrade`; no rollback follows."
            }
            Self::ExtensionMissing { .. } => {
                "If the extension consumes a feed, run it on this node too: no other node takes this node's shares."
            }
            Self::FounderLacksSeed { .. } => {
                "Set its node.seed to another node, and restart it: started from an old snapshot, it would serve old data."
            }
            Self::OverQuota { .. } => "Delete keys, or run `cartwheel bucket update NAME --quota SIZE`.",
            Self::StuckTransactions { .. } => {
                "Start the nodes that are down: a transaction needs a majority of the owners of its record and its keys."
            }
            Self::AcceptsPlaintext { .. } => "Finish the move to TLS: its last step sets tls.mode to required.",
            Self::FewPartitions { .. } => {
                "Grow by larger nodes, or restore a backup into a cluster from `cluster init --expected-nodes`."
            }
            Self::RefusedCommands { .. } => {
                "Each was unknown, or over a limit or unsupported as sent. Check the application: some libraries hide errors."
            }
            Self::NonAtomicCommands { .. } => {
                "Atomicity ends at 1000 keys or 8 MiB. `--redis-atomicity strict` refuses such writes, except DEL."
            }
            Self::LargeCollection(_) => "Trim or split the collection: at its limit, writes that add to it fail.",
            Self::LaggingIndexes(_) => "Fix the error if there is one, or wait: the indexes may lack some items.",
            Self::LaggingHistory(_) => "Fix the error if there is one, or wait: busy keys may refuse writes meanwhile.",
            Self::Blocked { .. } => "Check the node's disk and log, and restart the node.",
            Self::ExtensionFailed { .. } => "Read the node's log: an ended extension restarts only with its node.",
        }
    }
}

fn symptom(sickness: Sickness) -> &'static str {
    match sickness {
        Sickness::Disk => "its disk hangs, or is much slower than those of its peers",
        Sickness::Cpu => "its process pauses, or is starved of CPU",
        Sickness::Network => "its network links stall",
        Sickness::NoQuorum => "its network links reach no majority of the members",
    }
}

fn quorum_message(partitions: usize, of_partitions: usize, buckets: &[String]) -> String {
    format!("{partitions} of {of_partitions} partitions have too few owners for the buckets: {}", buckets.join(", "))
}

fn loss_message(buckets: &[String]) -> String {
    format!("most owners of some keys have lost their data, so these buckets refuse those keys: {}", buckets.join(", "))
}

fn clock_message(node: NodeId, ClockStatus { offset_ms, is_ahead, limit_ms }: ClockStatus) -> String {
    let side = if is_ahead { "ahead" } else { "behind" };
    format!("the clock of {node} is {offset_ms} ms {side}, over the limit of {limit_ms} ms")
}

fn disk_message(node: NodeId, disk: &DiskUsage) -> String {
    let refused = if disk.pressure() < DiskPressure::Full { "transfers and hints" } else { "puts" };
    let (free, reserve) = (disk.free_bytes >> 20, disk.reserve_bytes >> 20);
    format!("{node} refuses {refused}: {free} MiB of disk are free, with a reserve of {reserve} MiB")
}

fn by_node(values: &BTreeMap<String, Vec<NodeId>>) -> String {
    let values = values.iter().map(|(value, nodes)| format!("{value} on {}", listed(nodes)));
    Vec::from_iter(values).join("; ")
}

fn lag_message(LaggingIndexes { table, indexes, lag_ms, is_backfilling, error }: &LaggingIndexes) -> String {
    let subject = if indexes.is_empty() { "time to live".to_owned() } else { format!("index {}", indexes.join(", ")) };
    let state = if *is_backfilling { "has been backfilling" } else { "has lagged" };
    let message = format!("the {subject} of the table {table} {state} for {} s", lag_ms / 1000);
    match error {
        Some(error) => format!("{message}: {error}"),
        None => message,
    }
}

fn history_message(LaggingHistory { bucket, lag_ms, error }: &LaggingHistory) -> String {
    let message = format!("the history of the bucket {bucket} has lagged for {} s", lag_ms / 1000);
    match error {
        Some(error) => format!("{message}: {error}"),
        None => message,
    }
}

fn commands_message(node: NodeId, deed: &str, commands: &[String]) -> String {
    format!("{node} has {deed} in the last 15 minutes: {}", commands.join(", ").to_uppercase())
}

fn listed(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
}
