//! Orphan records: those of a bucket that the cluster does not know, as a forced layout change can leave them.

use std::collections::BTreeSet;

use cartwheel::key::BucketId;
use cartwheel::message::layout::LayoutPull;
use cartwheel::node::NodeId;

use super::context::NodeContext;
use super::exchange::REPLY_TIMEOUT;
use crate::cluster::AskForBuckets;

impl NodeContext {
    /// Those of these buckets whose records no client can ever read: deleted buckets, and buckets that neither a
    /// majority of the members nor the `sender` of the records knows.
    pub(super) async fn gone(
        &self,
        buckets: impl Iterator<Item = BucketId>,
        sender: Option<NodeId>,
    ) -> BTreeSet<BucketId> {
        let ring = self.ring();
        let (mut gone, mut unknown): (BTreeSet<_>, BTreeSet<_>) =
            buckets.filter(|id| ring.bucket_of(*id).is_none()).partition(|id| ring.is_deleted(*id));
        if unknown.is_empty() {
            return gone;
        }
        // A node stores records only of buckets that it knows, so the sender may be the first to know a new bucket.
        if let Some(sender) = sender {
            let Ok(layout) = self.peers.call_within(sender, LayoutPull {}, REPLY_TIMEOUT).await else {
                return gone;
            };
            unknown.retain(|id| layout.epoch.metadata.buckets.iter().all(|bucket| bucket.id != *id));
        }
        if !matches!(self.shards.unknown.buckets.ask.send(AskForBuckets).await, Ok(Ok(()))) {
            return gone;
        }
        let ring = self.ring();
        unknown.retain(|id| ring.bucket_of(*id).is_none());
        for BucketId(bucket) in &unknown {
            tracing::warn!(bucket, "skipping records of a bucket that the cluster does not know");
        }
        gone.append(&mut unknown);
        gone
    }
}
