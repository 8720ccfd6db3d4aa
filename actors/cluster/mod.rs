//! State shared by the nodes of a cluster: ring, buckets, members, time.

mod change_votes;
mod clock_watch;
mod cluster_clock;
mod decommission;
mod first_gossip;
mod first_ring;
mod force_removed;
mod gossip;
mod known_buckets;
mod layout_sync;
mod members;
mod phases;
mod proposer;
mod ring;
mod votes;

pub use clock_watch::ClockWatch;
pub use cluster_clock::ClusterClock;
pub use decommission::Decommission;
pub use first_gossip::first_gossip;
pub use first_ring::first_ring;
pub use force_removed::{ForceRemoved, reason_of_loss};
pub use gossip::{GossipActor, GossipParts};
pub use known_buckets::KnownBuckets;
pub use layout_sync::{AskForBuckets, LayoutSource, LayoutSyncActor, SyncBuckets};
pub use members::Members;
pub use phases::Phases;
pub use proposer::{Proposer, VOTE_TIMEOUT};
pub use ring::{Follow, RingActor, SaveStoreState};
pub use votes::FollowChosen;
