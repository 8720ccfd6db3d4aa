//! Workload of a run.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel_client::Client;
use futures::future::ready;
use futures::{StreamExt, TryStreamExt};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};

use super::mix::{Mix, Operation};
use crate::error::failure::Failure;
use crate::removal::delete_keys;
use crate::request_options::RequestOptions;

/// Default bucket of the benchmark, separate from the buckets with real data.
pub const OWN_BUCKET: &str = "cartwheel-bench";

/// Maximum number of puts in flight while the keys are loaded: enough to keep the nodes busy.
const LOAD_PUTS_MAX: usize = 512;

/// Maximum size of the values in flight while the keys are loaded.
const LOAD_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Parameters of a benchmark run, other than the cluster's endpoints.
pub struct Workload {
    pub mix: Mix,
    pub bucket: String,
    pub cleanup: Cleanup,
    pub keys: u64,
    /// Key prefix, if the keys of an earlier run are to be reused.
    pub names: Option<String>,
    /// At most one for each connection.
    pub threads: u32,
    pub connections: u32,
    /// Operations in flight on one connection.
    pub depth: u32,
    pub length: Duration,
    /// Operations per second, in an open loop.
    pub rate: Option<f64>,
    /// Whether requests go straight to an owner of their key.
    pub direct: bool,
    pub zipf: Option<f64>,
    pub values: Values,
}

/// Incompressible values. Large ones are cut from one block of random bytes, which saves the time to draw them.
#[derive(Clone)]
pub struct Values {
    block: Bytes,
    len: usize,
}

impl Workload {
    /// Whether all keys must be written before the run, as needed for reads, skewed writes and reusable keys.
    pub fn loads_first(&self) -> bool {
        // Such keys have no plain values, and a write needs no context.
        if self.mix.has(&[Operation::Increment, Operation::SetField, Operation::Transaction]) {
            return false;
        }
        let reads = [Operation::Get, Operation::Modify, Operation::List, Operation::Scan, Operation::Query];
        self.mix.has(&reads) || self.zipf.is_some() || self.names.is_some()
    }

    /// Whether writes need the contexts of keys that exist.
    pub fn replaces(&self) -> bool {
        self.mix.has(&[Operation::Put])
    }

    /// The key prefix: `names` if given, otherwise a prefix that is unique to this run.
    pub fn prefix(&self) -> String {
        let named = self.names.as_ref().map(|name| format!("{name}-"));
        named.unwrap_or_else(|| format!("bench-{:08x}-", rand::random::<u32>()))
    }

    /// The number of operations in flight.
    pub fn workers(&self) -> u64 {
        u64::from(self.connections) * u64::from(self.depth)
    }

    /// Puts in flight per worker while the keys are loaded.
    pub fn load_depth(&self) -> usize {
        let fit = LOAD_BYTES_MAX / self.values.len().max(1);
        let workers = usize::try_from(self.workers()).unwrap_or(usize::MAX);
        (fit.min(LOAD_PUTS_MAX) / workers).max(1)
    }
}

impl Values {
    /// Shorter values are drawn afresh: the dictionary of a table would learn the block.
    const CUT_LEN_MIN: usize = 4096;

    /// Number of different large values.
    const VARIETY: usize = 64 * 1024;

    pub fn new(len: usize) -> Self {
        let mut block = vec![0; len + Self::VARIETY];
        SmallRng::seed_from_u64(0).fill_bytes(&mut block);
        let block = block.into();
        Self { block, len }
    }

    pub fn any(&self, random: &mut SmallRng) -> Bytes {
        if self.len < Self::CUT_LEN_MIN {
            let mut value = vec![0; self.len];
            random.fill_bytes(&mut value);
            return value.into();
        }
        let from = random.random_range(0..Self::VARIETY);
        self.block.slice(from..from + self.len)
    }

    pub fn len(&self) -> usize {
        self.len
    }
}

/// The data that a run deletes at its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    Nothing,
    /// The run's keys, from a bucket that others may use.
    Keys,
    /// The bucket, which the run has created for itself alone.
    Bucket,
}

impl Cleanup {
    /// Deletes the run's data, and returns a note for the user. A failure is only noted, so that the report is not lost.
    pub async fn perform(self, client: &Client, policy: &Policy, prefix: &str) -> String {
        let name = &policy.name;
        let deleted = match self {
            Self::Nothing => return format!("the keys {prefix}* are kept in the bucket {name}"),
            Self::Keys => delete_prefix(client, policy, prefix).await,
            Self::Bucket => client.delete_bucket(name).await.map_err(Failure::from),
        };
        match deleted {
            Ok(()) => format!("the keys {prefix}* were deleted"),
            Err(error) => format!("the keys {prefix}* may remain in the bucket {name}: {error}"),
        }
    }
}

async fn delete_prefix(client: &Client, policy: &Policy, prefix: &str) -> Result<(), Failure> {
    let bucket = client.bucket(&policy.name);
    let keys = if policy.ordered {
        bucket.scan().prefix(prefix).keys()
    } else {
        bucket.keys().try_filter(|key| ready(key.starts_with(prefix.as_bytes()))).boxed()
    };
    delete_keys(&bucket, keys, &RequestOptions::default()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_differ_and_have_their_length() {
        let mut random = SmallRng::seed_from_u64(1);
        let values = Values::new(100);
        let (one, other) = (values.any(&mut random), values.any(&mut random));
        assert_eq!((one.len(), other.len()), (100, 100));
        assert_ne!(one, other);
        assert_eq!(Values::new(0).any(&mut random).len(), 0);
    }
}
