//! Deletion of the keys of a listing.

use bytes::Bytes;
use cartwheel_client::{BoxStream, Bucket, Error, RequestError};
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
            match outcome {
                Ok(_) => deleted += 1,
                // In a linearizable bucket, this is how a concurrent write survives.
                Err(error) if matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => {}
                Err(error) => return Err(Failure::Write(error)),
            }
        }
    }
    Ok(deleted)
}
