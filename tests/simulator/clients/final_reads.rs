//! The last look at the keys of the typed workload.

use std::time::Duration;

use super::cluster::Cluster;
use super::redis_transactions;
use super::registers::Registers;
use super::transactions::read_the_ledger;
use super::typed_client::TypedClient;
use crate::history::{BucketKey, Does, Expects, Sees, TypedBucket};

/// How often the last look tries a read, and the time between two attempts.
const ATTEMPTS: u32 = 20;
const ATTEMPT_EVERY: Duration = Duration::from_millis(100);

/// Reads every key of the typed workload from all its owners through one node, and lists its bucket.
pub(super) async fn final_reads(cluster: &Cluster, node: u64) {
    let keys: Vec<BucketKey> = cluster.history.borrow().existing_typed_keys().collect();
    if keys.is_empty() && cluster.history.borrow().partitioned_keys.is_empty() {
        return;
    }
    let client = cluster.library_client(vec![node], 4, None).await;
    persist(cluster, &BucketKey::new("ledger", ""), async || read_the_ledger(cluster, &client).await).await;
    persist(cluster, &BucketKey::new("redis", ""), async || redis_transactions::read_all(cluster, node).await).await;
    let client = TypedClient::new(cluster, client);
    for key in &keys {
        let timeout = Duration::from_secs(5);
        if TypedBucket::of(key) == Some(TypedBucket::Registers) {
            let registers =
                Registers { cluster, bucket: client.bucket(key), timeout, ttl: None, http: None, redis: None };
            persist(cluster, key, async || registers.call(&key.key, Does::Get, Expects::Anything).await).await;
        } else {
            persist(cluster, key, async || client.get(key, Sees::Everything, timeout).await.is_some()).await;
        }
    }
    for bucket in keys.chunk_by(|one, other| one.bucket == other.bucket) {
        persist(cluster, &bucket[0], async || client.list(&bucket[0], Sees::Everything, None).await).await;
    }
}

async fn persist(cluster: &Cluster, key: &BucketKey, read: impl AsyncFn() -> bool) {
    for _ in 0..ATTEMPTS {
        if read().await {
            return;
        }
        cluster.sleep(ATTEMPT_EVERY).await;
    }
    cluster.fail(format!("{key} can't be read or listed"));
}
