//! The repair of large Merkle leaves by the key logs of both owners, which reads only the records that differ
//! (REPLICATION.md, "The key log").

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::is_below_watermark;
use cartwheel::anti_entropy::merkle::{KEY_LOG_BLOCK_LEN, RecentChanges, leaf_of};
use cartwheel::anti_entropy::messages::{KeysPull, KeysPulled};
use cartwheel::anti_entropy::repair::{Exchange, ExchangeStats, PullError};
use cartwheel::background::{ClientLoad, RemoteLoad, StepReport};
use cartwheel::message::client::{JobKind, KeyLogPage, KeyLogRead, RequestError};
use cartwheel::node::NodeId;
use cartwheel::store::{RangeRead, SliceId, StoredKey};
use cartwheel::version::Record;

use super::exchange::Exchanges;
use super::record_pulls::{Pulled, RecordPulls};
use super::trees::Trees;
use crate::background::NodeContext;
use crate::background::exchange_error::{ExchangeError, REPLY_TIMEOUT};

/// The memory for each owner's changes of one slice: about 60 000 changes. Beyond it, whole leaves are compared.
const CHANGES_BYTES_MAX: usize = 8 << 20;

#[derive(Clone, Copy)]
pub(crate) struct KeyPulls<'a>(pub(crate) &'a NodeContext);

