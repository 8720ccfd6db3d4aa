//! The place of a repository: a local directory, or a prefix in an S3 bucket.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use bytes::Bytes;
use cartwheel_client::rustls;
use futures::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt};

use super::directory;

pub enum Location {
    Directory(PathBuf),
    S3(PrefixStore<AmazonS3>),
}

impl Location {
    /// Parses a path or `s3://BUCKET/PREFIX`. The endpoint and the credentials come from the `AWS_*` variables.
    pub fn parse(text: &str) -> io::Result<Self> {
        let (bucket, prefix) = match text.split_once("://") {
            None if !text.is_empty() => return Ok(Self::Directory(text.into())),
            Some(("s3", rest)) => rest.split_once('/').unwrap_or((rest, "")),
            _ => return Err(io::Error::other("give a directory, or s3://BUCKET/PREFIX")),
        };
        // The HTTP client needs a default provider. An error means that the process has one already.
        #[allow(
            deprecated,
            reason = "ring lacks post-quantum key exchange, but is the provider of all our TLS"
        )]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let store = AmazonS3Builder::from_env()
            .with_bucket_name(bucket)
            .build()?;
        let prefix = Path::parse(prefix).map_err(io::Error::other)?;
        Ok(Self::S3(PrefixStore::new(store, prefix)))
    }

    pub async fn read(&self, name: &str) -> io::Result<Bytes> {
        match self {
            Self::Directory(root) => blocking(root.join(name), fs::read).await.map(Bytes::from),
            Self::S3(store) => Ok(store.get(&name.into()).await?.bytes().await?),
        }
    }

    /// Creates or replaces a file atomically and durably.
    pub async fn write(&self, name: &str, bytes: Bytes) -> io::Result<()> {
        match self {
            Self::Directory(root) => {
                blocking(root.join(name), move |path| directory::write(&path, &bytes)).await
            }
            Self::S3(store) => Ok(store.put(&name.into(), bytes.into()).await.map(drop)?),
        }
    }

    pub async fn remove(&self, name: &str) -> io::Result<()> {
        match self {
            Self::Directory(root) => {
                blocking(root.join(name), |path| directory::remove(&path)).await
            }
            Self::S3(store) => Ok(store.delete(&name.into()).await?),
        }
    }

    /// The files below a folder, with their sizes.
    pub async fn list(&self, folder: &'static str) -> io::Result<BTreeMap<String, u64>> {
        match self {
            Self::Directory(root) => {
                blocking(root.clone(), |root| directory::list(&root, folder)).await
            }
            Self::S3(store) => {
                let files = store.list(Some(&folder.into()));
                Ok(files
                    .map_ok(|file| (file.location.to_string(), file.size))
                    .try_collect()
                    .await?)
            }
        }
    }
}

async fn blocking<T: Send + 'static>(
    path: PathBuf,
    work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(|| work(path)).await?
}
