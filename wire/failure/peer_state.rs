//! The state of a peer, as one node or client sees it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The state of a peer, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PeerState {
    /// The peer gets every request.
    #[default]
    Up,
    /// The peer gets all writes, but only the reads that no other peer can answer.
    Slow,
    /// The peer gets only probes, and requests that no other peer can answer.
    Down,
}

impl fmt::Display for PeerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Slow => "slow",
            Self::Down => "down",
        })
    }
}
