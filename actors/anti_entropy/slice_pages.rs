//! The handlers of bulk reads and writes of a slice: for the streams of peers, backups and restores.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::{LEAVES, TreeNode};
use cartwheel::anti_entropy::transfer::{NewTable, Page};
use cartwheel::background::ClientLoad;
use cartwheel::key::PartitionId;
use cartwheel::keyspace::Keyspace;
use cartwheel::message::Message;
use cartwheel::message::client::{
    KeyLogPage, KeyLogRead, RequestError, SliceLeaves, SlicePage, SliceRead, SliceSums, SliceWrite, SliceWritten,
};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Placement;
use cartwheel::store::{DiskPressure, DiskUsage, SliceId, StoredKey};
use cartwheel::version::Record;

use super::ingestion::Ingestion;
use super::key_pulls::KeyPulls;
use crate::background::context::NodeContext;
use crate::bridge::Router;

/// The slice that a request names. A keyspace whose replication has never changed has the number of its replicas.
fn named_slice(partition: u16, n: u8, keyspace: Option<Keyspace>) -> SliceId {
    SliceId { partition: PartitionId(partition), keyspace: keyspace.unwrap_or(Keyspace(n)) }
}

pub(crate) fn routes(node: &Arc<NodeContext>, router: &mut Router) {
    let own = Arc::clone(node);
    router.route_command(move |read: SliceRead, envelope| {
        // Only the request of a client has an authority.
        let (node, reader) =
            (Arc::clone(&own), if envelope.authority.is_some() { Reader::Backup } else { Reader::Peer });
        async move { SlicePages(&node).slice_page(read, reader).await }
    });
    node.route(router, async |node, read: KeyLogRead| SlicePages(&node).key_log_page(read).await);
    node.route(router, async |node, leaves: SliceLeaves| SlicePages(&node).slice_sums(leaves).await);
    node.route(router, async |node, write: SliceWrite| SlicePages(&node).slice_write(write).await);
}

/// Stored keys with their records.
type Entries = Vec<(Bytes, Bytes)>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Peer,
    Backup,
}

#[derive(Clone, Copy)]
struct SlicePages<'a>(&'a NodeContext);

