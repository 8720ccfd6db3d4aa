//! The buckets that requests name.

use std::sync::Arc;

use actix::Recipient;
use cartwheel::message::client::RequestError;
use cartwheel::ring::Ring;

use super::layout_sync::AskForBuckets;
use crate::runtime::Snapshot;

/// The buckets of the cluster, as requests need them: a node that was away learns of new ones before it says that there are
/// none.
#[derive(Clone)]
pub struct KnownBuckets {
    /// The ring, with the buckets that this node has heard of.
    pub ring: Snapshot<Ring>,
    /// Asks the others.
    pub ask: Recipient<AskForBuckets>,
}

impl KnownBuckets {
    /// The ring with a bucket, if a majority of the members has not said that there is none.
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
