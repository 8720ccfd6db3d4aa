//! `GossipActor`, which exchanges the member list, and the watches of the peers' health and clocks. `src/gossip/` decides.

pub(crate) mod actor;
mod clock_watch;
pub(crate) mod members;
mod monitor;

pub use actor::first_gossip;
pub use actor::{GossipActor, GossipParts};
pub use clock_watch::ClockWatch;
pub use clock_watch::ClusterClock;
pub use members::Members;
pub use monitor::{MonitorActor, MonitorHandle, MonitorParts, RanksChanged};
