//! The changes of a cluster: the sync of layouts and buckets, their phases, and the removal of this node.

mod decommission;
mod force_removed;
mod layout_sync;
mod phases;

pub use decommission::Decommission;
pub use force_removed::ForceRemoved;
pub use layout_sync::KnownBuckets;
pub use layout_sync::{AskForBuckets, LayoutSource, LayoutSyncActor, SyncBuckets};
pub use phases::Phases;
