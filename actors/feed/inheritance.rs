//! A member inherits the ends of its peers' change logs whenever it may take over their data: after its start, and in
//! each phase of a layout change (REPLICATION.md, "Change feed").

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::feed::messages::{ChangesRead, FeedId, Wanted};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::View;
use futures::future::join_all;

use crate::background::NodeContext;

const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before a peer is asked again. It is short, so that the log ends arrive before a rebuild's records.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub async fn inherit_log_ends(node: Arc<NodeContext>) {
    // The view in which each peer has last replied.
    let mut inherited: BTreeMap<NodeId, View> = BTreeMap::new();
    loop {
        let changed = node.shards.ring.changed();
        let ring = node.ring();
        let view = ring.layout().view();
        inherited.retain(|_, replied| *replied == view);
        let mut peers: Vec<_> = ring.layout().members().iter().map(|member| member.node).collect();
        let is_member = peers.contains(&node.node);
        peers.retain(|peer| *peer != node.node && !inherited.contains_key(peer));
        if let Some(feed) = any_feed(&ring)
            && is_member
            && !peers.is_empty()
        {
            for peer in join_all(peers.iter().map(|peer| inherit(&node, *peer, feed))).await.into_iter().flatten() {
                inherited.insert(peer, view);
            }
            let _ = tokio::time::timeout(RETRY_PAUSE, changed).await;
        } else {
            changed.await;
        }
    }
}

/// The id of any feed, since all feeds share the change logs; `None` if no bucket has a feed.
fn any_feed(ring: &Ring) -> Option<FeedId> {
    ring.feed_of(*ring.feeds().first()?)
}

/// Fetches and stores the log ends that a peer knows. Returns the peer, or `None` after a failure.
async fn inherit(node: &NodeContext, peer: NodeId, feed: FeedId) -> Option<NodeId> {
    let read = ChangesRead { feed, wanted: Wanted::Inheritance };
    let reply = node.peers.call_within(peer, read, CALL_TIMEOUT).await.ok()?;
    let batch = node.log.inherited.lock().merge(&reply.known);
    node.shards.write_entries(batch).await.ok()?;
    node.barrier().await.ok()?;
    Some(peer)
}
