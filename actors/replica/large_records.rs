//! Requests for large records, which reserve their memory before a replica reads them.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cartwheel::admission::usage::LargeRecords;
use cartwheel::coordination::ClientRequest;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::message::client::RequestError;

use crate::frames::ReplyTo;
use crate::runtime::{Account, Snapshot};

/// The memory of a request that waits for its reservation.
const WAITING_LEN: usize = 1024;

/// Which keys may have a large record at this node. The replica of each partition publishes that partition.
pub struct LargeRecordMap {
    partition_bits: u8,
    /// For each partition, the buckets with large records, in order.
    partitions: Vec<Snapshot<Vec<(BucketId, LargeRecords)>>>,
    is_used: AtomicBool,
}

impl LargeRecordMap {
    pub fn new(partition_bits: u8) -> Self {
        let partitions = (0..1_u32 << partition_bits).map(|_| Snapshot::default()).collect();
        Self { partition_bits, partitions, is_used: AtomicBool::new(false) }
    }

    pub(super) fn publish(&self, PartitionId(partition): PartitionId, buckets: Vec<(BucketId, LargeRecords)>) {
        self.is_used.fetch_or(!buckets.is_empty(), Relaxed);
        if let Some(published) = self.partitions.get(usize::from(partition)) {
            published.replace(buckets);
        }
    }

    /// Whether the node has had no large record since its start.
    pub fn is_empty(&self) -> bool {
        !self.is_used.load(Relaxed)
    }

    /// The most bytes of a key's values; `None` if this node has no large record of the key.
    pub fn len_of(&self, bucket: BucketId, key: &[u8]) -> Option<usize> {
        let hash = KeyHash::of(bucket, key);
        let buckets = self.partitions.get(usize::from(hash.partition(self.partition_bits).0))?.read();
        let at = buckets.binary_search_by_key(&bucket, |(id, _)| *id).ok()?;
        buckets[at].1.len_of(hash)
    }
}

/// Passes a request to `send` once the account has room for its record of `len` bytes, or refuses it after `wait`.
pub(crate) fn send_once_reserved(
    mut request: ClientRequest<ReplyTo>,
    account: Arc<Account>,
    (len, wait): (usize, Duration),
    send: impl FnOnce(ClientRequest<ReplyTo>) + 'static,
) {
    // A batch has a thousand items, each of which would wait in a task of its own.
    if !account.has_room(WAITING_LEN) {
        return request.client.reply(Err(RequestError::overloaded()));
    }
    let waiting = account.hold(WAITING_LEN);
    actix_rt::spawn(async move {
        let reserved = account.reserve_read(len, wait, || request.client.check_wait(len)).await;
        drop(waiting);
        match request.client.check_room(len).and(reserved) {
            Ok(reserved) => {
                request.client.reserved = Some(Box::new(reserved));
                send(request);
            }
            Err(error) => request.client.reply(Err(error)),
        }
    });
}
