//! The typed workload of a run: its buckets, times to live and pace.

use std::time::Duration;

use futures::future::join_all;

use super::cluster::{ClientResult, Cluster};
use super::typed_worker::{TypedWorker, Workload};
use super::work::RetryPolicy;
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::history::TypedBucket;
use crate::simulation::secs;

const WORKERS: u64 = 2;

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
        let short_ttl = features.has(Feature::Expiry).then_some(secs(dice.between(2, 8)));
        Self(Workload {
            buckets: buckets
                .into_iter()
                .filter_map(|(feature, bucket)| features.has(feature).then_some(bucket))
                .collect(),
            short_ttl,
            bucket_ttl: short_ttl.filter(|_| dice.one_in(2)),
            has_updates: features.has(Feature::BucketUpdates),
            has_http: features.has(Feature::Http),
            has_conditions: features.has(Feature::Conditions),
            rest_ms_max: *dice.pick(&[30, 100, 300]),
            until,
        })
    }

    /// The workers of one host. They share a task, so that they are killed together.
    pub async fn work(&self, cluster: &Cluster, retry_policy: RetryPolicy) -> ClientResult {
        let workers = (0..WORKERS).filter(|_| !self.0.buckets.is_empty()).map(|number| {
            let cluster = cluster.named(format!("{}-typed-{number}", cluster.name()));
            TypedWorker::work(cluster, &self.0, retry_policy)
        });
        join_all(workers).await;
        Ok(())
    }
}
