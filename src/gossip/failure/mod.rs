//! Failure detection: each coordinator decides locally which peers to ask (Dynamo, section 4.8.3).
//!
//! ```text
//!   link up or down, replies and their latency ─► peer ─► Up ◄──► Slow ◄── Down
//!   time, and heartbeats from gossip ───────────►  │       └───────┴────────►
//!                                                  └─► may it be asked now?
//! ```
//!
//! | state | reads and forwarded requests | writes |
//! |---|---|---|
//! | up | yes | yes |
//! | slow | after peers that are up, and an occasional read | yes |
//! | down | probes with back-off | the same probes |
//!
//! If too few other peers can answer a request, the request also goes to peers that count as down but have a link. A
//! false positive of the detector adds latency, but never fails a request.
//!
//! Only unanswered requests or a closed link prove an outage. Stopped heartbeats shorten the detector's timeout, but
//! never mark a peer as down. A peer is slow if its latency is far above the other peers'. A flapping peer counts as
//! slow for a while before it counts as up.
//!
//! Silence is evaluated only in [`Detector::tick`], which detects pauses of this node: replies that this node has not
//! read must not count against its peers.
//!
//! A node that replies, but slowly, is found by the node's [`Monitor`]. The monitor's [`Ranking`] comes before the
//! states above in the choice of peers.

mod backlog_age;
mod detector;
mod distance;
mod monitor;
mod overview;
mod peak;
mod peer;
mod probed_peer;
mod ranking;
mod silence;
mod stalls;
mod state;

pub use backlog_age::BacklogAge;
pub use cartwheel_wire::failure::{Latencies, Latency, PeerState, Sickness};
pub use detector::{Away, Class, Detector, DetectorOptions};
pub use distance::{Distances, remote_owners};
pub use monitor::{Delays, Monitor, stall_tolerance};
pub use overview::Overview;
pub use ranking::{Concern, LATE_AFTER, Rank, Ranking};
pub use silence::{Look, Silence};
pub use state::{Cause, Health};
