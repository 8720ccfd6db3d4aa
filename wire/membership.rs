//! The state of a member.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The state of a member. The order decides between concurrent commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MemberState {
    /// The node has started, and no operator has admitted it yet.
    Joining,
    /// The node is a member, whether it is up or not.
    Active,
    /// The node is to be decommissioned.
    Leaving,
    /// The node is no longer a member. The entry stays, or an outdated list would bring the node back.
    Removed,
}

impl fmt::Display for MemberState {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Joining => "joining",
            Self::Active => "active",
            Self::Leaving => "leaving",
            Self::Removed => "removed",
        })
    }
}
