//! Failure detection: which peers one coordinator asks, judged by itself alone (Dynamo, section 4.8.3).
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
//! | slow | after those that are up, and one read now and then | yes |
//! | down | probes with back-off | the same probes |
//!
//! A request that nobody else can answer goes to peers that are down, too, as long as their link is up: an
//! error of the detector costs time, and never an answer.
//!
//! Only requests without a reply, or the end of a link, prove an outage. Heartbeats that have stopped make
//! the detector less patient, and never suffice alone. A peer is slow in comparison with the others. One
//! that was down several times lately is slow for a while before it is up.
//!
//! Silence is judged in [`Detector::tick`] alone, which notices pauses of this node: its peers are not to
//! blame for replies that it has not read.

mod detector;
mod outages;
mod overview;
mod peer;
mod probes;
mod silence;
mod state;

pub use cartwheel_wire::failure::*;
pub use detector::{Away, Class, Detector, DetectorOptions};
pub use overview::Overview;
pub use silence::{Look, Silence};
pub use state::{Cause, Health};
