//! Resolves the bucket names in requests.

use std::sync::Arc;

use actix::Recipient;
use cartwheel::message::client::RequestError;
use cartwheel::ring::Ring;

use super::layout_sync::AskForBuckets;
use crate::runtime::Snapshot;

/// Bucket lookup for requests. Before reporting a bucket as missing, the node asks its peers for new buckets.
#[derive(Clone)]
pub struct KnownBuckets {
    /// The ring, with the buckets that this node knows.
    pub ring: Snapshot<Ring>,
    /// Asks the peers for unknown buckets.
    pub ask: Recipient<AskForBuckets>,
}

impl KnownBuckets {
    /// Returns a ring that has the bucket. A bucket is reported missing only after a majority of members has replied.
    pub async fn ring_of(&self, bucket: &str) -> Result<Arc<Ring>, RequestError> {
        let is_unknown = || self.ring.read().bucket(bucket).is_err();
        if is_unknown()
            && let Ok(Err(error)) = self.ask.send(AskForBuckets).await
            && is_unknown()
        {
            return Err(error);
        }
        Ok(self.ring.current())
    }
}
