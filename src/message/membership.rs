//! Messages that compare the member lists of two nodes.

use serde::{Deserialize, Serialize};

use crate::membership::{Member, MemberVersions};

/// Pulls the entries of a peer's member list that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPull {
    /// The versions that the sender knows, by node.
    pub digest: Vec<MemberVersions>,
}

/// The reply to a [`MembersPull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPulled {
    /// Entries that are newer than in the digest. Others may follow in later replies.
    pub newer: Vec<Member>,
    /// The versions that the peer knows, by node.
    pub digest: Vec<MemberVersions>,
}

/// Sends a peer the entries that its digest lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersPush {
    pub newer: Vec<Member>,
}
