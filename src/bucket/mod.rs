//! Buckets: namespaces with their own policy. A bucket is created through Paxos and stored in the layout (decision 53).

mod sync_requests;

pub use cartwheel_wire::bucket::{Bucket, BucketDurability, BucketError, ValueType, is_plain_name};
pub use sync_requests::{SyncOutcome, SyncRequests};