impl KeyPulls<'_> {
    pub(super) async fn key_log_page(self, slice: SliceId, read: KeyLogRead) -> Result<KeyLogPage, RequestError> {
        let page = self.0.shards.at_replica(slice, move |at| at.machine.read_key_log(slice, read)).await?;
        let stored = match page.range() {
            Some(range) => self.0.reader.read(range).await?,
            None => RangeRead::default(),
        };
        Ok(page.finish(stored, Trees(self.0).origins_digest()))
    }

    /// Reads the records that a peer pulls.
    pub(crate) async fn keys_pull(self, KeysPull { keys }: KeysPull) -> Result<KeysPulled, RequestError> {
        let watermark = self.0.published.gc_watermark.current();
        let mut records = self.0.reader.records(&keys).await?;
        let failed = |cause: String| RequestError::StoreFailed { node: self.0.node, cause };
        for (key, found) in keys.into_iter().zip(&mut records) {
            let Some(record) = found else { continue };
            Record::check(record).map_err(|error| failed(error.to_string()))?;
            let key = StoredKey::parse(key).map_err(|error| failed(error.to_string()))?;
            if is_below_watermark(&watermark, &key, record) {
                *found = None;
            }
        }
        let ClientLoad { answered, slow } = self.0.shards.client_load();
        Ok(KeysPulled { records, requests: (answered, slow), origins_digest: Trees(self.0).origins_digest() })
    }

    /// Pulls the records that differ in some leaves, as far as the key logs tell their keys. Hands the other leaves back
    /// to the descent. Only an error that ends the exchange is returned.
    pub(super) async fn pull_logged(
        self,
        (kind, peer): (JobKind, NodeId),
        (slice, leaves): (SliceId, Vec<u16>),
        exchange: &mut Exchange,
        found: &mut ExchangeStats,
    ) -> Result<(), ExchangeError> {
        let mut differing = BTreeSet::from_iter(leaves);
        let pulled = self.compare_and_pull((kind, peer), (slice, &mut differing), exchange, found).await;
        exchange.descent.pull_whole(slice, differing);
        match pulled {
            Err(error) if error.is_final() => return Err(error),
            Err(error) => tracing::debug!(%peer, %error, "could not compare key logs"),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Removes a leaf from `differing` once this node has all records that the peer had in it.
    async fn compare_and_pull(
        self,
        (kind, peer): (JobKind, NodeId),
        (slice, differing): (SliceId, &mut BTreeSet<u16>),
        exchange: &Exchange,
        found: &mut ExchangeStats,
    ) -> Result<(), ExchangeError> {
        let began_in = Exchanges(self.0).conditions();
        let (explained, keys) = self.differing_keys((kind, peer), (slice, differing), exchange).await?;
        found.nodes += explained.len() as u64;
        let (mut rest, mut load, mut unstored) = (&keys[..], RemoteLoad::default(), BTreeSet::new());
        while !rest.is_empty() {
            let permit = self.0.scheduler.admit(kind).await?;
            Exchanges(self.0).check_conditions(began_in)?;
            Exchanges(self.0).check_disk([slice].into_iter())?;
            let wanted = &rest[..rest.len().min(permit.grant.size.into())];
            let (count, pulled) = self.pull(peer, wanted, exchange).await?;
            if !pulled.is_complete() {
                unstored.extend(wanted.iter().map(|key| leaf_of(key.hash(), self.0.partition_bits())));
            }
            found.add(pulled.merged);
            found.compared += pulled.compared;
            permit.finish(pulled.report(&mut load, self.0.delay_factor(kind)));
            rest = &rest[count..];
        }
        differing.retain(|leaf| !explained.contains(leaf) || unstored.contains(leaf));
        Ok(())
    }

    /// Reads both key logs backwards. Returns the leaves whose difference they explain, and the keys that differ there.
    async fn differing_keys(
        self,
        (kind, peer): (JobKind, NodeId),
        (slice, leaves): (SliceId, &BTreeSet<u16>),
        exchange: &Exchange,
    ) -> Result<(BTreeSet<u16>, Vec<StoredKey>), ExchangeError> {
        let [mut here, mut there] = [(); 2].map(|()| RecentChanges::new(slice, leaves.clone(), CHANGES_BYTES_MAX));
        let (mut explained, mut keys) = (BTreeSet::new(), BTreeSet::new());
        loop {
            let (own_request, peer_request) = (here.request(), there.request());
            if own_request.is_none() && peer_request.is_none() {
                return Ok((explained, keys.into_iter().collect()));
            }
            let permit = self.0.scheduler.admit(kind).await?;
            let mut bytes = 0;
            if let Some(request) = peer_request {
                bytes = u64::from(request.blocks) * KEY_LOG_BLOCK_LEN;
                let page = self.0.peers.call_within(peer, request, REPLY_TIMEOUT).await?;
                check_origins(page.origins_digest, exchange)?;
                there.add(page);
            }
            if let Some(request) = own_request {
                here.add(self.key_log_page(slice, request).await?);
            }
            for leaf in here.leaves() {
                if let Some(mut of_leaf) = here.differing_keys(&there, leaf) {
                    keys.append(&mut of_leaf);
                    explained.insert(leaf);
                    here.remove(leaf);
                    there.remove(leaf);
                }
                // The shard of this thread must not wait for a whole slice.
                tokio::task::yield_now().await;
            }
            permit.finish(StepReport { bytes, delay_factor: self.0.delay_factor(kind), ..StepReport::default() });
        }
    }

    /// Pulls and merges the records of the first `keys`. Returns the number of these keys, which is at least one.
    async fn pull(
        self,
        peer: NodeId,
        keys: &[StoredKey],
        exchange: &Exchange,
    ) -> Result<(usize, Pulled), ExchangeError> {
        let pull = KeysPull { keys: keys.iter().map(|key| key.as_bytes().clone()).collect() };
        let reply = self.0.peers.call_within(peer, pull, REPLY_TIMEOUT).await?;
        check_origins(reply.origins_digest, exchange)?;
        let count = reply.records.len().min(keys.len());
        if count == 0 {
            return Err(PullError::SameRange.into());
        }
        let mut pulled = Pulled { requests: Some(reply.requests), ..Pulled::nothing() };
        let mut records = Vec::new();
        for (key, record) in keys.iter().zip(reply.records) {
            if let Some(record) = record {
                pulled.bytes += (key.as_bytes().len() + record.len()) as u64;
                records.push((key.as_bytes().clone(), record));
                continue;
            }
            pulled.compared += 1;
            if self.has_obsolete_value(key, exchange).await? {
                // Merging an empty record removes the values that the peer has superseded and purged.
                records.push((key.as_bytes().clone(), Record::new().encode()));
            }
        }
        RecordPulls(self.0).merge(peer, records, exchange, &mut pulled).await;
        Ok((count, pulled))
    }

    /// Whether the peer, which has no record of a key, has processed a write that the local record still has.
    async fn has_obsolete_value(self, key: &StoredKey, exchange: &Exchange) -> Result<bool, RequestError> {
        let Some(own) = self.0.reader.record(Bytes::clone(key.as_bytes())).await? else {
            return Ok(false);
        };
        let failed = |cause| RequestError::StoreFailed { node: self.0.node, cause };
        let own = Record::decode(&own).map_err(|error| failed(error.to_string()))?;
        let theirs = exchange.clock(key.slice());
        Ok(own.dots().any(|dot| theirs.covers(dot)))
    }
}

/// Fails if the peer may have lost a record since the exchange began.
fn check_origins(origins_digest: u64, exchange: &Exchange) -> Result<(), PullError> {
    if origins_digest == exchange.origins_digest { Ok(()) } else { Err(PullError::Reopened) }
}
