//! One shard: its coordinator, its replica, and the dispatch of messages to both.

mod bucket_meter;
mod coordinator;
mod dispatcher;
mod large_records;
mod peer_batches;
mod replica;
mod replica_replies;
mod replica_slices;
mod request_log;
mod stats;
mod unknown_buckets;

pub use bucket_meter::BucketMeter;
pub use coordinator::StartNumbers;
pub use coordinator::{CoordinatorActor, CoordinatorParts, Resolve};
pub use dispatcher::{CommandBatch, RequestBatch, ShardDispatcher};
pub use large_records::LargeRecordMap;
pub use replica::{ReplicaActor, ReplicaParts, Requester};
pub(crate) use replica_slices::AtReplica;
pub use replica_slices::{JoinClocks, RemoveDirtySlices};
pub use request_log::RequestLog;
pub use stats::PeerStates;
pub use stats::ReplicaState;
pub use stats::ShardStats;
pub use unknown_buckets::UnknownBuckets;
