//! The part of the [`Gateway`] that the DynamoDB port and its indexer use.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::admission::usage::Holder;
use cartwheel::background::{JobProgress, Paused};
use cartwheel::bucket::Bucket;
use cartwheel::coordination::listing::{cursor_after, cursor_at, position_of};
use cartwheel::key::KeyHash;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, ListItems, ListedItems, Queried, Query, RequestError, Scan, Transact};
use cartwheel::message::{Kind, Message};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Authority, Principal};
use cartwheel::store::{SliceId, StoredKey};

use super::Gateway;
use crate::auth::Caller;
use crate::background::Permit;
use crate::bridge::Envelope;
use crate::coordination::{QuerySource, TransactionOutcome};
use crate::runtime::{Account, SharedStats, TableStats, micros};

impl Gateway {
    /// Runs a transaction on the items of tables. A timeout of zero is the node's default. `canonical_digest` is a hash
    /// of the client's request, if its retries may have other items.
    pub async fn transact_items(
        &self,
        caller: &Caller,
        request: Transact,
        canonical_digest: Option<u64>,
        timeout_ms: u32,
    ) -> TransactionOutcome {
        let envelope = Envelope {
            authority: Some(Authority { principal: caller.principal.clone(), kind: Transact::KIND, bucket: None }),
            account: Some(Arc::clone(caller.account())),
            trace: caller.trace.clone(),
            ..self.services.envelope(timeout_ms)
        };
        let began = self.services.shards.clock.now();
        let outcome = self.services.transactions.transact_items(request, canonical_digest, envelope).await;
        caller.trace.count(|costs| costs.transactions_us += micros(self.services.shards.clock.now().since(began)));
        outcome
    }

    /// A page of a query, as [`Self::ask`] returns it, but without encoding the items. The caller has checked the role.
    pub async fn query(&self, caller: &Caller, query: Query, source: QuerySource) -> Result<Queried, RequestError> {
        let bucket = query.bucket.clone();
        let read = async |envelope: &Envelope| self.services.queries.query(query, source, envelope).await;
        self.page(caller, Query::KIND, &bucket, read).await
    }

    /// Like [`Self::query`], for a page of a listing that ends with the keys of `last_hash`.
    pub async fn list_items(
        &self,
        caller: &Caller,
        list: ListItems,
        last_hash: KeyHash,
    ) -> Result<ListedItems, RequestError> {
        let bucket = list.bucket.clone();
        let read = async |envelope: &Envelope| self.services.queries.items(list, last_hash, envelope.wait).await;
        self.page(caller, Scan::KIND, &bucket, read).await
    }

    /// The cursor of a listing that begins after a key, or else with the keys of `first_hash`.
    pub fn listing_cursor(&self, bucket: &Bucket, after: Option<&[u8]>, first_hash: KeyHash) -> Bytes {
        let bits = self.ring().layout().partition_bits();
        let cursor = match after {
            Some(key) => {
                let hash = KeyHash::of(bucket.id, key);
                let slice = SliceId { partition: hash.partition(bits), keyspace: bucket.keyspace() };
                cursor_after(&StoredKey::new(slice, hash, bucket.id, key))
            }
            None => cursor_at(bucket, first_hash, bits),
        };
        self.services.secret.seal_cursor(&cursor)
    }

    /// The key after which a listing's cursor lies, unless it lies at the start of a partition or after another bucket's key.
    pub fn key_before(&self, bucket: &Bucket, cursor: &Bytes) -> Option<Bytes> {
        let position = position_of(&self.services.secret.open_cursor(cursor).ok()?).ok()?;
        let stored = StoredKey::parse(position).ok()?;
        (stored.bucket() == bucket.id && stored.key_len() > 0).then(|| stored.key())
    }

    /// Reads a page within the bucket's rate limit, the caller's memory and the default timeout.
    async fn page<T>(
        &self,
        caller: &Caller,
        kind: Kind,
        bucket: &str,
        read: impl AsyncFnOnce(&Envelope) -> Result<T, RequestError>,
    ) -> Result<T, RequestError> {
        let services = &self.services;
        services.limit_listings(kind, Some(bucket))?;
        let envelope = Envelope { trace: caller.trace.clone(), ..services.envelope(0) };
        let _page = caller.account().reserve_read(RANGE_BYTES_MAX, envelope.wait / 2, || Ok(())).await?;
        let began = services.shards.clock.now();
        let page = tokio::time::timeout(envelope.wait, read(&envelope)).await;
        services.count_time(caller, kind, Some(bucket), services.shards.clock.now().since(began));
        page.unwrap_or_else(|_| Err(RequestError::no_reply_within(envelope.wait)))
    }

    /// The user who has an access key, and the secrets that the key may have: two while the cluster secret changes.
    pub async fn access_key(&self, id: &str) -> Result<Option<(Principal, Vec<String>)>, RequestError> {
        self.services.auth.access_key(id, &self.services.secret).await
    }

    /// The caller for a user whose signature the server has verified.
    pub fn signed_in(&self, user: Principal, address: IpAddr) -> Caller {
        self.services.auth.signed_in(user, address)
    }

    /// Counts and logs a refused signature as a failed login.
    pub fn audit_signature(&self, address: IpAddr, cause: &str) {
        self.services.auth.refuse_at_once(address, "signature", &cause);
    }

    /// The memory for a body whose signature is not verified yet, and which must not count for the user that it names.
    pub fn account_of(&self, address: IpAddr) -> Arc<Account> {
        self.services.auth.memory.open(vec![Holder::Address(address)])
    }

    /// Counts one request for the rate limit of a bucket.
    pub fn take_token(&self, bucket: &Bucket) -> Result<(), RequestError> {
        self.services.shards.meter.take_token(bucket, self.services.shards.clock.now())
    }

    /// The keys and bytes of a bucket at the last survey, which may be a minute old.
    pub fn size_of(&self, bucket: &Bucket) -> (u64, u64) {
        self.services.shards.meter.size_of(bucket)
    }

    /// The ring after this node has asked a majority of the members for theirs.
    pub async fn newest_ring(&self) -> Result<Arc<Ring>, RequestError> {
        self.services.shards.unknown.buckets.ring_with(|_| false).await
    }

    /// Waits until the node's ring differs from `known`.
    pub async fn ring_after(&self, known: &Arc<Ring>) {
        let changed = self.services.shards.ring.changed();
        if Arc::ptr_eq(known, &self.ring()) {
            changed.await;
        }
    }

    /// Whether this node runs the cluster-wide job with this number. A sick node leaves its jobs to the next member.
    pub fn is_worker(&self, job: usize) -> bool {
        let (shards, own) = (&self.services.shards, self.node());
        let is_up = |node| self.services.peers.link(node).is_some_and(|link| link.is_up());
        shards.monitor.ranking.read().worker(shards.ring.read().layout(), job, own, is_up) == Some(own)
    }

    /// Waits until the job `index` may take a step, which ends when the permit is finished or dropped.
    pub async fn admit_indexer(&self) -> Result<Permit, Paused> {
        self.services.scheduler.admit(JobKind::Index).await
    }

    /// Sets the items that the backfills of this node have read, and those of their tables.
    pub fn set_indexer_progress(&self, progress: JobProgress) {
        self.services.scheduler.set_progress(JobKind::Index, progress);
    }

    pub fn table_stats(&self) -> &SharedStats<TableStats> {
        &self.services.tables
    }
}
