//! Serves this node's change log to the nodes that coordinate watches.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::feed::ChangeLog;
use cartwheel::feed::messages::{Changes, ChangesRead, FeedId, Wanted};
use cartwheel::message::client::RequestError;
use cartwheel::ring::Ring;

use super::record_scan::{RecordScan, read_range};
use crate::background::NodeContext;
use crate::cluster::AskForBuckets;

/// Answers a member's read of this node's change log. Fails with `NotServing` if the node does not know the feed.
pub async fn changes(
    node: Arc<NodeContext>,
    ChangesRead { feed, wanted }: ChangesRead,
) -> Result<Changes, RequestError> {
    if node.ring().feed_of(feed.bucket) != Some(feed) {
        // The check below reports a failure.
        let _ = node.shards.unknown.buckets.ask.send(AskForBuckets).await;
    }
    let ring = node.ring();
    let bucket = match ring.bucket_of(feed.bucket) {
        Some(bucket) if ring.feed_of(feed.bucket) == Some(feed) => bucket,
        _ => return Err(RequestError::NotServing { node: node.node, cause: "it does not know the feed".to_owned() }),
    };
    let source = Source { node: &node, bucket };
    source.wait_for(feed, &wanted).await?;
    let mut reply = source.empty_reply();
    let now = node.cluster_clock.feed_time().seconds;
    match wanted {
        Wanted::Ends => reply.logs = node.log.read(ChangeLog::ends),
        Wanted::Proof(logs) => {
            reply.logs = node.log.read(ChangeLog::ends);
            reply.known = node.log.read(|log| node.log.inherited.lock().of(&logs, log, now));
        }
        Wanted::Inheritance => reply.known = node.log.read(|log| node.log.inherited.lock().all(log, now)),
        Wanted::Entries { after, bytes, .. } => {
            let mut read = node.log.read(|log| log.read(bucket.id, &after, bytes));
            let blocks = read_range(&node, read.range.take()).await?;
            read.reply(blocks, &mut reply);
        }
        Wanted::Records { partitions, from, until, limit, role } => {
            RecordScan { node: &node, bucket, keys: from..until, role }.read(&partitions, limit, &mut reply).await?
        }
    }
    // Take the view after the read: cleanup may have dropped a slice meanwhile.
    Ok(Changes { view: node.ring().layout().view(), ..reply })
}

struct Source<'a> {
    node: &'a NodeContext,
    bucket: &'a Bucket,
}

impl Source<'_> {
    /// Waits until a long poll has new entries, or else until all writes that have begun are in the log.
    async fn wait_for(&self, feed: FeedId, wanted: &Wanted) -> Result<(), RequestError> {
        let log = &self.node.log;
        match wanted {
            // A write from before the feed may still be queued, and is in no log.
            Wanted::Ends if !log.settled.lock().contains(&feed) => {
                self.node.barrier().await?;
                let mut settled = log.settled.lock();
                let ring = self.node.ring();
                if settled.len() > 2 * ring.feeds().len() {
                    settled.retain(|known| ring.feed_of(known.bucket) == Some(*known));
                }
                settled.insert(feed);
            }
            Wanted::Entries { after, wait_ms: wait_ms @ 1.., .. } => {
                let news = log.until(|log| log.read(self.bucket.id, after, 0).range.is_some());
                if tokio::time::timeout(Duration::from_millis((*wait_ms).into()), news).await.is_ok() {
                    return Ok(());
                }
            }
            Wanted::Ends | Wanted::Entries { .. } | Wanted::Records { .. } | Wanted::Proof(_) | Wanted::Inheritance => {
            }
        }
        // With a stalled disk the call times out here, and the other owners report this node's writes.
        let reserved = log.read(ChangeLog::reserved);
        log.until(|log| log.head() >= reserved).await;
        Ok(())
    }

    /// The partitions whose data a rebuild has not yet brought back.
    fn lacking_partitions(&self, ring: &Ring) -> Vec<u16> {
        let NodeContext { node, rebuild, .. } = self.node;
        if !rebuild.is_rebuilding() {
            return Vec::new();
        }
        let mut lacking = Vec::new();
        for slice in ring.slices().filter(|slice| slice.keyspace == self.bucket.keyspace()) {
            // A rebuilding node may own a slice in a layout that the node does not know yet.
            if rebuild.lacks(slice) || !ring.placement(slice).owners().contains(node) {
                lacking.push(slice.partition.0);
            }
        }
        lacking
    }

    fn empty_reply(&self) -> Changes {
        let ring = self.node.ring();
        Changes {
            view: ring.layout().view(),
            lacking: self.lacking_partitions(&ring),
            time: self.node.cluster_clock.feed_time().verified_seconds(),
            current: self.node.log.read(ChangeLog::id),
            logs: Vec::new(),
            blocks: Vec::new(),
            rest: Bytes::new(),
            is_whole: true,
            known: Vec::new(),
            sums: Vec::new(),
            records: Vec::new(),
        }
    }
}
