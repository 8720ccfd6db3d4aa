//! The restore of one segment: its current records go to every owner in the new cluster.

use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel::merkle::leaf_of;
use cartwheel::message::Message;
use cartwheel::message::client::{ErrorKind, RecordMerge, RequestError, SliceWrite};
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::transfer::Page;
use cartwheel::version::Record;
use cartwheel_client::Client;
use futures::future::try_join_all;

use super::manifest::Manifest;
use super::meter::{Meter, Totals};
use super::nodes::Nodes;
use super::slice_index::Segment;
use super::{BackupError, Repository};

/// The most packed bytes that fit into a client frame, with the other fields of the request.
const PACKED_LEN_MAX: usize = cartwheel::limits::CLIENT_FRAME_LEN_MAX as usize - 1024;

/// How long a write is retried while its owner is overloaded or restarts.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub struct SliceWriter<'a> {
    pub nodes: &'a Nodes,
    pub repository: &'a Repository,
    pub manifest: &'a Manifest,
    pub meter: Meter,
}

impl SliceWriter<'_> {
    pub async fn write(&self, slice: SliceId, segment: &Segment) -> Result<Totals, BackupError> {
        let packed = self.repository.read_segment(segment).await?;
        let bits = self.manifest.partition_bits;
        if segment.is_all_current()
            && bits == self.nodes.partition_bits()
            && packed.len() <= PACKED_LEN_MAX
        {
            return self.write_packed(slice, packed).await;
        }
        let records = Page::unpack(&packed, slice, bits);
        let mut records = records.map_err(|cause| self.repository.damaged(&segment.file, cause))?;
        records.retain(|(key, _)| segment.current.contains(leaf_of(key.hash(), bits)));
        let mut totals = Totals::default();
        // The records are in the order of their hashes, so the records of a new partition are adjacent.
        for records in
            records.chunk_by(|(one, _), (other, _)| self.slice_of(one) == self.slice_of(other))
        {
            let slice = self.slice_of(&records[0].0);
            totals += match packed.len() <= PACKED_LEN_MAX {
                true => self.write_packed(slice, pack(slice, records)).await?,
                false => self.write_siblings(slice, records, segment).await?,
            };
        }
        Ok(totals)
    }

    /// The slice of a key in the new cluster, which may have another number of partitions.
    fn slice_of(&self, key: &StoredKey) -> SliceId {
        let partition = key.hash().partition(self.nodes.partition_bits());
        SliceId {
            partition,
            ..key.slice()
        }
    }

    async fn write_packed(&self, slice: SliceId, records: Bytes) -> Result<Totals, BackupError> {
        let bytes = records.len() as u64;
        self.meter.pace(records.len()).await;
        let (partition, n) = (slice.partition.0, slice.n);
        let replies = self
            .ask_owners(
                slice,
                &SliceWrite {
                    partition,
                    n,
                    records,
                },
            )
            .await?;
        let records = replies
            .first()
            .map_or(0, |own| u64::from(own.stored) + u64::from(own.skipped));
        Ok(Totals {
            bytes,
            records,
            ..Totals::default()
        })
    }

    /// Writes records that are longer than a frame, one sibling at a time.
    async fn write_siblings(
        &self,
        slice: SliceId,
        records: &[(StoredKey, Bytes)],
        segment: &Segment,
    ) -> Result<Totals, BackupError> {
        let damaged =
            |cause: &dyn ToString| self.repository.damaged(&segment.file, cause.to_string());
        let mut totals = Totals::default();
        for (key, record) in records {
            let bucket = self
                .manifest
                .buckets
                .iter()
                .find(|bucket| bucket.id == key.bucket());
            let bucket = bucket.ok_or_else(|| damaged(&"a record has an unknown bucket"))?;
            for part in Record::decode(record)
                .map_err(|cause| damaged(&cause))?
                .split()
            {
                let merge = RecordMerge {
                    bucket: bucket.name.clone(),
                    key: key.key(),
                    record: part.encode(),
                };
                self.meter.pace(merge.record.len()).await;
                self.ask_owners(slice, &merge).await?;
            }
            totals.records += 1;
            totals.bytes += record.len() as u64;
        }
        Ok(totals)
    }

    async fn ask_owners<M: Message>(
        &self,
        slice: SliceId,
        message: &M,
    ) -> Result<Vec<M::Reply>, BackupError> {
        let partition = slice.partition.0;
        let replies = self
            .nodes
            .owners_up(slice)
            .map(|(node, client)| async move {
                let reply = ask_patiently(client, message).await;
                reply.map_err(|cause| BackupError::NotWritten {
                    node,
                    partition,
                    cause: Box::new(cause),
                })
            });
        try_join_all(replies).await
    }
}

/// Packs records under the stored keys of this slice.
fn pack(slice: SliceId, records: &[(StoredKey, Bytes)]) -> Bytes {
    let entry = |(key, record): &(StoredKey, Bytes)| {
        let key = match key.slice() == slice {
            true => key.as_bytes().clone(),
            false => StoredKey::new(slice, key.hash(), key.bucket(), &key.key())
                .as_bytes()
                .clone(),
        };
        (key, record.clone())
    };
    Page::pack(&records.iter().map(entry).collect::<Vec<_>>())
}

/// Sends an idempotent message until the node accepts it, or refuses it for a lasting reason.
async fn ask_patiently<M: Message>(
    client: &Client,
    message: &M,
) -> Result<M::Reply, cartwheel_client::Error> {
    let began = Instant::now();
    loop {
        match client.ask(message).await {
            Err(error) if is_passing(&error) && began.elapsed() < RETRY_TIMEOUT => {
                tokio::time::sleep(RETRY_PAUSE).await
            }
            reply => return reply,
        }
    }
}

fn is_passing(error: &cartwheel_client::Error) -> bool {
    matches!(error.kind(), ErrorKind::Retry | ErrorKind::OutcomeUnknown)
        || matches!(error.refusal(), Some(RequestError::NotStored { .. }))
}
