//! Scans of ordered buckets: reads this node's index, and assembles pages for clients.

use std::time::Duration;

use cartwheel::listing::{IndexWalk, ScanPage};
use cartwheel::message::client::{RequestError, Scan, Scanned};
use cartwheel::message::replica::{ReplicaScan, ReplicaScanned};
use cartwheel::store::SliceId;
use cartwheel::time::WallTime;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::list::ListAdmin;
use crate::bridge::{CallError, Router};

impl ListAdmin {
    pub(super) fn scan_routes(&self, router: &mut Router) {
        let own = self.clone();
        router.route_within(move |scan: Scan, wait| {
            let own = own.clone();
            async move {
                let scanned = own.scan_page(scan, wait).await;
                let scanned = scanned.map(|page| Scanned { next: own.secret.seal_cursor(&page.next), ..page });
                own.outcomes.lock().count(&scanned);
                scanned
            }
        });
        let own = self.clone();
        router.route(move |scan: ReplicaScan| own.clone().scan_here(scan));
    }

    async fn scan_page(&self, mut scan: Scan, wait: Duration) -> Result<Scanned, RequestError> {
        scan.cursor = self.secret.open_cursor(&scan.cursor)?;
        let mut page = ScanPage::begin(self.buckets.ring_of(&scan.bucket).await?, scan)?;
        // End before the client's timeout, so that the page can name its incomplete partitions.
        let ask = |node| {
            let reply = self.peers.call_within(node, page.request.clone(), wait - wait / 10);
            async move { (node, reply.await) }
        };
        let (mut replies, mut is_busy): (FuturesUnordered<_>, _) = (page.nodes().into_iter().map(ask).collect(), false);
        while let Some((node, reply)) = replies.next().await {
            match reply {
                Ok(reply) => page.answered(node, reply),
                Err(error) => {
                    is_busy |= matches!(
                        error,
                        CallError::CreditsSpent { .. } | CallError::Refused(RequestError::Overloaded { .. })
                    )
                }
            }
            if page.incomplete().is_empty() {
                return Ok(page.finish());
            }
        }
        if is_busy { Err(RequestError::overloaded()) } else { Ok(page.finish()) }
    }

    async fn scan_here(self, scan: ReplicaScan) -> Result<ReplicaScanned, RequestError> {
        let (ring, now) = (self.ring.current(), self.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN));
        let n = self.n_of(&ring, scan.bucket)?;
        let owns = |partition| ring.placement(SliceId { partition, n }).owners().contains(&self.node);
        // A rebuilding node may own a slice in a layout that the node does not know yet.
        let lacks = |slice: &SliceId| {
            self.rebuild.is_rebuilding() && slice.n == n && (self.rebuild.lacks(*slice) || !owns(slice.partition))
        };
        let lacking = ring.slices().filter(lacks).map(|slice| slice.partition.0).collect();
        let mut walk = IndexWalk::new(scan);
        while let Some(range) = walk.range() {
            walk.read(&self.reader.read(range).await?, now, owns)?;
        }
        // Take the view after the reads: cleanup may have removed keys meanwhile.
        Ok(walk.finish(self.ring.read().layout().view(), lacking))
    }
}
