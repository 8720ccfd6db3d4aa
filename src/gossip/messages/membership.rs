//! Messages that compare the member lists of two nodes.

use serde::{Deserialize, Serialize};

use crate::gossip::membership::{Member, MemberVersions};
use crate::node::NodeId;

/// Begins a round of gossip in a large cluster. The reply tells whether the receiver's member list has this checksum; if
/// not, a [`MembersPull`] follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersCheck {
    /// The sender.
    pub node: NodeId,
    pub checksum: u64,
}

/// Pulls the entries of a peer's member list that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPull {
    /// For each member, the version of the sender's entry.
    #[serde(with = "compact")]
    pub digest: Vec<MemberVersions>,
}

/// The reply to a [`MembersPull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPulled {
    /// The entries that are newer than the request's digest. Further entries may follow in later replies.
    pub newer: Vec<Member>,
    /// For each member, the version of the replying peer's entry.
    #[serde(with = "compact")]
    pub digest: Vec<MemberVersions>,
}

/// Sends a peer the member entries that are missing from the peer's digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPush {
    pub newer: Vec<Member>,
}

/// A digest travels in every round, so it is a byte string of arrays: field names would make it four times as long.
mod compact {
    use bytes::Bytes;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::MemberVersions;
    use crate::message::{decode_value, encode};

    pub fn serialize<S: Serializer>(digest: &[MemberVersions], serializer: S) -> Result<S::Ok, S::Error> {
        encode(&digest).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<MemberVersions>, D::Error> {
        decode_value(&Bytes::deserialize(deserializer)?).map_err(Error::custom)
    }
}
