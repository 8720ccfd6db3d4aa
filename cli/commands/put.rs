//! `cartwheel put BUCKET KEY [VALUE]`.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel_client::Written;
use clap::Args;
use serde::de::IgnoredAny;

use super::get::SIBLING_HEADER;
use crate::bucket_view::BucketView;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::request_options::{Expected, Expiry, WriteOptions, with_expected, with_expiry};
use crate::tokens::{self, Tokens};

/// Write a value
///
/// Without --replace or --context (the vector clock from `get`), existing values are kept as siblings, so that no write
/// is lost; in a bucket with `conflict` lww or linearizable they are replaced.
/// The value of a table's item is plain JSON as `get` prints it, DynamoDB JSON, or a line of `export`; a whole item may
/// also take the place of the key.
/// With -o json: {"context":TOKEN}, a context that covers the new value
/// and the replaced values, and in a linearizable bucket "version":"DIGITS".
#[derive(Debug, Args)]
pub struct Put {
    /// Bucket name
    bucket: String,
    /// Key, any bytes; in a table PARTITION_KEY/SORT_KEY, or the key attributes as a JSON object
    key: OsString,
    /// Value; if omitted, it is read from --file or standard input
    #[arg(allow_negative_numbers = true)]
    value: Option<OsString>,
    /// Read the value from a file; `-` is standard input
    #[arg(long, value_name = "PATH", conflicts_with = "value")]
    file: Option<PathBuf>,
    /// Media type stored with the value
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Overwrite: replace all values of the key, without a context
    #[arg(long, conflicts_with_all = ["context", "if_absent", "Expected"])]
    replace: bool,
    /// Write only if the key has no value; else the exit code is 3
    ///
    /// Of many racing puts at most one wins. The put needs a majority of the key's owners.
    #[arg(long, conflicts_with = "Expected")]
    if_absent: bool,
    /// Write only if the key has a value, and --context covers all its values; else the exit code is 3
    #[arg(long, requires = "context", conflicts_with = "if_absent")]
    if_unchanged: bool,
    #[command(flatten)]
    expected: Expected,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    options: WriteOptions,
}

impl Put {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        // An item in place of the key needs no value, and only the bucket's policy tells whether it is an item.
        let may_be_item = self.value.is_none() && self.file.is_none() && self.key.as_encoded_bytes().starts_with(b"{");
        let value = if may_be_item { None } else { Some(self.value()?) };
        let written = connection::block_on(self.write(target, value))?;
        if format.is_some() {
            output::show(format, &Tokens::new(&written.context, written.version), Tokens::as_text)?;
        }
        Ok(())
    }

    async fn write(&self, target: &Target, value: Option<Bytes>) -> Result<Written, Failure> {
        let client = target.connect().await?;
        let view = BucketView::fetch(&client, &self.bucket).await?;
        let (key, value) = match (value, view.whole_item(&self.key)) {
            (None, Some(item)) => item,
            (None, None) => view.key_and_value(&self.key, self.value()?)?,
            (Some(value), _) => view.key_and_value(&self.key, value)?,
        };
        let (bucket, content_type) = (client.bucket(&self.bucket), self.content_type.clone().unwrap_or_default());
        // `get` prints a collection as JSON, which a put would store as a string in its place.
        if view.is_redis && !self.replace && matches!(value.first(), Some(b'{' | b'[')) {
            let stored = bucket.get(&key).send().await?;
            if stored.values.iter().any(|value| view.json(value).is_some()) {
                return Err(UsageError::PutOverCollection.into());
            }
        }
        if self.replace {
            let request = bucket.replace(key, value).content_type(content_type);
            return self.options.replace(with_expiry!(request, self.expiry)).await.map_err(Failure::Write);
        }
        let mut request = with_expected!(bucket.put(key, value), self.expected).content_type(content_type);
        if self.if_absent {
            request = request.if_absent();
        }
        if self.if_unchanged {
            request = request.if_unchanged();
        }
        let written = self.options.put(with_expiry!(request, self.expiry)).send().await;
        written.map_err(Failure::Write)
    }

    fn value(&self) -> Result<Bytes, Failure> {
        match (&self.value, &self.file) {
            (Some(value), _) => Ok(tokens::word(value.clone())),
            (None, Some(path)) if path.as_os_str() != "-" => from_file(path),
            (None, Some(_)) => from_stdin(),
            (None, None) if io::stdin().is_terminal() => Err(UsageError::NoValue.into()),
            (None, None) => from_stdin(),
        }
    }
}

fn from_file(path: &Path) -> Result<Bytes, Failure> {
    let file = File::open(path).map_err(|cause| cannot_read(path, cause))?;
    read(file, path)
}

fn from_stdin() -> Result<Bytes, Failure> {
    read(io::stdin().lock(), Path::new("standard input"))
}

/// Refuses the outputs of `get` that describe a key, and are not its value.
fn check_is_no_report(value: &[u8]) -> Result<(), UsageError> {
    #[derive(serde::Deserialize)]
    #[expect(dead_code, reason = "only the presence of the fields matters")]
    struct Report {
        content_types: IgnoredAny,
        from_fallbacks: bool,
    }

    if value.starts_with(format!("{SIBLING_HEADER} 1 of ").as_bytes()) {
        return Err(UsageError::PutOfSiblings);
    }
    if value.starts_with(br#"{"values":["#) && serde_json::from_slice::<Report>(value).is_ok() {
        return Err(UsageError::PutOfReport);
    }
    Ok(())
}

/// Reads at most the longest value of any bucket, since the source may be endless.
fn read(source: impl Read, path: &Path) -> Result<Bytes, Failure> {
    let (mut value, limit) = (Vec::new(), u64::from(VALUE_LEN_CEILING));
    let read = source.take(limit + 1).read_to_end(&mut value);
    read.map_err(|cause| cannot_read(path, cause))?;
    if value.len() as u64 > limit {
        return Err(Failure::EndlessValue { path: path.to_owned(), limit });
    }
    check_is_no_report(&value)?;
    Ok(value.into())
}

fn cannot_read(path: &Path, cause: io::Error) -> Failure {
    Failure::File { action: "read", path: path.to_owned(), cause }
}
