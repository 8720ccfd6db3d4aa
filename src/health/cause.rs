//! The causes of a verdict, each with what to do.

use serde::Serialize;

use crate::message::client::ClockStatus;
use crate::node::NodeId;
use crate::store::{DiskPressure, DiskUsage};

/// One thing that is wrong with a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// Some keys have too few owners that serve them.
    NoQuorum {
        /// The partitions of these keys.
        partitions: usize,
        /// All partitions.
        of_partitions: usize,
        /// The names of their buckets.
        buckets: Vec<String>,
    },
    /// A node with data does not reply.
    Down { node: NodeId },
    /// A node replies to clients, and not to its peers.
    Unreachable {
        node: NodeId,
        /// The peers that can't connect to it.
        from: Vec<NodeId>,
    },
    /// A node was given up, and the layout still has it.
    RemovedOwner { node: NodeId },
    /// The open change of the layout waits for a node that is down or removed.
    ChangeWaits {
        node: NodeId,
        /// The epoch of the change.
        epoch: u64,
        /// Whether the node never comes back.
        is_removed: bool,
    },
    /// A node gets what its store lacks from the other owners.
    Rebuilding { node: NodeId },
    /// The free space of a node is below a watermark.
    DiskPressure {
        node: NodeId,
        /// Its free space and its reserve.
        disk: DiskUsage,
    },
    /// The clock of a node is off by more than the limit.
    ClockOff {
        node: NodeId,
        /// Offset and limit.
        clock: ClockStatus,
    },
    /// A shard of a node has stopped reporting.
    Blocked { node: NodeId },
    /// An extension waits for its restart, or has ended.
    ExtensionFailed {
        node: NodeId,
        extension: String,
        cause: String,
    },
}

impl Cause {
    /// The fact, with its numbers.
    pub fn message(&self) -> String {
        match self {
            Self::NoQuorum {
                partitions,
                of_partitions,
                buckets,
            } => {
                let buckets = buckets.join(", ");
                format!(
                    "{partitions} of {of_partitions} partitions have too few owners for the buckets: {buckets}"
                )
            }
            Self::Down { node } => format!("{node} is down"),
            Self::Unreachable { node, from } => {
                let from: Vec<String> = from.iter().map(NodeId::to_string).collect();
                format!("{node} runs, but {} can't connect to it", from.join(", "))
            }
            Self::RemovedOwner { node } => {
                format!("{node} was removed, and its partitions lack a copy")
            }
            Self::ChangeWaits {
                node,
                epoch,
                is_removed,
            } => {
                let state = if *is_removed {
                    "was removed"
                } else {
                    "is down"
                };
                format!("the change to epoch {epoch} waits for {node}, which {state}")
            }
            Self::Rebuilding { node } => {
                format!("{node} is being rebuilt, and refuses reads of what it lacks")
            }
            Self::DiskPressure { node, disk } => disk_message(*node, disk),
            Self::ClockOff { node, clock } => {
                let ClockStatus {
                    offset_ms,
                    is_ahead,
                    limit_ms,
                } = *clock;
                let side = if is_ahead { "ahead" } else { "behind" };
                format!(
                    "the clock of {node} is {offset_ms} ms {side}, over the limit of {limit_ms} ms"
                )
            }
            Self::Blocked { node } => format!("a shard of {node} is blocked"),
            Self::ExtensionFailed {
                node,
                extension,
                cause,
            } => format!("extension {extension} of {node} has failed: {cause}"),
        }
    }

    /// What an operator can do about it.
    pub fn advice(&self) -> &'static str {
        match self {
            Self::NoQuorum { .. } => {
                "Mend the other causes: requests for these keys fail, or miss stored values."
            }
            Self::Down { .. } => {
                "Start it. If it is lost for good, see `cartwheel cluster remove --help`."
            }
            Self::Unreachable { .. } => {
                "Check its setting node.bridge, and the network between these nodes."
            }
            Self::RemovedOwner { .. } => {
                "Run `cartwheel cluster commit` once no other change is open."
            }
            Self::ChangeWaits {
                is_removed: false, ..
            } => "Start or remove it; until the copy ends, `cartwheel cluster cancel` also helps.",
            Self::ChangeWaits {
                is_removed: true, ..
            } => "Take the change back with `cartwheel cluster cancel`.",
            Self::Rebuilding { .. } => {
                "Keep the other owners running, and wait: `cartwheel status` shows the time left."
            }
            Self::DiskPressure { .. } => {
                "Free or add disk space, delete keys, or let another node join."
            }
            Self::ClockOff { .. } => {
                "Correct its clock (NTP): until then it refuses last-writer-wins writes."
            }
            Self::Blocked { .. } => "Check its disk and its log, and restart it.",
            Self::ExtensionFailed { .. } => {
                "Read the node's log: an extension that has ended starts again with its node."
            }
        }
    }
}

fn disk_message(node: NodeId, disk: &DiskUsage) -> String {
    let refused = if disk.pressure() < DiskPressure::Full {
        "transfers and hints"
    } else {
        "puts"
    };
    let (free, reserve) = (disk.free_bytes >> 20, disk.reserve_bytes >> 20);
    format!(
        "{node} refuses {refused}: {free} MiB of disk are free, with a reserve of {reserve} MiB"
    )
}
