//! The handlers of bulk reads and writes of a slice: for the streams of peers, backups and restores.

use std::sync::Arc;

use cartwheel::background::ClientLoad;
use cartwheel::key::PartitionId;
use cartwheel::layout::Placement;
use cartwheel::merkle::{LEAVES, TreeNode};
use cartwheel::message::Message;
use cartwheel::message::client::{
    RequestError, SliceLeaves, SlicePage, SliceRead, SliceSums, SliceWrite, SliceWritten,
};
use cartwheel::node::NodeId;
use cartwheel::store::{DiskPressure, DiskUsage, SliceId};
use cartwheel::transfer::{NewTable, Page};

use super::context::NodeContext;
use super::trees::sums;
use crate::bridge::Router;

impl NodeContext {
    pub(super) fn slice_routes(self: &Arc<Self>, router: &mut Router) {
        let own = self.clone();
        router.route(move |read: SliceRead| own.clone().slice_page(read));
        let own = self.clone();
        router.route(move |leaves: SliceLeaves| own.clone().slice_sums(leaves));
        let own = self.clone();
        router.route(move |write: SliceWrite| own.clone().slice_write(write));
    }

    async fn slice_page(self: Arc<Self>, request: SliceRead) -> Result<SlicePage, RequestError> {
        self.complete_slice(request.partition, request.n)?;
        let read = self.reader.read(Page::range(&request, self.partition_bits())).await?;
        // Cleanup may have dropped the slice before the read.
        self.complete_slice(request.partition, request.n)?;
        let last = read.entries.last().filter(|_| !read.whole);
        let ClientLoad { answered, slow } = self.shards.client_load();
        Ok(SlicePage {
            records: Page::pack(&read.entries),
            through: last.map(|(key, _)| key.clone()).unwrap_or_default(),
            requests: (answered, slow),
        })
    }

    async fn slice_sums(self: Arc<Self>, SliceLeaves { partition, n }: SliceLeaves) -> Result<SliceSums, RequestError> {
        let slice = self.complete_slice(partition, n)?;
        let leaves: Vec<_> = (0..LEAVES).map(|leaf| TreeNode::leaf(slice, leaf)).collect();
        let sums = sums(&self.shards, &leaves).await?;
        self.complete_slice(partition, n)?;
        Ok(SliceSums { sums })
    }

    async fn slice_write(
        self: Arc<Self>,
        SliceWrite { partition, n, records }: SliceWrite,
    ) -> Result<SliceWritten, RequestError> {
        if self.ring().restoring().is_none() {
            let cause = "it takes raw records only during a restore".to_owned();
            return Err(RequestError::NotServing { node: self.node, cause });
        }
        let slice = self.own_slice(partition, n, Placement::owners)?;
        let disk = self.store.upgrade().and_then(|store| store.disk_usage());
        if let Some(disk) = DiskUsage::reaches(disk, DiskPressure::Low) {
            return Err(RequestError::disk_full(self.node, disk));
        }
        let records = Page::unpack(&records, slice, self.partition_bits());
        let records =
            records.map_err(|error| RequestError::Malformed { kind: SliceWrite::KIND.0, cause: error.to_string() })?;
        let ring = self.ring();
        if let Some((key, _)) =
            records.iter().find(|(key, _)| ring.bucket_of(key.bucket()).is_none_or(|bucket| bucket.n != n))
        {
            return Err(RequestError::UnknownBucket { name: format!("id {}", key.bucket().0) });
        }
        let (all, mut table) = (u32::try_from(records.len()).unwrap_or(u32::MAX), NewTable::default());
        // The first records of a table are always in order.
        let _ = table.add(records);
        self.wait_for_compactions().await;
        let stored = self.ingest(slice, table).await?;
        Ok(SliceWritten { stored, skipped: all - stored })
    }

    /// The slice, if this node serves its reads and has every write that it has acknowledged.
    fn complete_slice(&self, partition: u16, n: u8) -> Result<SliceId, RequestError> {
        let slice = self.own_slice(partition, n, Placement::readers)?;
        if self.rebuild.lacks(slice) {
            return Err(RequestError::NotServing { node: self.node, cause: "its store is being rebuilt".to_owned() });
        }
        Ok(slice)
    }

    fn own_slice(&self, partition: u16, n: u8, among: fn(&Placement) -> &[NodeId]) -> Result<SliceId, RequestError> {
        let (ring, slice) = (self.ring(), SliceId { partition: PartitionId(partition), n });
        let exists = usize::from(partition) < ring.layout().preference_lists().len()
            && ring.buckets().any(|bucket| bucket.n == n);
        if !exists || !among(&ring.placement(slice)).contains(&self.node) {
            return Err(RequestError::NotServing {
                node: self.node,
                cause: format!("it does not own partition {partition} with n = {n}"),
            });
        }
        Ok(slice)
    }
}
