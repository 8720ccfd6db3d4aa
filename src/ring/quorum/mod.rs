//! Quorums: how many replies a request needs, and whether the request has enough replies.

mod places;
mod tracker;
mod zones;

pub use cartwheel_wire::quorum::{NoQuorumKind, Quorum, QuorumKind, majority};
pub use places::{PLACES_MAX, Places};
pub use tracker::{QuorumState, Tally, Tracker};
pub use zones::{Majority, Zones};
