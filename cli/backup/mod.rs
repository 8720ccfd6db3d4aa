//! The storages and the terminal of `cartwheel backup` and `cartwheel restore`; the crate `cartwheel-backup` does the work.

mod directory;
mod encrypted;
mod s3;
mod s3_requests;

use std::cell::RefCell;
use std::io;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::rc::Rc;

use bytesize::ByteSize;
use cartwheel_backup::{BackupError, Event, Host, Repository, Storage, WrongClocks};
use clap::{Args, ValueHint};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use time::OffsetDateTime;

use crate::connection::Target;
use crate::error::failure::Failure;
use crate::output;

pub use encrypted::create_key;

// This struct has no doc comment, because clap would show that comment instead of the command's own help.
#[derive(Debug, Args)]
pub struct Location {
    /// A directory, or s3://BUCKET/PREFIX
    pub target: String,
    /// The key of encrypted backups, from `cartwheel backup key`
    #[arg(long, env = "CARTWHEEL_BACKUP_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub key_file: Option<PathBuf>,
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
        Ok(Repository::new(&self.target, storage, Rc::new(Terminal::default())))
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

pub fn rate(word: &str) -> Result<NonZeroU64, String> {
    let expected = "expected bytes per second, such as 50MB";
    let bytes = cartwheel::units::rate(word).map_err(|bad| bad.or_expected(expected))?;
    NonZeroU64::new(bytes).ok_or_else(|| expected.to_owned())
}
/// The progress bar and the notes of a backup or a restore.
#[derive(Default)]
pub struct Terminal(RefCell<Option<ProgressBar>>);

impl Host for Terminal {
    fn report(&self, event: Event<'_>) {
        let mut bar = self.0.borrow_mut();
        match (event, &*bar) {
            (Event::Began { action, steps }, _) => *bar = Some(new_bar(action, steps)),
            (Event::Progress { steps, bytes }, Some(bar)) => {
                let megabytes = bytes as f64 / 1e6;
                bar.set_position(steps as u64);
                bar.set_message(format!(
                    "{}, {:.1} MB/s",
                    ByteSize(bytes).display().iec(),
                    megabytes / bar.elapsed().as_secs_f64().max(0.001)
                ));
            }
            (Event::Progress { .. } | Event::Ended, _) => *bar = None,
            (Event::Note(text), Some(bar)) => bar.suspend(|| output::note(text)),
            (Event::Note(text), None) => output::note(text),
        }
    }

    fn now(&self) -> OffsetDateTime {
        OffsetDateTime::now_utc()
    }

    fn random(&self) -> u16 {
        rand::random()
    }
}

fn new_bar(action: &'static str, steps: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{prefix} {bar:30} {percent}% {msg}, {eta} left");
    let bar = ProgressBar::new(steps as u64).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar.with_prefix(action).with_finish(ProgressFinish::AndClear)
}

// This struct has no doc comment, because clap would show that comment instead of the command's own help.
#[derive(Clone, Copy, Debug, Args)]
pub struct ClockOption {
    /// Go by the times of the changes, although the cluster's clocks were wrong at the given time
    #[arg(long)]
    ignore_wrong_clocks: bool,
}

impl ClockOption {
    pub fn rule(self) -> WrongClocks {
        if self.ignore_wrong_clocks { WrongClocks::Ignore } else { WrongClocks::Refuse }
    }
}
