//! `cartwheel changes BUCKET`.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::message::client::ClosedHistory;
use cartwheel_client::{Bytes, Change, ChangeCause, Value};
use clap::Args;
use serde::Serialize;

use super::watch::{failed, stored_cursor};
use crate::bucket_view::{BucketView, Decoded};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::import_export::ms_of;
use crate::output::{self, Format};
use crate::{files, times, tokens};

/// Print the history of a bucket: every change with its old and new value
///
/// A line has the position, the time in UTC, the cause, the key, the old value and the new value, separated by tabs; `-`
/// stands for no value. With --output json it is one JSON object. The bucket needs --history.
#[derive(Debug, Args)]
pub struct Changes {
    /// Bucket name
    bucket: String,
    /// Only this key
    #[arg(long)]
    key: Option<OsString>,
    /// Without a cursor, begin at a time such as 2027-01-05T14:01:00Z, a local time such as 14:01, or an age such as 10m
    #[arg(long, value_name = "TIME", value_parser = times::parse)]
    since: Option<u64>,
    /// Resume from the cursor in this file, if it exists, and keep the cursor there after each batch is printed
    #[arg(long, value_name = "FILE")]
    cursor_file: Option<PathBuf>,
    /// Stop after the changes that were acknowledged before the command began
    #[arg(long)]
    once: bool,
}

#[derive(Serialize)]
struct Line<'a> {
    position: (u64, u32),
    time_ms: u64,
    cause: ChangeCause,
    key: tokens::JsonKey<'a>,
    old: Option<State>,
    new: Option<State>,
}

#[derive(Serialize)]
struct State {
    /// In base64.
    value: String,
    /// As text, since a version does not fit the numbers of JavaScript.
    version: String,
    expires_ms: Option<u64>,
    #[serde(flatten)]
    decoded: Decoded,
}

impl Changes {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let view = BucketView::fetch(&client, &self.bucket).await?;
            let mut history = client.bucket(&self.bucket).history();
            if let Some(key) = &self.key {
                history = history.key(view.key(key)?);
            }
            let mut stored = Bytes::new();
            if let Some(path) = &self.cursor_file {
                stored = stored_cursor(path).map_err(failed("read a cursor from", path))?;
            }
            // With a cursor, an age would skip the changes since the last run.
            let since = if stored.is_empty() { self.since } else { None };
            history = match since {
                Some(time) => history.since(cartwheel_backup::time_of(time)),
                None => history.cursor(stored.clone()),
            };
            let (mut end, mut outcome) = (u64::MAX, Ok(()));
            if self.once || since.is_some() {
                match cartwheel_backup::close_history(&client, &self.bucket).await {
                    Ok(closed) => {
                        for history in closed.histories {
                            note_if_younger(history, since);
                            end = history.end;
                        }
                    }
                    // What a history that lags has already is still worth reading.
                    Err(error) if error.is_transient() => {
                        output::note("warning: the newest changes may be missing");
                        outcome = Err(error.into());
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            loop {
                let batch = history.next().await?;
                let lines: io::Result<String> = batch.changes.iter().map(|own| line(&view, own, format)).collect();
                output::lines(&lines?)?;
                let has_all =
                    batch.is_caught_up || HistoryCursor::decode(&batch.cursor).is_ok_and(|own| own.segment >= end);
                if let Some(path) = &self.cursor_file
                    && stored != batch.cursor
                {
                    files::replace(path, &tokens::base64(&batch.cursor)).map_err(failed("write", path))?;
                    stored = batch.cursor;
                }
                if self.once && has_all {
                    return outcome;
                }
            }
        })
    }
}

fn note_if_younger(history: ClosedHistory, since: Option<u64>) {
    match (since, history.earliest_ms) {
        (Some(since), Some(earliest_ms)) if since < earliest_ms => {
            output::note(&format!("warning: the history is complete only from {} on", times::show(earliest_ms)));
        }
        (Some(_), None) => output::note("warning: the history has not begun yet, so it may lack changes"),
        _ => {}
    }
}

fn line(view: &BucketView, change: &Change, format: Option<Format>) -> io::Result<String> {
    let Change { position, time, key, cause, .. } = change;
    if format == Some(Format::Json) {
        let state = |value: &Option<Value>, version: u64| {
            value.as_ref().map(|value| State {
                value: tokens::base64(&value.bytes),
                version: version.to_string(),
                expires_ms: value.expires.map(ms_of),
                decoded: view.decoded(key, std::slice::from_ref(value)),
            })
        };
        let (old, new) = (state(&change.old, change.old_version), state(&change.new, change.new_version));
        let line =
            Line { position: *position, time_ms: ms_of(*time), cause: *cause, key: tokens::JsonKey(key), old, new };
        return Ok(serde_json::to_string(&line)? + "\n");
    }
    let text = |value: &Option<Value>| value.as_ref().map_or("-".to_owned(), |value| view.value_text(value));
    let ((segment, index), time) = (position, humantime::format_rfc3339_millis(*time));
    Ok(format!(
        "{segment}.{index}\t{time}\t{cause}\t{}\t{}\t{}\n",
        view.key_text(key),
        text(&change.old),
        text(&change.new)
    ))
}
