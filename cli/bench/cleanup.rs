//! Removal of the data of a run.

use cartwheel::bucket::Bucket as Policy;
use cartwheel_client::Client;
use futures::future::ready;
use futures::{StreamExt, TryStreamExt};

use crate::failure::Failure;
use crate::removal::delete_keys;
use crate::request_options::RequestOptions;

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
    let keys = match policy.ordered {
        true => bucket.scan().prefix(prefix).keys(),
        false => bucket.keys().try_filter(|key| ready(key.starts_with(prefix.as_bytes()))).boxed(),
    };
    delete_keys(&bucket, keys, &RequestOptions::default()).await.map(drop)
}
