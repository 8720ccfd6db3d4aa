//! The states of peers, and the latencies by which nodes and clients judge them.

mod latency;
mod peer_state;

pub use latency::{Latencies, Latency};
pub use peer_state::PeerState;
