//! State shared by the nodes of a cluster: ring, buckets, members, time.

mod clock_watch;
mod decommission;
mod force_removed;
mod gossip;
mod layout_sync;
mod layout_transfer;
mod members;
mod monitor;
mod phases;
mod proposer;
mod refused_store;
mod ring;

pub use clock_watch::ClockWatch;
pub use clock_watch::ClusterClock;
pub use decommission::Decommission;
pub use force_removed::ForceRemoved;
pub use gossip::first_gossip;
pub use gossip::{GossipActor, GossipParts};
pub use layout_sync::KnownBuckets;
pub use layout_sync::{AskForBuckets, LayoutSource, LayoutSyncActor, SyncBuckets};
pub use layout_transfer::{layout_routes, push_layout};
pub use members::Members;
pub use monitor::{MonitorActor, MonitorHandle, MonitorParts, RanksChanged};
pub use phases::Phases;
pub use proposer::{Proposer, VOTE_TIMEOUT};
pub use refused_store::{StoreRefusal, reason_of_refusal};
pub use ring::FollowChosen;
pub use ring::first_ring;
pub use ring::{Follow, RingActor, SaveStoreState};
