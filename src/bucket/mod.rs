//! Buckets: namespaces with their own policy. The members agree on each new one, and layouts carry them (decision 53).

mod sync_requests;

pub use cartwheel_wire::bucket::*;
pub use sync_requests::{SyncOutcome, SyncRequests};
