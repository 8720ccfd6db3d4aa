//! Deletion of the keys of a listing.

use bytes::Bytes;
use cartwheel_client::{BoxStream, Bucket, Error};
use futures::StreamExt;

use crate::error::failure::Failure;
use crate::request_options::RequestOptions;

/// The most keys that are read and deleted at once. It bounds the memory for large values.
const KEYS_AT_ONCE: usize = 256;

/// Reads each key and deletes the values that were read, so a concurrent write survives. Returns the number of deleted
/// keys.
pub async fn delete_keys(
    bucket: &Bucket,
    keys: BoxStream<'_, Result<Bytes, Error>>,
    options: &RequestOptions,
) -> Result<u64, Failure> {
    let (mut chunks, mut deleted) = (keys.chunks(KEYS_AT_ONCE), 0);
    while let Some(keys) = chunks.next().await {
        let keys = keys.into_iter().collect::<Result<Vec<_>, _>>()?;
        let entries = options.read_batch(bucket.get_batch(keys)).entries().await?;
        let items = entries.into_iter().map(|(key, object)| (key, object.context));
        for outcome in options.delete_batch(bucket.delete_batch(items)).await {
            outcome.map_err(Failure::Write)?;
            deleted += 1;
        }
    }
    Ok(deleted)
}
