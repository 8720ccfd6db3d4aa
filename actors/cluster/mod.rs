//! State shared by the nodes of a cluster: ring, buckets, members, time.

mod bucket_sync;
mod change_votes;
mod change_watch;
mod clock_watch;
mod cluster_clock;
mod declared_lost;
mod departure;
mod first_gossip;
mod first_ring;
mod gossip;
mod known_buckets;
mod members;
mod proposer;
mod ring;
mod votes;

#[cfg(test)]
pub use bucket_sync::AskForBuckets;
pub use bucket_sync::{BucketSource, BucketSync, SyncBuckets};
pub use change_watch::{ChangeWatch, ChangeWatchParts};
pub use clock_watch::ClockWatch;
pub use cluster_clock::ClusterClock;
pub use declared_lost::{DeclaredLost, reason_of_loss};
pub use departure::Departure;
pub use first_gossip::first_gossip;
pub use first_ring::first_ring;
pub use gossip::{GossipActor, GossipParts};
pub use known_buckets::KnownBuckets;
pub use members::Members;
pub use proposer::{Proposer, VOTE_TIMEOUT};
pub use ring::{Follow, RingActor, SaveMark};
pub use votes::FollowChosen;