impl SlicePages<'_> {
    async fn slice_page(self, request: SliceRead, reader: Reader) -> Result<SlicePage, RequestError> {
        let slice = named_slice(request.partition, request.n, request.keyspace);
        self.check_complete(slice)?;
        let (mut entries, through) = if request.keys.is_empty() {
            let read = self.0.reader.read(Page::range(&request, self.0.partition_bits())).await?;
            let last = read.entries.last().filter(|_| !read.whole).map(|(key, _)| key.clone());
            (read.entries, last)
        } else {
            self.read_keys(slice, request.keys).await?
        };
        // Cleanup may have dropped the slice before the read.
        self.check_complete(slice)?;
        if reader == Reader::Backup {
            self.empty_histories(slice, &mut entries);
        }
        let ClientLoad { answered, slow } = self.0.shards.client_load();
        Ok(SlicePage {
            records: Page::pack(&entries),
            through: through.unwrap_or_default(),
            requests: (answered, slow),
        })
    }

    /// Leaves only the digests of the segments of histories, which a backup needs for its sums and does not store.
    fn empty_histories(self, slice: SliceId, entries: &mut Entries) {
        let ring = self.0.ring();
        let histories =
            Vec::from_iter(ring.buckets_in(slice.keyspace).filter(|own| own.holds_history()).map(|own| own.id));
        if histories.is_empty() {
            return;
        }
        for (key, record) in entries {
            // A corrupt record must stay corrupt, so that the backup turns to another owner.
            if StoredKey::bucket_of(key).is_some_and(|bucket| histories.contains(&bucket))
                && Record::check(record).is_ok()
                && let Ok(emptied) = Record::without_contents(record)
            {
                *record = emptied;
            }
        }
    }

    /// The records of the first keys, and the last of these keys unless it is the last of all.
    async fn read_keys(self, slice: SliceId, keys: Vec<Bytes>) -> Result<(Entries, Option<Bytes>), RequestError> {
        let (from, until) = StoredKey::range_of(slice);
        if keys.iter().any(|key| *key < from || *key >= until) {
            let cause = format!("a key is outside partition {} of the keyspace {}", slice.partition.0, slice.keyspace);
            return Err(RequestError::Malformed { kind: SliceRead::KIND.0, cause });
        }
        let records = self.0.reader.records(&keys).await?;
        let through = if records.len() < keys.len() { keys[..records.len()].last().cloned() } else { None };
        let entries = keys.into_iter().zip(records).filter_map(|(key, record)| Some((key, record?)));
        Ok((entries.collect(), through))
    }

    async fn key_log_page(self, request: KeyLogRead) -> Result<KeyLogPage, RequestError> {
        let slice = SliceId { partition: PartitionId(request.partition), keyspace: request.keyspace };
        self.check_complete(slice)?;
        let page = KeyPulls(self.0).key_log_page(slice, request).await?;
        self.check_complete(slice)?;
        Ok(page)
    }

    async fn slice_sums(self, request: SliceLeaves) -> Result<SliceSums, RequestError> {
        let slice = named_slice(request.partition, request.n, request.keyspace);
        self.check_complete(slice)?;
        let leaves: Vec<_> = (0..LEAVES).map(|leaf| TreeNode::leaf(slice, leaf)).collect();
        let sums = self.0.shards.read_sums(&leaves).await?;
        self.check_complete(slice)?;
        Ok(SliceSums { sums })
    }

    async fn slice_write(self, request: SliceWrite) -> Result<SliceWritten, RequestError> {
        if self.0.ring().restoring().is_none() {
            let cause = "it takes raw records only during a restore".to_owned();
            return Err(RequestError::NotServing { node: self.0.node, cause });
        }
        let slice = named_slice(request.partition, request.n, request.keyspace);
        self.check_owned(slice, Placement::owners)?;
        let disk = self.0.store.upgrade().and_then(|store| store.disk_usage());
        if let Some(disk) = DiskUsage::reaches(disk, DiskPressure::Low) {
            return Err(RequestError::disk_full(self.0.node, disk));
        }
        let records = Page::unpack(&request.records, slice, self.0.partition_bits());
        let records =
            records.map_err(|error| RequestError::Malformed { kind: SliceWrite::KIND.0, cause: error.to_string() })?;
        let ring = self.0.ring();
        if let Some((key, _)) = records
            .iter()
            .find(|(key, _)| ring.bucket_of(key.bucket()).is_none_or(|bucket| bucket.keyspace() != slice.keyspace))
        {
            return Err(RequestError::UnknownBucket { name: format!("id {}", key.bucket().0) });
        }
        let (all, mut table) = (u32::try_from(records.len()).unwrap_or(u32::MAX), NewTable::default());
        // The first records of a table are always in order.
        let _ = table.add(records);
        Ingestion(self.0).wait_for_compactions().await;
        let stored = Ingestion(self.0).ingest(slice, table).await?;
        Ok(SliceWritten { stored, skipped: all - stored })
    }

    /// Checks that this node serves the reads of a slice, and has every write that it has acknowledged.
    fn check_complete(self, slice: SliceId) -> Result<(), RequestError> {
        self.check_owned(slice, Placement::readers)?;
        if self.0.rebuild.lacks(slice) {
            return Err(RequestError::NotServing { node: self.0.node, cause: "its store is being rebuilt".to_owned() });
        }
        Ok(())
    }

    fn check_owned(self, slice: SliceId, among: fn(&Placement) -> &[NodeId]) -> Result<(), RequestError> {
        let ring = self.0.ring();
        let SliceId { partition: PartitionId(partition), keyspace } = slice;
        let exists = usize::from(partition) < ring.layout().partitions() && ring.buckets_in(keyspace).next().is_some();
        if !exists || !among(&ring.placement(slice)).contains(&self.0.node) {
            let cause = format!("it does not own partition {partition} of the keyspace {keyspace}");
            return Err(RequestError::NotServing { node: self.0.node, cause });
        }
        Ok(())
    }
}
