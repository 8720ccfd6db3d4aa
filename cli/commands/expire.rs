//! `cartwheel expire BUCKET KEY DURATION`.

use std::ffi::OsString;

use cartwheel_http::Ttl;
use clap::Args;

use crate::bucket_view::BucketView;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::request_options::UpdateOptions;

/// Give the value of a key a new time to live
///
/// The value is written again if it is unchanged, with a strict quorum. The exit code is 1 if the key has no value.
#[derive(Debug, Args)]
pub struct Expire {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
    key: OsString,
    /// Time to live from now, such as 90s, 30m or 7d, or `never`
    #[arg(value_name = "DURATION")]
    ttl: Ttl,
    #[command(flatten)]
    options: UpdateOptions,
}

impl Expire {
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let (bucket, view) = (client.bucket(&self.bucket), BucketView::fetch(&client, &self.bucket).await?);
            let key = view.key(&self.key)?;
            let request = self.ttl.duration().map_or_else(|| bucket.persist(&key), |ttl| bucket.expire(&key, ttl));
            let was_found = self.options.expire(request).await.map_err(Failure::Write)?;
            if was_found { Ok(()) } else { Err(view.not_found(&self.bucket, &key, None)) }
        })
    }
}
