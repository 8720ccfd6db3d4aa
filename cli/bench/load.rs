//! Load phase of a benchmark: writes all keys before the measurement starts.

use cartwheel_client::{Bucket, Context, Error};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::keys::{KeySpace, OwnKeys};
use super::workload::Workload;

/// Writes a worker's share of the keys, or reads the keys of an earlier run. Returns the keys' contexts in key order,
/// or no contexts if the workload overwrites nothing.
pub async fn load(
    bucket: &Bucket,
    space: &KeySpace,
    mut own: OwnKeys,
    workload: &Workload,
) -> Result<Vec<Context>, Error> {
    // The last key is loaded last, so if the last key exists, all keys exist.
    let is_loaded = match workload.names {
        None => false,
        Some(_) => !bucket.get(space.name(own.last())).await?.is_absent(),
    };
    if is_loaded && !workload.replaces() {
        return Ok(Vec::new());
    }
    let mut random = space.random(own.first());
    let contexts = (0..own.count()).map(|_| {
        let (_, number) = own.next();
        let (name, value) = (space.name(number), workload.values.any(&mut random));
        async move {
            match is_loaded {
                true => Ok(bucket.get(name).await?.context),
                false => Ok(bucket.put(name, value).send().await?.context),
            }
        }
    });
    let depth = workload.load_depth();
    stream::iter(contexts).buffered(depth).try_collect().await
}
