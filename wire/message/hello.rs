//! Handshake: the first frame of every connection and its reply.

use serde::{Deserialize, Serialize};

use super::client::Login;
use crate::fixed_settings::FixedSettings;
use crate::layout::Growth;
use crate::node::{IncarnationId, NodeId, StoreId};
use crate::store::StoreAge;
use crate::version::Generation;

/// The protocol versions that this build speaks. A release that changes a message raises `max`, and keeps `min` for as
/// long as rolling upgrades need the old version.
pub const PROTOCOL_VERSIONS: VersionRange = VersionRange { min: 1, max: 4 };

/// The cluster versions in which this build can be a node: its own, and that of the last release for a rolling upgrade.
/// The data directory of an older cluster is migrated. Clients may still speak protocol version 1.
pub const CLUSTER_VERSIONS: VersionRange = VersionRange { min: PROTOCOL_VERSIONS.max - 1, ..PROTOCOL_VERSIONS };

/// The cluster version of release 2.0, with promises for conditional writes, lost slices, the JSON types of a map's
/// values, and the times at which users were deleted.
pub const VERSION_OF_2_0: u16 = 4;

/// Protocol versions, both ends included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VersionRange {
    pub min: u16,
    pub max: u16,
}

impl VersionRange {
    /// The newest version in both ranges.
    pub fn negotiate(self, other: Self) -> Option<u16> {
        Some(self.max.min(other.max)).filter(|newest| *newest >= self.min.max(other.min))
    }
}

impl Default for VersionRange {
    fn default() -> Self {
        PROTOCOL_VERSIONS
    }
}

impl std::fmt::Display for VersionRange {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{} to {}", self.min, self.max)
    }
}

/// Identifies the sender. A node replies to no other request on a connection before the `Hello`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The protocol versions that the sender speaks.
    pub versions: VersionRange,
    /// The expected cluster; a client may omit it.
    #[serde(with = "serde_bytes")]
    pub cluster: Option<Vec<u8>>,
    pub peer_kind: PeerKind,
    /// The user's name and password. Without a login, the sender's certificate names the user or the node.
    #[serde(default)]
    pub login: Option<Login>,
}

/// Sender of a handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerKind {
    /// A client, with a name of its choice for logs, at most 255 bytes.
    Client(String),
    /// A node of the cluster.
    Node {
        node: NodeId,
        store: StoreId,
        /// The sender's incarnation, which distinguishes two live processes with one node id.
        incarnation: IncarnationId,
        /// The sender's address for nodes, for the error about two live incarnations.
        address: String,
        /// The index of this link among the sender's links to the receiver.
        lane: u16,
        /// Settings that have to be the same on every node.
        settings: FixedSettings,
        /// Whether the sender's store may lack writes.
        state: RebuildState,
        /// The last age of the receiver's store that the sender has seen.
        remembered: Option<StoreAge>,
        /// The newest generation of origins that the sender knows.
        generation: Generation,
        /// The last growth in the sender's layout.
        growth: Option<Growth>,
    },
}

/// The reply to [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The protocol version of this connection: the newest that both sides speak.
    pub version: u16,
    #[serde(with = "serde_bytes")]
    pub cluster: Vec<u8>,
    pub node: NodeId,
    pub store: StoreId,
    pub incarnation: IncarnationId,
    /// The most requests in flight on this connection. At this limit the node stops reading from the socket.
    pub credits: u32,
    /// The longest frame that the node accepts.
    pub frame_limit: u32,
    /// Whether the sender's store may lack writes.
    pub state: RebuildState,
    /// The last age of the receiver's store that the sender has seen; `None` for a client.
    pub remembered: Option<StoreAge>,
    /// The newest generation of origins that the sender knows.
    pub generation: Generation,
    /// The cluster time in milliseconds since 1970, from which clients stamp their writes.
    pub time_ms: u64,
    /// True if no majority of the clocks has agreed on `time_ms`.
    #[serde(default)]
    pub time_unverified: bool,
    /// The last growth in the sender's layout; `None` for a client.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub growth: Option<Growth>,
}

/// Whether a store may lack writes that an earlier store of its node had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RebuildState {
    /// The store has finished its rebuild, or never needed a rebuild.
    #[default]
    Complete,
    /// The store is rebuilding, and has some records.
    Partial,
    /// The store is rebuilding, and has no record.
    Empty,
}

impl RebuildState {
    /// The state to report with Merkle hashes. `was_rebuilding` tells whether the store was rebuilding when the hashes
    /// were requested: hashes read before the end of a rebuild may miss the last records.
    #[must_use]
    pub fn since(self, was_rebuilding: bool) -> Self {
        match self {
            Self::Complete if was_rebuilding => Self::Partial,
            state => state,
        }
    }
}
