//! The bucket of a copy, and the retries of its requests.

use cartwheel::bucket::Bucket as Policy;
use cartwheel::cluster::default_database;
use cartwheel::message::client::RequestError;
use cartwheel_client::{Client, ConflictRule, Error, ErrorKind, ValueType};
use tokio::time::{Instant, sleep};

use super::server::RETRY_PAUSE;
use crate::connection::PATIENCE;
use crate::error::failure::Failure;
use crate::error::redis::CopyError;
use crate::output;
use crate::policy::policy;

/// The bucket with this name, or else the one with this database number, if a bucket has the number.
pub async fn find(client: &Client, name: Option<&str>, number: i64) -> Result<Option<Policy>, Failure> {
    let Some(name) = name else {
        let mut buckets = client.buckets().await?.into_iter();
        return Ok(buckets.find(|bucket| bucket.redis_database.map(i64::from) == Some(number)));
    };
    let policy = policy(client, name).await?;
    if policy.conflict == ConflictRule::Siblings || policy.value_type != ValueType::Bytes || policy.partitioned {
        return Err(CopyError::UnfitBucket { name: policy.name }.into());
    }
    Ok(Some(policy))
}

/// Creates the bucket of a database, as the first write through the Redis port does.
pub async fn create(client: &Client, number: i64) -> Result<Policy, Failure> {
    let database = u8::try_from(number).map_err(|_| CopyError::NoDatabase { number })?;
    let wanted = default_database(database);
    let name = wanted.name.clone();
    match client.create_bucket(wanted).await {
        Ok(created) => {
            output::note(&format!("created the bucket {name} as the Redis database {number}"));
            Ok(created)
        }
        Err(error) if matches!(error.refusal(), Some(RequestError::BucketExists { .. })) => {
            Err(CopyError::NameTaken { number, name }.into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Retries an idempotent request after transient errors: a long copy must not end because one node restarts.
pub async fn with_retries<T>(request: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error) if is_transient(&error) && began.elapsed() < PATIENCE => sleep(RETRY_PAUSE).await,
            outcome => return outcome,
        }
    }
}

fn is_transient(error: &Error) -> bool {
    // A new bucket reaches the nodes at different times.
    matches!(error.refusal(), Some(RequestError::UnknownBucket { .. }))
        || matches!(error.kind(), ErrorKind::Retry | ErrorKind::RetryElsewhere | ErrorKind::OutcomeUnknown)
}
