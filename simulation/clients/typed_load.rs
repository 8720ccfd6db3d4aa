//! The typed workload of a run: its buckets, times to live and pace, and the last look at its keys.

use std::time::Duration;

use futures::future::join_all;

use super::cluster::{ClientResult, Cluster};
use super::typed_client::TypedClient;
use super::typed_worker::{TypedWorker, Workload};
use super::work::Temper;
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::history::{BucketKey, Sees, TypedBucket};
use crate::simulation::{millis, secs};

const WORKERS: u64 = 2;

/// How often the last look tries a read, and the time between two attempts.
const ATTEMPTS: u32 = 20;
const ATTEMPT_EVERY: Duration = millis(100);

/// The typed workload, the same for all clients and operators of a run.
#[derive(Clone, Debug)]
pub struct TypedLoad(pub(super) Workload);

impl TypedLoad {
    pub fn draw(seed: u64, features: &Features, until: Duration) -> Self {
        let mut dice = Dice::new(seed, "typed load");
        let buckets = [
            (Feature::Sets, TypedBucket::Sets),
            (Feature::Counters, TypedBucket::Counters),
            (Feature::Files, TypedBucket::Files),
            (Feature::Cache, TypedBucket::Cache),
        ];
        let short_ttl = features
            .has(Feature::Expiry)
            .then_some(secs(dice.between(2, 8)));
        Self(Workload {
            buckets: buckets
                .into_iter()
                .filter_map(|(feature, bucket)| features.has(feature).then_some(bucket))
                .collect(),
            short_ttl,
            bucket_ttl: short_ttl.filter(|_| dice.one_in(2)),
            has_updates: features.has(Feature::BucketUpdates),
            has_conditions: features.has(Feature::Conditions),
            rest_ms_max: *dice.pick(&[30, 100, 300]),
            until,
        })
    }

    /// The workers of one host. They share a task, so that they are killed together.
    pub async fn work(&self, cluster: &Cluster, temper: Temper) -> ClientResult {
        let workers = (0..WORKERS)
            .filter(|_| !self.0.buckets.is_empty())
            .map(|number| {
                let cluster = cluster.named(format!("{}-typed-{number}", cluster.name()));
                TypedWorker::work(cluster, &self.0, temper)
            });
        join_all(workers).await;
        Ok(())
    }
}

/// Reads every key of the typed workload from all its owners through one node, and lists its bucket.
pub(super) async fn last_look(cluster: &Cluster, node: u64) {
    let keys: Vec<BucketKey> = cluster.history.borrow().existing_typed_keys().collect();
    if keys.is_empty() {
        return;
    }
    let client = TypedClient::new(cluster, cluster.library_client(vec![node], 4, None).await);
    for key in &keys {
        persist(cluster, key, async || {
            client.get(key, Sees::Everything, secs(5)).await.is_some()
        })
        .await;
    }
    for bucket in keys.chunk_by(|one, other| one.bucket == other.bucket) {
        persist(cluster, &bucket[0], async || {
            client.list(&bucket[0], Sees::Everything, None).await
        })
        .await;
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
