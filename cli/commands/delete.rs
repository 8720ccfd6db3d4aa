//! `cartwheel delete BUCKET KEY` and `cartwheel delete BUCKET --prefix PREFIX`.

use std::ffi::OsString;

use bytes::Bytes;
use cartwheel_client::{Bucket, Context, Written};
use clap::Args;
use serde::Serialize;

use crate::bucket_view::BucketView;
use crate::confirmation::Confirmation;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::removal::delete_keys;
use crate::request_options::{Expected, RequestOptions, with_expected};
use crate::tokens::{self, Tokens};

/// Delete a key, the values that a context covers, or all keys with a prefix
///
/// With --context, exactly the values that it covers are deleted: a value written later survives. Without it, the key
/// is read first and its current values are deleted; the exit code is 1 if there are none. A delete leaves a tombstone
/// until garbage collection purges it: see `explain` and `jobs`.
#[derive(Debug, Args)]
pub struct Delete {
    /// Bucket name
    bucket: String,
    /// Key, any bytes; in a table PARTITION_KEY/SORT_KEY, or the key attributes as a JSON object
    #[arg(required_unless_present = "prefix")]
    key: Option<OsString>,
    /// Delete only if the key has a value, and --context covers all its values; else the exit code is 3
    #[arg(long, requires = "context")]
    if_unchanged: bool,
    #[command(flatten)]
    expected: Expected,
    /// Delete all keys with this prefix from an ordered or partitioned bucket, one by one; with -o json: {"deleted":NUMBER}
    ///
    /// A value that is written meanwhile may survive. An interrupted delete can be repeated.
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["key", "context", "if_unchanged", "Expected"])]
    prefix: Option<OsString>,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    options: RequestOptions,
}

#[derive(Serialize)]
struct PrefixReport {
    deleted: u64,
}

impl Delete {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        if let Some(prefix) = &self.prefix {
            return self.delete_prefix(&tokens::word(prefix.clone()), target, format);
        }
        let deleted = connection::block_on(self.delete(target))?;
        if format.is_some() {
            output::show(format, &Tokens::new(&deleted.context, deleted.version), Tokens::as_text)?;
        }
        Ok(())
    }

    fn delete_prefix(&self, prefix: &[u8], target: &Target, format: Option<Format>) -> Result<(), Failure> {
        // An unset shell variable must not empty the bucket.
        if prefix.is_empty() {
            return Err(UsageError::EmptyPrefix.into());
        }
        let (name, shown) = (&self.bucket, output::readable(prefix));
        self.confirmation.ask(&format!("delete all keys of the bucket {name} that begin with {shown}"), name)?;
        let deleted = connection::block_on(async {
            let client = target.connect().await?;
            let (bucket, prefix) = (client.bucket(name), BucketView::fetch(&client, name).await?.prefix(&self.prefix)?);
            delete_keys(&bucket, bucket.scan().prefix(prefix).keys(), &self.options).await
        })?;
        let as_text = |report: &PrefixReport| format!("keys deleted: {}", report.deleted);
        Ok(output::show(format, &PrefixReport { deleted }, as_text)?)
    }

    async fn delete(&self, target: &Target) -> Result<Written, Failure> {
        let client = target.connect().await?;
        let (bucket, view) = (client.bucket(&self.bucket), BucketView::fetch(&client, &self.bucket).await?);
        let key = view.key(&self.key.clone().unwrap_or_default())?;
        let not_found = || view.not_found(&self.bucket, &key, None);
        let context = match self.options.context() {
            Some(given) => given,
            None if self.expected.if_version.is_some() || self.expected.if_value.is_some() => Context::default(),
            // With only -w given, leave the read to the client library's delete.
            None if self.options.sets_only_w() && !self.if_unchanged => {
                let written = self.options.delete(bucket.delete(&key)).send().await.map_err(Failure::Write)?;
                return if written.found == 0 { Err(not_found()) } else { Ok(written) };
            }
            None => self.read(&bucket, &key).await?.ok_or_else(not_found)?,
        };
        let mut request = self.options.delete(bucket.delete(key).context(context));
        if self.if_unchanged {
            request = request.if_unchanged();
        }
        with_expected!(request, self.expected).send().await.map_err(Failure::Write)
    }

    /// The context for the delete; `None` if the key has no value.
    async fn read(&self, bucket: &Bucket, key: &Bytes) -> Result<Option<Context>, Failure> {
        let object = self.options.read(bucket.get(key)).send().await?;
        if object.is_absent() {
            return Ok(None);
        }
        // A version means a linearizable bucket, where a context would make the delete conditional.
        Ok(Some(if object.version.is_some() { Context::default() } else { object.context }))
    }
}
