//! Surveys of what the members store of one bucket: before a temporary history begins, and before a load replaces it.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{BucketSurvey, BucketSurveyed};
use cartwheel::ring::Ring;
use cartwheel::store::{Family, Range, SliceId, index, successor};
use cartwheel::time::WallTime;
use cartwheel::version::Record;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use crate::background::NodeContext;
use crate::replica::AtReplica;

/// An intent or an outbox is due five seconds after its write at most. The rest allows for the skew of clocks.
const DUE_AHEAD_MS: u64 = 15_000;

const PAGE_ENTRIES: usize = 2000;
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// What the members that have replied store of a bucket.
#[derive(Default)]
pub(crate) struct Surveyed {
    pub(crate) replied: BTreeSet<NodeId>,
    /// Those of them whose stores are not being rebuilt.
    pub(crate) complete: BTreeSet<NodeId>,
    pub(crate) due: BTreeSet<Bytes>,
    pub(crate) has_values: bool,
}

impl NodeContext {
    /// Asks these nodes, which first catch up with the metadata of `ring`. In a linearizable bucket it ends once a
    /// majority of each key's owners has replied, since no write succeeds without one of them.
    pub(crate) async fn survey(&self, ring: &Ring, bucket: &Bucket, nodes: &BTreeSet<NodeId>) -> Surveyed {
        let revision = ring.layout().state().epoch.metadata.revision;
        let ask = async |node: NodeId| (node, self.survey_node(node, bucket.id, revision).await);
        let (mut replies, mut all) = (FuturesUnordered::from_iter(nodes.iter().copied().map(ask)), Surveyed::default());
        while let Some((node, reply)) = replies.next().await {
            let Some(own) = reply else { continue };
            all.replied.insert(node);
            if !own.is_rebuilding {
                all.complete.insert(node);
            }
            all.due.extend(own.due);
            all.has_values |= own.has_values;
            if bucket.is_linearizable() && ring.check_majorities(bucket.keyspace(), &all.complete).is_ok() {
                break;
            }
        }
        all
    }

    async fn survey_node(&self, node: NodeId, bucket: BucketId, revision: u32) -> Option<BucketSurveyed> {
        let mut all = BucketSurveyed::default();
        loop {
            let survey = BucketSurvey { bucket, revision, from: all.next.clone() };
            let page = self.peers.call_within(node, survey, PAGE_TIMEOUT).await.ok()?;
            all.due.extend(page.due);
            all.has_values |= page.has_values;
            all.is_rebuilding |= page.is_rebuilding;
            all.next = page.next;
            if all.next.is_empty() {
                return Some(all);
            }
        }
    }

    pub(crate) async fn serve_survey(&self, survey: BucketSurvey) -> Result<BucketSurveyed, RequestError> {
        let BucketSurvey { bucket, revision, mut from } = survey;
        let is_new = |ring: &Ring| ring.layout().state().epoch.metadata.revision >= revision;
        let ring = self.shards.unknown.buckets.ring_with(is_new).await?;
        let Some(keyspace) = ring.bucket_of(bucket).map(|own| own.keyspace()).filter(|_| is_new(&ring)) else {
            return Err(RequestError::UnknownBucket { name: format!("id {}", bucket.0) });
        };
        let now = self.cluster_clock.verified().ok_or(RequestError::TimeUnverified)?;
        let mut reply = BucketSurveyed { is_rebuilding: self.rebuild.is_rebuilding(), ..BucketSurveyed::default() };
        if from.is_empty() {
            self.barrier().await?;
            from = index::expiry_entry(WallTime(0), &[]);
        }
        let until = index::expiry_entry(WallTime(now.0.saturating_add(DUE_AHEAD_MS)), &[]);
        let range = Range::of_records(from, until, PAGE_ENTRIES, RANGE_BYTES_MAX);
        let read = self.reader.foreground().read(Range { family: Family::Index, ..range }).await?;
        for (entry, _) in &read.entries {
            if let Some((_, key)) = index::parse_expiry_entry(entry)
                && key.bucket() == bucket
                // The index also has the values that expire, of which there may be millions.
                && self.reader.foreground().record(key.as_bytes().clone()).await?.is_some_and(|own| Record::is_unresolved(&own))
            {
                reply.due.push(key.key());
            }
        }
        if let Some((last, _)) = read.entries.last().filter(|_| !read.whole) {
            reply.next = successor(last);
            return Ok(reply);
        }
        // The sizes come last, since repair may turn an intent into a value.
        let partitions = (0..=u16::MAX).take(ring.layout().partitions()).map(PartitionId);
        let slices = Vec::from_iter(partitions.map(|partition| SliceId { partition, keyspace }));
        let has_values = move |at: AtReplica<'_>, slices: Vec<SliceId>| {
            let mut sizes = slices.into_iter().flat_map(|slice| at.machine.sizes().of(slice));
            sizes.any(|(id, size)| id == bucket && size.keys > 0)
        };
        reply.has_values = self.shards.at_replicas(slices, |slice| *slice, has_values).await?.contains(&true);
        Ok(reply)
    }
}
