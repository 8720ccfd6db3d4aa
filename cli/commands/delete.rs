//! `cartwheel delete BUCKET KEY`.

use std::ffi::OsString;

use bytes::Bytes;
use cartwheel_client::{Bucket, Context, Written};
use clap::Args;
use serde::Serialize;

use crate::arguments::Target;
use crate::connection;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::request_options::RequestOptions;
use crate::tokens;

/// Delete a key, or the values that a context covers
///
/// With --context, exactly the values that it covers are deleted: a value written later survives. Without it, the key
/// is read first and its current values are deleted; the exit code is 1 if there are none. A delete leaves a tombstone
/// until garbage collection purges it: see `explain` and `jobs`.
#[derive(Debug, Args)]
pub struct Delete {
    /// Bucket name
    bucket: String,
    /// Key, any bytes
    key: OsString,
    #[command(flatten)]
    options: RequestOptions,
}

#[derive(Serialize)]
struct Report {
    context: String,
}

impl Delete {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let deleted = connection::block_on(self.delete(target))?;
        let context = tokens::token(&deleted.context);
        match format {
            Some(Format::Json) => Ok(output::json(&Report { context })?),
            Some(Format::Table) => Ok(output::line(&format!("context {context}"))?),
            None => Ok(()),
        }
    }

    async fn delete(&self, target: &Target) -> Result<Written, Failure> {
        let bucket = target.connect().await?.bucket(&self.bucket);
        let key = tokens::word(self.key.clone());
        let context = match self.options.context() {
            Some(given) => given,
            None => self.read(&bucket, &key).await?,
        };
        let request = self.options.delete(bucket.delete(key, context));
        request.send().await.map_err(Failure::Write)
    }

    async fn read(&self, bucket: &Bucket, key: &Bytes) -> Result<Context, Failure> {
        let object = self.options.read(bucket.get(key)).send().await?;
        if object.is_absent() {
            Err(Failure::not_found(self.bucket.clone(), key, None))
        } else {
            Ok(object.context)
        }
    }
}
