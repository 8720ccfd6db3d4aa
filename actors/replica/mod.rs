//! `ReplicaActor`, which keeps the records of one shard. `src/replica/` decides.

pub(crate) mod actor;
pub(crate) mod large_records;
mod replies;
mod slices;

pub use actor::{ReplicaActor, ReplicaParts, Requester};
pub use large_records::LargeRecordMap;
pub(crate) use slices::AtReplica;
pub use slices::{JoinClocks, RemoveDirtySlices};
