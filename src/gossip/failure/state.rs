//! The state of a peer, and its cause.

use std::fmt;
use std::time::Duration;

use super::ranking::{Rank, Ranking};
use crate::gossip::failure::PeerState;
use crate::node::NodeId;
use crate::time::Moment;

/// The reason why a peer is up, slow or down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The link is up, and the peer replies in time.
    Replies,
    LinkDown,
    /// Requests to the peer are in flight, and the peer replies to none.
    Silent {
        waited: Duration,
        /// Whether the peer's heartbeats have stopped, too.
        unheard: bool,
    },
    /// Reads from the peer take much longer than reads from the other peers.
    Slower {
        /// The latency of reads from the peer.
        latency: Duration,
        others: Duration,
    },
    /// The peer reports itself as sick.
    Sick,
    /// Probes on the link to the peer stall.
    SlowLink,
    /// The peer is flapping, and must stay up for a while before it counts as up.
    Unsettled {
        wait: Duration,
    },
}

/// The state of a peer, with the time of the last change and the number of outages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    pub state: PeerState,
    pub cause: Cause,
    /// The time of the last change of state.
    pub since: Moment,
    /// How often the peer has gone down since the coordinator started.
    pub outages: u32,
}

impl Health {
    /// The state of a peer whose link was never up.
    pub const NEVER_UP: Self =
        Self { state: PeerState::Down, cause: Cause::LinkDown, since: Moment::from_micros(0), outages: 0 };

    /// The state that operators see: a peer that is up counts as slow once the ranking has avoided it for five seconds.
    #[must_use]
    pub fn with_ranking(self, peer: NodeId, ranking: &Ranking) -> Self {
        match ranking.slow_since.get(&peer) {
            Some(&since) if self.state == PeerState::Up => {
                let cause = if ranking.rank(peer) == Rank::Sick { Cause::Sick } else { Cause::SlowLink };
                Self { state: PeerState::Slow, cause, since, ..self }
            }
            _ => self,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replies => f.write_str("it replies in time"),
            Self::LinkDown => f.write_str("its link is down"),
            Self::Silent { waited, unheard } => {
                let heartbeats =
                    if *unheard { "and its heartbeats have stopped" } else { "though its heartbeats have not stopped" };
                let waited = waited.as_millis();
                write!(f, "it sent no reply for {waited} ms, {heartbeats}")
            }
            Self::Slower { latency, others } => {
                let (own, others) = (latency.as_secs_f64() * 1e3, others.as_secs_f64() * 1e3);
                write!(f, "its reads take {own:.1} ms, those of other peers {others:.1} ms")
            }
            Self::Sick => f.write_str("it has reported stalls, and is held down"),
            Self::SlowLink => f.write_str("probes between the two nodes have stalled"),
            Self::Unsettled { wait } => {
                let wait = wait.as_secs();
                write!(f, "it is flapping, and must stay up for {wait} s")
            }
        }
    }
}
