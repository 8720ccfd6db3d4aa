//! Peer states, and the latencies from which nodes and clients derive these states.

mod latency;
mod peer_state;

pub use latency::{Latencies, Latency};
pub use peer_state::PeerState;
