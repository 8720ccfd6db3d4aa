//! Serves the keys of this node's records for the initial scan of a watch.

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::leaf_of;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::listing::OwnerScan;
use cartwheel::coordination::watch_scan::list_of;
use cartwheel::feed::block::{self, Arrival};
use cartwheel::feed::messages::{Changes, ScanRole};
use cartwheel::key::PartitionId;
use cartwheel::limits::{LIST_LIMIT_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::replica::ListStart;
use cartwheel::replica::list_messages::{ReplicaList, ReplicaListed};
use cartwheel::store::{Range, RangeRead, SliceId, StoredKey, successor};
use cartwheel::version::Record;

use crate::background::NodeContext;

pub(super) struct RecordScan<'a> {
    pub(super) node: &'a NodeContext,
    pub(super) bucket: &'a Bucket,
    /// Stored keys.
    pub(super) keys: std::ops::Range<Bytes>,
    pub(super) role: Option<ScanRole>,
}

impl RecordScan<'_> {
    /// Lists up to `limit` keys as one block of entries. Tombstones are listed too, since a quorum may not have the delete
    /// yet.
    pub(super) async fn read(&self, partitions: &[u16], limit: u32, reply: &mut Changes) -> Result<(), RequestError> {
        let mut entries = block::begin(0, 0);
        let mut limit = limit.clamp(1, LIST_LIMIT_MAX);
        let mut bytes = 0;
        for &partition in partitions {
            let slice = SliceId { partition: PartitionId(partition), keyspace: self.bucket.keyspace() };
            let list = list_of(&self.node.ring(), self.bucket, (slice, &self.keys.start), limit, self.role.as_ref());
            let mut start = self.begin(slice, list.clone()).await;
            let read = read_range(self.node, Some(self.range(&list, &start))).await?;
            let mut listed = ReplicaListed { sums: std::mem::take(&mut start.sums), ..ReplicaListed::default() };
            for (stored, record) in &read.entries {
                bytes += record.len();
                if let Ok(key) = StoredKey::parse(stored.clone())
                    && key.bucket() == self.bucket.id
                {
                    let mut record = record.clone();
                    if Record::check(&record).is_err() {
                        // The get of a corrupt record repairs it, with the outlines of the members that read its leaf.
                        record = Bytes::new();
                        let leaf = leaf_of(key.hash(), self.node.partition_bits());
                        listed.sums.retain(|(own, _)| *own != leaf);
                    }
                    block::append(&mut entries, &key.key(), &record, Arrival::Own, false);
                    limit -= 1;
                    if list.is_to_first() && list.wants_values() && bytes <= RANGE_BYTES_MAX {
                        listed.keys.push((stored.clone(), true));
                        listed.records.push(record);
                    }
                }
            }
            if list.is_to_first() && !listed.sums.is_empty() {
                listed = self.end(slice, list, start, listed).await;
            }
            add_listed(reply, partition, listed);
            let is_full = !read.whole || bytes > 4 * RANGE_BYTES_MAX;
            if is_full && let Some((last, _)) = read.entries.last() {
                reply.rest = successor(last);
                reply.is_whole = false;
                break;
            }
        }
        reply.blocks.push((0, 0, entries.into()));
        Ok(())
    }

    fn range(&self, list: &ReplicaList, start: &ListStart) -> Range {
        let whole = ReplicaList { after: Bytes::new(), terms: None, ..*list };
        let all = OwnerScan::new(whole, self.bucket.keyspace()).range(&start.buckets, self.node.partition_bits());
        Range { from: all.from.max(self.keys.start.clone()), until: all.until.min(self.keys.end.clone()), ..all }
    }

    async fn begin(&self, slice: SliceId, list: ReplicaList) -> ListStart {
        let (ring, node) = (self.node.shards.ring.clone(), self.node.node);
        let start =
            self.node.shards.at_replica(slice, move |at| at.machine.begin_listing((&ring.read(), node), slice, &list));
        start.await.unwrap_or_else(|_| ListStart::unknown())
    }

    /// Keeps the sums and the records that have not changed during the read.
    async fn end(
        &self,
        slice: SliceId,
        list: ReplicaList,
        start: ListStart,
        mut listed: ReplicaListed,
    ) -> ReplicaListed {
        let (ring, node) = (self.node.shards.ring.clone(), self.node.node);
        let judged = self.node.shards.at_replica(slice, move |at| {
            at.machine.end_listing((&ring.read(), node), (slice, &list), &start, &mut listed);
            listed
        });
        judged.await.unwrap_or_default()
    }
}

fn add_listed(reply: &mut Changes, partition: u16, listed: ReplicaListed) {
    for ((stored, _), record) in listed.keys.into_iter().zip(listed.records) {
        if !record.is_empty()
            && !listed.sums.is_empty()
            && let Ok(key) = StoredKey::parse(stored)
        {
            reply.records.push((key.key(), record));
        }
    }
    reply.sums.extend(listed.sums.into_iter().map(|(leaf, sum)| (partition, leaf, sum.0)));
}

pub(super) async fn read_range(node: &NodeContext, range: Option<Range>) -> Result<RangeRead, RequestError> {
    match range.filter(|range| range.from < range.until) {
        Some(range) => node.reader.foreground().read(range).await,
        None => Ok(RangeRead { entries: Vec::new(), whole: true }),
    }
}
