//! Orphan records: those of a bucket that no member knows, as a forced layout change can leave them.

use std::collections::BTreeSet;

use cartwheel::key::BucketId;
use cartwheel::membership::MemberState;
use cartwheel::message::layout::LayoutPull;
use futures::future::try_join_all;

use super::context::NodeContext;
use super::exchange::REPLY_TIMEOUT;

impl NodeContext {
    /// Those of these buckets whose records no client can ever read: deleted buckets, and buckets that no member knows.
    pub(super) async fn gone(&self, buckets: impl Iterator<Item = BucketId>) -> BTreeSet<BucketId> {
        let ring = self.ring();
        let (mut gone, mut unknown): (BTreeSet<_>, BTreeSet<_>) = buckets
            .filter(|id| ring.bucket_of(*id).is_none())
            .partition(|id| ring.is_deleted(*id));
        if unknown.is_empty() {
            return gone;
        }
        // Every member is asked, since the only one that has learned of a new bucket may have acknowledged writes.
        let members = self.members.current();
        let peers = members
            .list()
            .iter()
            .filter(|peer| peer.node != self.node && peer.command.state != MemberState::Removed);
        let pulls = peers.map(|peer| self.peers.call_within(peer.node, LayoutPull, REPLY_TIMEOUT));
        let Ok(layouts) = try_join_all(pulls).await else {
            return gone;
        };
        let ring = self.ring();
        let known = layouts
            .iter()
            .flat_map(|layout| &layout.epoch.metadata.buckets);
        unknown.retain(|id| {
            ring.bucket_of(*id).is_none() && known.clone().all(|bucket| bucket.id != *id)
        });
        if !unknown.is_empty() {
            tracing::warn!(buckets = ?unknown, "skipping the records of buckets that no member knows");
        }
        gone.append(&mut unknown);
        gone
    }
}
