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

mod detector;
mod overview;
mod peer;
mod silence;
mod state;

pub use cartwheel_wire::failure::{Latencies, Latency, PeerState};
pub use detector::{Away, Class, Detector, DetectorOptions};
pub use overview::Overview;
pub use silence::{Look, Silence};
pub use state::{Cause, Health};
