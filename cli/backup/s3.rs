//! A repository under a prefix of an S3 bucket.

use std::io;

use bytes::Bytes;
use cartwheel_backup::{Files, Storage};
use futures::future::LocalBoxFuture;
use futures::{TryFutureExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{GetResult, ObjectStore, ObjectStoreExt, RetryConfig};
use reqwest::Url;

use super::s3_requests::{PatientConnector, root_cause};

pub struct S3(PrefixStore<AmazonS3>);

impl S3 {
    /// Opens `BUCKET/PREFIX`. The endpoint and the credentials come from the `AWS_*` variables.
    pub fn open(location: &str) -> io::Result<Self> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        // The connector retries.
        let once = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        let store =
            AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(once).with_http_connector(PatientConnector);
        // Object Lock refuses a put without a checksum, and some providers lack `DeleteObjects`.
        let store =
            with_trimmed_values(store.with_checksum_algorithm(Checksum::SHA256).with_disable_bulk_delete(true))?;
        check_names(&store)?;
        Ok(Self(PrefixStore::new(store.build().map_err(plain)?, Path::parse(prefix).map_err(io::Error::other)?)))
    }
}

impl Storage for S3 {
    fn read<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move { self.0.get(&file.into()).and_then(GetResult::bytes).await.map_err(plain) })
    }

    fn write<'a>(&'a self, file: &'a str, bytes: Bytes) -> LocalBoxFuture<'a, io::Result<u64>> {
        let len = bytes.len() as u64;
        Box::pin(async move { self.0.put(&file.into(), bytes.into()).await.map(|_| len).map_err(plain) })
    }

    fn remove<'a>(&'a self, file: &'a str) -> LocalBoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            match self.0.delete(&file.into()).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                removed => removed.map_err(plain),
            }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> LocalBoxFuture<'a, io::Result<Files>> {
        let files = self.0.list(Some(&folder.into())).map_ok(|file| (file.location.to_string(), file.size));
        Box::pin(async move { files.try_collect().await.map_err(plain) })
    }
}

/// The innermost cause of an error, without the URL and the layers of object_store around it.
fn plain(error: object_store::Error) -> io::Error {
    let cause = root_cause(&error);
    let element = |name: &str| Some(cause.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let cause = match (cause.split_once('<'), element("Code"), element("Message")) {
        (Some((status, _)), Some(code), Some(message)) => format!("{status}{code}: {message}"),
        _ => cause,
    };
    io::Error::new(io::Error::from(error).kind(), cause)
}

/// Removes the line break and the byte order mark that a variable has if it was filled from a file.
fn with_trimmed_values(mut store: AmazonS3Builder) -> io::Result<AmazonS3Builder> {
    for (key, variable) in [
        (AmazonS3ConfigKey::AccessKeyId, "AWS_ACCESS_KEY_ID"),
        (AmazonS3ConfigKey::SecretAccessKey, "AWS_SECRET_ACCESS_KEY"),
        (AmazonS3ConfigKey::Token, "AWS_SESSION_TOKEN"),
        (AmazonS3ConfigKey::Region, "AWS_REGION"),
        (AmazonS3ConfigKey::Endpoint, "AWS_ENDPOINT"),
        (AmazonS3ConfigKey::S3Endpoint, "AWS_ENDPOINT_URL_S3"),
    ] {
        let Some(value) = store.get_config_value(&key) else { continue };
        let value = io::read_to_string(crate::files::decoded(value.as_bytes()))?;
        if value.trim().contains(char::is_control) {
            return Err(io::Error::other(format!("{variable} has a line break or a control character: give one line")));
        }
        store = store.with_config(key, value.trim());
    }
    Ok(store)
}

/// Refuses an endpoint, bucket or region that makes an invalid URL: object_store 0.14.2 panics when it signs one.
fn check_names(store: &AmazonS3Builder) -> io::Result<()> {
    let is_made_of = |text: &str, signs: &str| {
        !text.is_empty() && text.chars().all(|own| own.is_ascii_alphanumeric() || signs.contains(own))
    };
    let is_url = |text: &str| {
        Url::parse(text).is_ok_and(|url| {
            text.starts_with(&format!("{}://", url.scheme())) && ["http", "https"].contains(&url.scheme())
        })
    };
    let value = |key| store.get_config_value(&key);
    if [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint]
        .into_iter()
        .filter_map(value)
        .any(|url| !is_url(&url) || !is_made_of(&url, "-._~:/[]%"))
    {
        return Err(io::Error::other("AWS_ENDPOINT must be a URL, such as https://s3.example.com"));
    }
    if [AmazonS3ConfigKey::Bucket, AmazonS3ConfigKey::Region]
        .into_iter()
        .filter_map(value)
        .any(|name| !is_made_of(&name, "-._"))
    {
        return Err(io::Error::other("the bucket and AWS_REGION must be names of letters, digits, '-', '.' and '_'"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_loses_the_line_break_of_its_file_and_a_key_of_two_lines_is_refused_by_name() {
        let trimmed = |key| with_trimmed_values(AmazonS3Builder::new().with_access_key_id(key));
        let store = trimmed("\u{feff}dummy\r\n").unwrap();
        assert_eq!(store.get_config_value(&AmazonS3ConfigKey::AccessKeyId).unwrap(), "dummy");
        assert!(trimmed("dummy\nother").unwrap_err().to_string().starts_with("AWS_ACCESS_KEY_ID has a line break"));
    }
}
