//! The checks of a transaction before it has any effect, and the place of its transaction record.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::bucket::Bucket;
use crate::consensus::messages::transaction::KeyAddress;
use crate::consensus::register::Round;
use crate::coordination::check_item;
use crate::keyspace::Keyspace;
use crate::limits::{N_DEFAULT, TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use crate::message::client::{BucketKey, ItemAction, RequestError, TransactItem};
use crate::message::encode;
use crate::node::ClusterId;
use crate::ring::Ring;
use crate::ring::layout::Principal;
use crate::time::WallTime;
use crate::version::RequestId;

/// The valid items of a transaction.
#[derive(Clone, Debug)]
pub struct Plan {
    pub items: Vec<PlannedItem>,
    /// A hash of the items, which tells a retry from another transaction with the same request id.
    pub(super) digest: u64,
    /// A hash of the request as its client means it, if retries may have other items; otherwise `digest`.
    pub canonical_digest: u64,
    /// Each round below this one has begun before the last creation, truncation or restore of any linearizable bucket.
    pub(super) round_floor: Round,
}

#[derive(Clone, Debug)]
pub struct PlannedItem {
    pub bucket: Arc<Bucket>,
    pub item: TransactItem,
}

impl PlannedItem {
    pub fn address(&self) -> KeyAddress {
        KeyAddress { bucket: self.bucket.id, key: self.item.key.clone() }
    }
}

impl Plan {
    /// Fails with `BadTransaction`, or with the error that an operation on a single key would get.
    pub fn new(ring: &Ring, items: Vec<TransactItem>) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        Self::check_len(items.len())?;
        let bytes: usize = items.iter().map(TransactItem::bytes).sum();
        if bytes > TRANSACTION_BYTES_MAX {
            return Err(bad(format!("its {bytes} bytes are over the limit of {TRANSACTION_BYTES_MAX}: split it")));
        }
        let digest = xxh3_64(&encode(&items));
        let (mut planned, mut keys) = (Vec::with_capacity(items.len()), BTreeSet::new());
        for (index, item) in items.into_iter().enumerate() {
            let bucket = ring.locate(&item.bucket, &item.key)?.bucket;
            if !bucket.is_linearizable() {
                return Err(RequestError::NotLinearizable { name: item.bucket });
            }
            check_item(item.condition.as_ref(), &item.action, &bucket)?;
            if !keys.insert((bucket.id, item.key.clone())) {
                return Err(bad(format!("item {index} has the key of an earlier item: give each key one item")));
            }
            planned.push(PlannedItem { bucket, item });
        }
        let round_floor = Round::at(WallTime(ring.layout().state().epoch.metadata.round_floor_ms));
        Ok(Self { items: planned, digest, canonical_digest: digest, round_floor })
    }

    /// Refuses a transaction without keys, or with too many.
    pub fn check_len(keys: usize) -> Result<(), RequestError> {
        if !(1..=TRANSACTION_KEYS_MAX).contains(&keys) {
            return Err(bad(format!("it has {keys} keys, outside the limits of 1 to {TRANSACTION_KEYS_MAX}")));
        }
        Ok(())
    }

    /// The items of a snapshot read, which check nothing.
    pub fn items_of(keys: Vec<BucketKey>) -> Vec<TransactItem> {
        let mut items = Vec::with_capacity(keys.len());
        for key in keys {
            let action = ItemAction::Check;
            items.push(TransactItem { bucket: key.bucket, key: key.key, condition: None, action, expiry: None });
        }
        items
    }

    /// The policy of the bucket for the transaction record: in the keyspace that began with the most replicas. A change
    /// of replication must not move the record between two attempts.
    pub fn record_bucket(&self) -> Bucket {
        let keyspaces = self.items.iter().map(|planned| planned.bucket.keyspace());
        let keyspace = keyspaces.max_by_key(|keyspace| Self::record_rank(*keyspace));
        Bucket::of_transactions(keyspace.unwrap_or(Keyspace(N_DEFAULT)))
    }

    /// A transaction's record is in the keyspace of its items that has the highest rank.
    pub(crate) fn record_rank(keyspace: Keyspace) -> (u8, Keyspace) {
        (keyspace.initial_n(), keyspace)
    }

    /// The number of a first attempt: a 32-bit fingerprint of the request and its bucket ids, followed by `random`
    /// (TRANSACTIONS.md, rules 11 and 11a). The fingerprint can't go into the record's digest, which must match that of a
    /// stored record without one.
    pub fn attempt_number(&self, cluster: ClusterId, record: &KeyAddress, random: u32) -> u64 {
        let buckets = Vec::from_iter(self.items.iter().map(|planned| planned.bucket.id));
        let fingerprint = xxh3_64(&encode(&(self.canonical_digest, cluster.to_string(), &record.key, buckets)));
        fingerprint << 32 | u64::from(random)
    }

    /// The key of a transaction record. Each user has request ids of their own.
    pub fn record_key(principal: &Principal, request: RequestId) -> Bytes {
        let user = match principal {
            Principal::User { name, .. } => name.as_str(),
            Principal::Anonymous | Principal::Node(_) => "",
        };
        format!("{user}:{:032x}", u128::from_be_bytes(request.0)).into()
    }
}

fn bad(cause: String) -> RequestError {
    RequestError::BadTransaction { cause }
}
