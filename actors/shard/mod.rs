//! One shard: its coordinator, its replica, and the dispatch of messages to both.

mod coordinator;
mod dispatcher;
mod peer_batches;
mod peer_states;
mod replica;
mod replica_replies;
mod replica_slices;
mod replica_state;
mod start_numbers;
mod startup;
mod stats;
mod unknown_buckets;

pub use coordinator::{CoordinatorActor, CoordinatorParts};
pub use dispatcher::{CommandBatch, RequestBatch, ShardDispatcher};
pub use peer_states::PeerStates;
pub use replica::{ReplicaActor, ReplicaParts, Requester};
pub use replica_slices::{JoinClocks, ReadSums, RemoveDirtySlices};
pub use replica_state::ReplicaState;
pub use start_numbers::StartNumbers;
pub use stats::ShardStats;
pub use unknown_buckets::UnknownBuckets;
