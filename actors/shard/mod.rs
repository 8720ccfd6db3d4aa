//! The dispatch of messages to the coordinator and the replica of each shard, and what the two share.

pub(crate) mod bucket_meter;
pub(crate) mod dispatcher;
mod request_log;
pub(crate) mod stats;
mod unknown_buckets;

pub use bucket_meter::BucketMeter;
pub use dispatcher::{CommandBatch, RequestBatch, ShardDispatcher};
pub use request_log::RequestLog;
pub use stats::PeerStates;
pub use stats::ReplicaState;
pub use stats::ShardStats;
pub use unknown_buckets::UnknownBuckets;
