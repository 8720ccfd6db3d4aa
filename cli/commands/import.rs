//! `cartwheel import BUCKET PATH`.

use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use cartwheel::bucket::{Bucket as Policy, ValueType};
use cartwheel_client::Client;
use clap::{Args, ValueEnum, ValueHint};
use futures::stream::{self, Stream, StreamExt};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::import_export::json_lines::HELP;
use crate::import_export::{
    self, CONCURRENCY, CONCURRENCY_MAX, FAILURES_MAX, Form, ImportId, Item, Journal, JournalError, KeyTemplate, Loader,
    Outcome, Position, Progress, Reading, Readings, STANDARD_STREAM, Shape, Source, StartError, Summary, Syntax, Turn,
    Turns, Writer,
};
use crate::output::{self, Format};
use crate::policy::policy;
use crate::whole_number;

/// Enough requests that the connections and the nodes batch them, and share their syncs.
const PIPELINED_ITEMS: u16 = 256;

const BYTES_IN_FLIGHT: u32 = 32 * 1024 * 1024;

/// Import CSV, JSON, an export or a directory tree
///
/// A file is CSV with a header, JSON lines, a JSON array, or the output of `aws dynamodb scan`; it may be compressed with
/// gzip. A row or a plain object is an item of a table; in any other bucket it is a JSON value, and needs --key. The
/// cells of CSV stay text, except for the numeric keys of a table and its indexes. For a table, every file of a
/// directory is imported in this way.
///
/// A file or a directory goes into an empty bucket as a bulk load: clients see its keys only at the end.
///
/// Imported values replace existing values, even newer ones, unless --only-missing is given: each key is read first,
/// and written only if it differs.
/// An interrupted import can be repeated; with --resume it continues where it stopped. Values over
/// the bucket's limit are skipped and named, and the exit code is 3. For a tree DIR, the import also
/// reads DIR.rest.jsonl: attributes of files, as {"key":PATH,"content_type":TYPE}, and JSON lines.
///
/// In a bucket of sets, the values of a key are its elements. In a bucket of counters, the value is the total as decimal
/// text: all owners of the key must be up, and the key is read first even with --blind. Imported values get the bucket's
/// time to live.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Import {
    /// Bucket to write to; it must exist
    bucket: String,
    /// File, directory, or `-` for standard input
    path: PathBuf,
    /// Format of the source [default: a tree for a directory, CSV for *.csv and *.tsv, else JSON]
    #[arg(long, value_enum)]
    format: Option<SourceFormat>,
    /// Make the key of each row or plain object from its members, as in '{customer}/{id}'
    #[arg(long, value_name = "TEMPLATE")]
    key: Option<KeyTemplate>,
    /// Prefix added to every key
    #[arg(long, default_value = "", value_name = "TEXT")]
    prefix: String,
    /// Record the progress in this journal file, and resume from there
    ///
    /// Items before the recorded position are not read again, even if they have changed; the first
    /// failed item and all after it are. Lines appended to the source are imported. A journal belongs to
    /// one import: cluster, bucket, path, format, prefix and key. With a new or empty file the import starts
    /// from the beginning.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    resume: Option<PathBuf>,
    /// Put without reading first: faster, but keys that exist or occur twice get siblings
    #[arg(long, conflicts_with = "resume")]
    blind: bool,
    /// Write only keys that have no value, and count the others as unchanged
    ///
    /// A deleted key has no value, so it is written. Each key is read and then written: a client that
    /// writes it in between conflicts with the import, as with any concurrent put.
    #[arg(long, conflicts_with = "blind")]
    only_missing: bool,
    /// Exit with 0 although items were skipped, such as values over the bucket's limit
    #[arg(long)]
    allow_skipped: bool,
    /// Number of items in flight, except in a bulk load [default: 256; 32 with a rate limit, sets, counters or maps]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u16>(1, CONCURRENCY_MAX))]
    concurrency: Option<u16>,
    /// Stop after this number of failures
    #[arg(long, value_name = "NUMBER", default_value_t = FAILURES_MAX,
          value_parser = whole_number::from::<u64>(1))]
    failures_max: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum SourceFormat {
    /// Directory tree: a file is a value, its path is the key
    Tree,
    /// JSON lines, a JSON array, or the output of the AWS command line
    #[value(alias = "json")]
    Jsonl,
    /// A header and rows, with commas, semicolons or tabs
    Csv,
}

