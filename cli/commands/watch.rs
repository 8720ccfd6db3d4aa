//! `cartwheel watch BUCKET`.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cartwheel::message::client::WatchedKeys;
use cartwheel_client::{Bytes, Client, Event, EventKind};
use clap::Args;
use serde::Serialize;

use super::get::{Report, report};
use crate::bucket_view::BucketView;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::{files, tokens};

/// Print all keys of a bucket, and then each change
///
/// A line has `put`, `delete` or `expire`, the key, and its values, separated by tabs; with --output json it is one JSON
/// object. It shows the latest state of the key, so a state may be left out or repeated. The bucket needs --feed.
#[derive(Debug, Args)]
pub struct Watch {
    /// Bucket name
    bucket: String,
    /// Only the keys with this prefix
    #[arg(long)]
    prefix: Option<OsString>,
    /// Only this key
    #[arg(long, conflicts_with = "prefix")]
    key: Option<OsString>,
    /// Only one share of the partitions, such as 0/4 for the first of four readers
    #[arg(long, value_name = "INDEX/COUNT", value_parser = WatchedKeys::parse_share)]
    share: Option<(u16, u16)>,
    /// Resume from the cursor in this file, if it exists, and keep the cursor there after each batch is printed
    #[arg(long, value_name = "FILE")]
    cursor_file: Option<PathBuf>,
    /// Without a cursor, leave out the keys that exist already
    #[arg(long)]
    from_now: bool,
    /// End once all changes so far are printed
    #[arg(long)]
    once: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    kind: EventKind,
    key: tokens::JsonKey<'a>,
    #[serde(flatten)]
    state: Report,
}

impl Watch {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let view = BucketView::fetch(&client, &self.bucket).await?;
            let mut watch = self.watch(&client, &view)?;
            loop {
                let changes = watch.next().await?;
                let lines: io::Result<String> = changes.events.iter().map(|event| line(&view, event, format)).collect();
                output::lines(&lines?)?;
                if let Some(path) = &self.cursor_file {
                    files::replace(path, &tokens::base64(&changes.cursor)).map_err(failed("write", path))?;
                }
                if self.once && changes.is_caught_up {
                    return Ok(());
                }
            }
        })
    }

    fn watch(&self, client: &Client, view: &BucketView) -> Result<cartwheel_client::Watch, Failure> {
        let mut watch = client.bucket(&self.bucket).watch();
        watch = match &self.key {
            Some(key) => watch.key(view.key(key)?),
            None => watch.prefix(view.prefix(&self.prefix)?),
        };
        if let Some((index, count)) = self.share {
            watch = watch.share(index, count);
        }
        if let Some(path) = &self.cursor_file {
            watch = watch.cursor(stored_cursor(path).map_err(failed("read a cursor from", path))?);
        }
        if self.from_now {
            watch = watch.from_now();
        }
        Ok(if self.once { watch.heartbeat(Duration::ZERO).outage_max(Duration::ZERO) } else { watch })
    }
}

pub(super) fn stored_cursor(path: &Path) -> io::Result<Bytes> {
    match crate::files::read_text(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Bytes::new()),
        text => tokens::from_base64(&text?).map_err(io::Error::other),
    }
}

pub(super) fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |cause| Failure::File { action, path: path.into(), cause }
}

fn line(view: &BucketView, Event { key, kind, object, .. }: &Event, format: Option<Format>) -> io::Result<String> {
    if matches!(format, Some(Format::Json)) {
        return Ok(serde_json::to_string(&Line {
            kind: *kind,
            key: tokens::JsonKey(key),
            state: report(view, key, object),
        })? + "\n");
    }
    Ok(format!("{kind}\t{}\n", view.line(key, &object.values)))
}
