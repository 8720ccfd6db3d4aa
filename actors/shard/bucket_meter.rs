//! Counts the requests of this node's clients by bucket, and applies the rate limits.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::admission::usage::{HotKeySketch, LargestKeys, RateLimiter};
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::key::{BucketId, SORT_KEY_SEPARATOR};
use cartwheel::message::client::{BucketSize, BucketUsage, ErrorKind, HotKeys, HotKeysDescription, RequestError};
use cartwheel::node::ShardId;
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
use tokio::time::{Instant, sleep};

use super::RequestLog;
use crate::runtime::{Locked, Snapshot};

const SAMPLE_TIME: Duration = Duration::from_secs(1);

/// Each sample of hot keys slows every request.
const SAMPLES_MAX: usize = 4;

pub struct BucketMeter {
    /// The last survey of the job in `maintenance/bucket_sizes.rs`.
    pub sizes: Snapshot<BTreeMap<BucketId, BucketSize>>,
    pub log: RequestLog,
    /// The scrub is the only writer.
    pub largest: Snapshot<LargestKeys>,
    /// Shards share the tokens, so that one hot key can use the whole limit.
    limiters: Locked<BTreeMap<BucketId, RateLimiter>>,
    shards: Vec<Locked<ShardMeter>>,
}

/// Aligned, so that no two shards write to one cache line.
#[derive(Default)]
#[repr(align(128))]
struct ShardMeter {
    buckets: BTreeMap<BucketId, BucketUsage>,
    samples: Vec<Weak<Locked<HotKeySketch>>>,
}

impl BucketMeter {
    pub fn new(shards: u16, log: RequestLog) -> Self {
        let shards = (0..shards).map(|_| Locked::default()).collect();
        Self { sizes: Snapshot::default(), log, largest: Snapshot::default(), limiters: Locked::default(), shards }
    }

    pub(crate) fn count(&self, shard: ShardId, bucket: &Bucket, request: &KeyRequest) {
        self.shards[shard.index()].lock().count(bucket, request.key(), request.is_write());
    }

    /// Counts a page of a query as a read of the key `partition_key/`.
    pub fn count_query(&self, bucket: &Bucket, partition_key: &[u8]) {
        self.shards[0].lock().count(bucket, &[partition_key, &[SORT_KEY_SEPARATOR]].concat(), false);
    }

    pub fn take_token(&self, bucket: &Bucket, now: Moment) -> Result<(), RequestError> {
        self.take_tokens(bucket, 1, now)
    }

    pub fn take_tokens(&self, bucket: &Bucket, tokens: u64, now: Moment) -> Result<(), RequestError> {
        if bucket.rate_limit == 0 {
            return Ok(());
        }
        self.limiters.lock().entry(bucket.id).or_default().admit(bucket, tokens, now)
    }

    pub(crate) fn count_error(&self, shard: ShardId, bucket: BucketId, error: &RequestError) {
        if let Some(usage) = self.shards[shard.index()].lock().buckets.get_mut(&bucket) {
            usage.errors += u64::from(error.kind() != ErrorKind::Conflict);
            usage.rate_limited += u64::from(matches!(error, RequestError::RateLimited { .. }));
            usage.over_quota += u64::from(matches!(error, RequestError::QuotaExceeded { .. }));
        }
    }

    pub fn drop_deleted(&self, ring: &Ring) {
        self.limiters.lock().retain(|id, _| ring.bucket_of(*id).is_some());
        self.shards.iter().for_each(|shard| shard.lock().buckets.retain(|id, _| ring.bucket_of(*id).is_some()));
    }

    /// The keys and bytes; zero before the first survey.
    pub fn size_of(&self, bucket: &Bucket) -> (u64, u64) {
        self.sizes.read().get(&bucket.id).map_or((0, 0), |size| (size.keys, size.bytes))
    }

    /// The usage of all buckets, those with a limit first, and deleted ones last.
    pub fn usage(&self, ring: &Ring) -> Vec<BucketUsage> {
        let mut buckets: Vec<_> = ring.buckets().collect();
        buckets.sort_by_key(|bucket| (bucket.is_deleted(), bucket.quota_bytes == 0 && bucket.rate_limit == 0));
        buckets.into_iter().map(|bucket| self.usage_of(bucket)).collect()
    }

    fn usage_of(&self, bucket: &Bucket) -> BucketUsage {
        let shards: Vec<_> = self.shards.iter().filter_map(|own| own.lock().buckets.get(&bucket.id).cloned()).collect();
        let sum = |count: fn(&BucketUsage) -> u64| shards.iter().map(count).sum();
        let (keys, bytes) = self.size_of(bucket);
        BucketUsage {
            name: bucket.name.clone(),
            reads: sum(|usage| usage.reads),
            writes: sum(|usage| usage.writes),
            errors: sum(|usage| usage.errors),
            rate_limited: sum(|usage| usage.rate_limited),
            over_quota: sum(|usage| usage.over_quota),
            keys,
            bytes,
            // An operator can't raise the quota of a deleted bucket, so its alert would never resolve.
            quota_bytes: if bucket.is_deleted() { 0 } else { bucket.quota_bytes },
        }
    }

    pub async fn sample(
        self: Arc<Self>,
        ring: Arc<Ring>,
        HotKeys { bucket }: HotKeys,
        timeout: Duration,
    ) -> Result<HotKeysDescription, RequestError> {
        let largest = self.largest.current().largest(&ring, bucket.as_deref());
        let (sketch, began) = (Arc::new(Locked::new(HotKeySketch::of(bucket))), Instant::now());
        for shard in &self.shards {
            let samples = &mut shard.lock().samples;
            samples.retain(|sample| sample.strong_count() > 0);
            if samples.len() >= SAMPLES_MAX {
                return Err(RequestError::overloaded());
            }
            samples.push(Arc::downgrade(&sketch));
        }
        sleep(SAMPLE_TIME.min(timeout * 3 / 4)).await;
        Ok(HotKeysDescription {
            sampled_ms: began.elapsed().as_millis() as u64,
            keys: sketch.lock().hottest(),
            largest,
        })
    }
}

impl ShardMeter {
    fn count(&mut self, bucket: &Bucket, key: &[u8], is_write: bool) {
        let usage = self.buckets.entry(bucket.id).or_default();
        usage.reads += u64::from(!is_write);
        usage.writes += u64::from(is_write);
        for sketch in self.samples.iter().filter_map(Weak::upgrade) {
            sketch.lock().count(bucket, key, is_write);
        }
    }
}