impl Import {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        self.shape().check(&self.path)?;
        let may_skip = self.allow_skipped;
        let summary = connection::block_on(self.import(target))?;
        import_export::tell(&summary, "imported", format);
        summary.into_result(may_skip)
    }

    async fn import(self, target: &Target) -> Result<Summary, Failure> {
        let client = target.connect().await?;
        let policy = policy(&client, &self.bucket).await?;
        let form = self.form(&policy)?;
        let shape =
            if policy.table.is_some() { Shape::of_table(self.asked_shape(), &self.prefix)? } else { self.shape() };
        let mut journal = self.journal(&client, shape).await?;
        let source = Source {
            path: self.path.clone(),
            shape,
            syntax: self.format.map(|format| if format == SourceFormat::Csv { Syntax::Csv } else { Syntax::JsonLines }),
            form,
            prefix: self.prefix.clone(),
            value_len_max: policy.value_len_max.into(),
            after: journal.as_ref().and_then(Journal::position).cloned(),
            journal: self.resume.clone(),
        };
        let mut readings = self.start(source.clone()).await?;
        // With these flags, a key that occurs twice does not get its last value. A journal counts what clients can see.
        if !self.blind && !self.only_missing && journal.is_none() && self.path.as_os_str() != STANDARD_STREAM {
            let options =
                (format!("{:?} {:?} {policy:?}", self.format, self.key), &self.prefix, env!("CARGO_PKG_VERSION"));
            if let Some(loader) = Loader::begin(&client, &policy, &self.path, options).await {
                let progress = Progress::start(self.failures_max, || source.count());
                match loader.run(readings, progress).await? {
                    Some(summary) => return Ok(summary),
                    None => readings = self.start(source.clone()).await?,
                }
            }
        }
        let progress = Progress::start(self.failures_max, || source.count());
        if policy.is_linearizable()
            && let Err(error) = client.raise_versions(&self.bucket).await
        {
            output::note(&format!("new fencing tokens may be lower than those of the source: {error}"));
        }
        let writer = Writer {
            bucket: client.bucket(&self.bucket),
            client: client.clone(),
            policy: policy.clone(),
            has_ttl: policy.ttl_ms > 0,
            blind: self.blind,
            only_missing: self.only_missing,
        };
        // Write the journal now, so that an unwritable path fails before anything is imported.
        journal.as_mut().map_or(Ok(()), Journal::write)?;
        let outcomes = self.outcomes(&writer, readings);
        let summary = count(outcomes, progress, journal.as_mut()).await?;
        journal.as_mut().map_or(Ok(()), Journal::write)?;
        Ok(summary)
    }

    fn shape(&self) -> Shape {
        let by_path = || {
            if self.path.as_os_str() == STANDARD_STREAM { Shape::Jsonl } else { Shape::of_existing(&self.path) }
        };
        self.asked_shape().unwrap_or_else(by_path)
    }

    fn asked_shape(&self) -> Option<Shape> {
        self.format.map(|format| if format == SourceFormat::Tree { Shape::Tree } else { Shape::Jsonl })
    }

    fn form(&self, policy: &Policy) -> Result<Form, UsageError> {
        let refused = |cause| Err(UsageError::KeyTemplate { cause });
        match (&policy.table, &self.key) {
            (Some(schema), None) => Ok(Form::Table(Arc::clone(schema))),
            (None, None) => Ok(Form::Export),
            (Some(_), Some(_)) => refused("the items of a table have their own keys"),
            (None, Some(_)) if self.shape() == Shape::Tree => refused("the keys of a tree are its paths"),
            (None, Some(_)) if policy.value_type != ValueType::Bytes => {
                refused("sets, counters and maps hold no JSON objects")
            }
            (None, Some(template)) => Ok(Form::Keyed(template.clone())),
        }
    }

    /// Opens the journal; `None` without --resume.
    async fn journal(&self, client: &Client, format: Shape) -> Result<Option<Journal>, Failure> {
        let Some(path) = &self.resume else {
            return Ok(None);
        };
        let source = if self.path.as_os_str() == STANDARD_STREAM {
            self.path.clone()
        } else {
            fs::canonicalize(&self.path).map_err(|cause| self.unreadable(cause))?
        };
        let import = ImportId {
            cluster: client.status().await?.cluster,
            // A truncation gives the bucket a new id, and voids the journal.
            bucket: match crate::policy::policy(client, &self.bucket).await?.id.0 {
                0 => self.bucket.clone(),
                id => format!("{} (id {id})", self.bucket),
            },
            source: output::readable(source.as_os_str().as_bytes()),
            format,
            prefix: self.prefix.clone(),
            key: self.key.as_ref().map(KeyTemplate::to_string).unwrap_or_default(),
        };
        Journal::open(path, import).map(Some)
    }

    /// Starts the source's reader on a blocking thread, because seeking to the resume position may take long.
    async fn start(&self, source: Source) -> Result<Readings, Failure> {
        if let (Some(journal), Some(after)) = (&self.resume, &source.after) {
            output::note(&format!("{}: resuming after {after}", journal.display()));
        }
        let started = spawn_blocking(move || source.start()).await;
        let started = started.unwrap_or_else(|cause| Err(StartError::Io(cause.into())));
        started.map_err(|error| match error {
            StartError::Io(cause) => self.unreadable(cause),
            StartError::OtherLines { lines } => {
                let path = self.resume.clone().unwrap_or_default();
                JournalError::OtherLines { path, lines }.into()
            }
        })
    }

    fn unreadable(&self, cause: io::Error) -> Failure {
        Failure::File { action: "read", path: self.path.clone(), cause }
    }

    /// Imports all items and streams their outcomes. With a journal the outcomes are in source order; without a journal
    /// they are unordered, so that a slow item does not delay other items.
    fn outcomes(&self, writer: &Writer, readings: Readings) -> impl Stream<Item = (Outcome, Option<Position>)> {
        let budget = Arc::new(Semaphore::new(BYTES_IN_FLIGHT as usize));
        let readings = stream::unfold((readings, budget), async |(mut readings, budget)| {
            let reading = readings.next().await?;
            let len = reading.item.as_ref().map_or(0, Item::len).min(BYTES_IN_FLIGHT.into());
            let share = Arc::clone(&budget).acquire_many_owned(len as u32).await;
            Some(((reading, share), (readings, budget)))
        });
        let mut turns = Turns::default();
        let outcomes = readings.map(move |(Reading { item, position }, share)| {
            // Take the key's turn here, in source order, because the futures may run in any order.
            let item = item.map(|item| (turns.take(&item.key), item));
            async move {
                let _share = share;
                (written(writer, item).await, position)
            }
        });
        // Requests would time out behind a rate limit, and an item of another type takes many.
        let is_plain = writer.policy.rate_limit == 0 && writer.policy.value_type == ValueType::Bytes;
        let concurrency = self.concurrency.unwrap_or(if is_plain { PIPELINED_ITEMS } else { CONCURRENCY });
        finished(outcomes, concurrency.into(), self.resume.is_some())
    }
}

