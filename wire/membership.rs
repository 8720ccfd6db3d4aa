//! The state of a member.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The state of a member. Of two concurrent commands, the command with the later variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MemberState {
    /// The node has started, and no operator has admitted the node yet.
    Joining,
    /// The node is a member, whether up or down.
    Active,
    /// The node is to be decommissioned.
    Leaving,
    /// The node is no longer a member. The entry is kept, so that an outdated list can't bring the node back.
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
