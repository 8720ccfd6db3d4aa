//! The state of a peer, and its cause.

use std::fmt;
use std::time::Duration;

use crate::failure::PeerState;
use crate::time::Moment;

/// The reason for a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Its link is up, and it replies in time.
    Replies,
    /// Its link is down.
    LinkDown,
    /// Requests are in flight, and none gets a reply.
    Silent {
        /// The time without a reply.
        waited: Duration,
        /// Whether its heartbeats have stopped, too.
        unheard: bool,
    },
    /// Its reads take much longer than those of the other peers.
    Slower {
        /// The latency of its reads.
        latency: Duration,
        /// The latency of the other peers.
        others: Duration,
    },
    /// It is flapping, and must stay up for a while.
    Unsettled {
        /// The time for which it has to stay up.
        wait: Duration,
    },
}

/// The state of a peer with its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Health {
    pub state: PeerState,
    pub cause: Cause,
    /// The time of the last change of state.
    pub since: Moment,
    /// How often it went down since the start of the coordinator.
    pub outages: u32,
}

impl Health {
    /// The state of a peer whose link was never up.
    pub const NEVER_UP: Self = Self {
        state: PeerState::Down,
        cause: Cause::LinkDown,
        since: Moment::from_micros(0),
        outages: 0,
    };
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Replies => f.write_str("it replies in time"),
            Self::LinkDown => f.write_str("its link is down"),
            Self::Silent { waited, unheard } => {
                let heartbeats = match unheard {
                    true => "and its heartbeats have stopped",
                    false => "though its heartbeats have not stopped",
                };
                let waited = waited.as_millis();
                write!(f, "it sent no reply for {waited} ms, {heartbeats}")
            }
            Self::Slower { latency, others } => {
                let (own, others) = (latency.as_secs_f64() * 1e3, others.as_secs_f64() * 1e3);
                write!(
                    f,
                    "its reads take {own:.1} ms, those of other peers {others:.1} ms"
                )
            }
            Self::Unsettled { wait } => {
                let wait = wait.as_secs();
                write!(f, "it is flapping, and must stay up for {wait} s")
            }
        }
    }
}