/// Writes an item after all earlier items with the same key.
async fn written(writer: &Writer, item: Result<(Turn, Item), Outcome>) -> Outcome {
    match item {
        Ok((mut turn, item)) => {
            turn.come().await;
            writer.write(item).await
        }
        Err(outcome) => outcome,
    }
}

/// Runs up to `concurrency` futures at a time, and streams their results.
fn finished<W: Future>(
    work: impl Stream<Item = W>,
    concurrency: usize,
    in_order: bool,
) -> impl Stream<Item = W::Output> {
    if in_order { work.buffered(concurrency).left_stream() } else { work.buffer_unordered(concurrency).right_stream() }
}

async fn count(
    outcomes: impl Stream<Item = (Outcome, Option<Position>)>,
    mut progress: Progress,
    mut journal: Option<&mut Journal>,
) -> Result<Summary, Failure> {
    let mut outcomes = std::pin::pin!(outcomes);
    while let Some((outcome, position)) = outcomes.next().await {
        if let Some(journal) = &mut journal {
            journal.note(&outcome, position)?;
        }
        if !progress.count(outcome) {
            break;
        }
    }
    Ok(progress.finish())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on_stream;

    use super::*;

    /// Runs three futures, each of which completes after the next one.
    fn outcomes(in_order: bool) -> Vec<u8> {
        let done = std::cell::Cell::new(4);
        let work = [1, 2, 3].map(|number| {
            let done = &done;
            std::future::poll_fn(move |context| {
                if done.get() == number + 1 {
                    done.set(number);
                    return std::task::Poll::Ready(number);
                }
                context.waker().wake_by_ref();
                std::task::Poll::Pending
            })
        });
        block_on_stream(std::pin::pin!(finished(stream::iter(work), 3, in_order))).collect()
    }

    #[test]
    fn outcomes_are_in_source_order_only_for_a_journal() {
        assert_eq!(outcomes(true), [1, 2, 3]);
        assert_eq!(outcomes(false), [3, 2, 1]);
    }
}
