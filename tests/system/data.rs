//! Many numbered keys, whose values follow from their number and generation.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{Bucket, DeleteItem, Object, PutItem};
use futures::stream::{self, StreamExt, TryStreamExt};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::cluster::Cluster;
use crate::outcome::Outcome;

/// The bytes that a store has of a new record beside its value, the key included, as the scrub counts them.
pub const RECORD_OVERHEAD: u64 = 111;

const BATCH_LEN: u64 = 100;
const BATCHES_IN_FLIGHT: usize = 6;

/// The keys from 0 up to a number.
#[derive(Clone, Copy)]
pub struct Data {
    pub keys: u64,
    pub value_len: usize,
    /// `None`: they are deleted.
    pub generation: Option<u64>,
}

impl Data {
    /// Writes keys that don't exist yet.
    pub async fn create(cluster: &Cluster, keys: u64, value_len: usize) -> Outcome<Self> {
        let data = Self { keys, value_len, generation: Some(0) };
        data.each_batch(cluster, async |bucket, numbers| {
            let items = numbers.iter().filter_map(|number| data.item(*number));
            all(bucket.put_batch(items).send().await).map(drop)
        })
        .await?;
        Ok(data)
    }

    /// Replaces what the keys have by this generation.
    pub async fn write(self, cluster: &Cluster) -> Outcome {
        self.each_batch(cluster, async |bucket, numbers| {
            let found = numbers.iter().copied().zip(read(bucket, numbers).await?);
            let replace = |(number, old): (u64, Object)| Some(self.item(number)?.context(old.context));
            let delete = |(number, old): (u64, Object)| DeleteItem::new(key(number), old.context);
            let written = match self.generation {
                Some(_) => bucket.put_batch(found.filter_map(replace)).send().await,
                None => bucket.delete_batch(found.map(delete)).send().await,
            };
            all(written).map(drop)
        })
        .await
    }

    /// Fails unless each key has this generation and nothing else, read from `r` owners.
    pub async fn check(self, cluster: &Cluster, r: u8) -> Outcome {
        self.each_batch(cluster, async |bucket, numbers| {
            let get = bucket.get_batch(numbers.iter().copied().map(key));
            for (number, found) in numbers.iter().zip(all(get.r(r).strict().send().await)?) {
                if !found.values.iter().map(|value| &value.bytes).eq(&self.value(*number)) {
                    return Err(format!("{} is wrong: {found:?}", key(*number)).into());
                }
            }
            Ok(())
        })
        .await
    }

    async fn each_batch(self, cluster: &Cluster, work: impl AsyncFn(&Bucket, &[u64]) -> Outcome) -> Outcome {
        let client = cluster.clients().timeout(Duration::from_secs(60)).retries(50);
        let bucket = client.build().await?.bucket("default");
        let firsts = stream::iter((0..self.keys).step_by(BATCH_LEN as usize));
        let batches = firsts.map(async |first| {
            let numbers = Vec::from_iter(first..self.keys.min(first + BATCH_LEN));
            work(&bucket, &numbers).await
        });
        batches.buffer_unordered(BATCHES_IN_FLIGHT).try_collect().await
    }

    fn item(self, number: u64) -> Option<PutItem> {
        Some(PutItem::new(key(number), self.value(number)?))
    }

    /// Random bytes: they don't compress.
    fn value(self, number: u64) -> Option<Bytes> {
        let mut value = vec![0; self.value_len];
        SmallRng::seed_from_u64(self.generation? << 40 | number).fill_bytes(&mut value);
        Some(value.into())
    }
}

pub fn key(number: u64) -> String {
    format!("key-{number:010}")
}

async fn read(bucket: &Bucket, numbers: &[u64]) -> Outcome<Vec<Object>> {
    all(bucket.get_batch(numbers.iter().copied().map(key)).send().await)
}

fn all<T>(outcomes: Vec<Result<T, cartwheel_client::Error>>) -> Outcome<Vec<T>> {
    Ok(outcomes.into_iter().collect::<Result<_, _>>()?)
}
