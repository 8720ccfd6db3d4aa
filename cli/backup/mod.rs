//! The storages and the terminal of `cartwheel backup` and `cartwheel restore`; the crate `cartwheel-backup` does the work.

mod directory;
mod encrypted;
mod s3;
mod s3_requests;
mod terminal;

use std::io;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::rc::Rc;

use bytesize::ByteSize;
use cartwheel_backup::{BackupError, Repository, Storage};
use clap::{Args, ValueHint};
pub use encrypted::create_key;

use crate::connection::Target;
use crate::failure::Failure;

// This struct has no doc comment, because clap would show that comment instead of the command's own help.
#[derive(Debug, Args)]
pub struct Location {
    /// A directory, or s3://BUCKET/PREFIX
    target: String,
    /// The key of encrypted backups, from `cartwheel backup key`
    #[arg(long, env = "CARTWHEEL_BACKUP_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath)]
    key_file: Option<PathBuf>,
}

impl Location {
    /// With `is_new_allowed`, a directory need not exist yet, but its parent must.
    pub fn open(&self, is_new_allowed: bool) -> Result<Repository, Failure> {
        let storage = self.storage(is_new_allowed);
        let mut storage = storage.map_err(|cause| BackupError::File {
            action: "use",
            file: self.target.clone(),
            cause: cause.to_string(),
        })?;
        if let Some(path) = &self.key_file {
            let encrypted = encrypted::Encrypted::open(storage, path);
            storage =
                Rc::new(encrypted.map_err(|cause| Failure::File { action: "read", path: path.clone(), cause })?);
        }
        Ok(Repository::new(&self.target, storage, Rc::new(terminal::Terminal::default())))
    }

    fn storage(&self, is_new_allowed: bool) -> io::Result<Rc<dyn Storage>> {
        match self.target.split_once("://") {
            None if !self.target.is_empty() && !self.target.starts_with("s3:") => {
                Ok(Rc::new(directory::Directory::open(self.target.as_ref(), is_new_allowed)?))
            }
            Some(("s3", rest)) => Ok(Rc::new(s3::S3::open(rest)?)),
            _ => Err(io::Error::other("give a directory, or s3://BUCKET/PREFIX")),
        }
    }
}

/// Connects, and runs a backup or a restore.
pub async fn on_cluster<T>(
    target: &Target,
    work: impl AsyncFnOnce(&cartwheel_backup::Target<'_>) -> Result<T, BackupError>,
) -> Result<T, Failure> {
    let client = target.connect().await?;
    // The credentials are loaded by now, so the builder can't fail.
    let builder = || target.builder(&target.endpoints).unwrap_or_else(|_| cartwheel_client::Client::builder());
    Ok(work(&cartwheel_backup::Target { client: &client, builder: &builder, timeout: target.timeout() }).await?)
}

/// Parses the value of `--rate`.
pub fn rate(word: &str) -> Result<NonZeroU64, &'static str> {
    let bytes = word.strip_suffix("/s").unwrap_or(word).parse::<ByteSize>();
    let rate = bytes.ok().and_then(|bytes| NonZeroU64::new(bytes.as_u64()));
    rate.ok_or("expected bytes per second, such as 50MB")
}
