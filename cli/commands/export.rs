//! `cartwheel export BUCKET PATH`.

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel_backup::TemporaryHistories;
use cartwheel_client::{Bucket, Error, Object};
use clap::Args;
use futures::stream::{self, Stream, StreamExt, TryStreamExt};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::import_export::instant::Instant;
use crate::import_export::json_lines::HELP;
use crate::import_export::{
    self, CONCURRENCY, CONCURRENCY_MAX, FAILURES_MAX, Item, ItemValue, Named, Outcome, Place, Placed, Progress,
    STANDARD_STREAM, Shape, Sink, Summary, Syntax, plain_export,
};
use crate::output::{self, Format};
use crate::policy::policy;
use crate::whole_number;

/// Export a bucket as a directory tree or as JSON lines
///
/// A linearizable bucket or a table is exported as it was at one instant; if that fails, the exit code is 3.
///
/// Existing files are never replaced: a directory must be new or empty, a file new. Data that the files
/// of a directory DIR can't hold goes to DIR.rest.jsonl as JSON lines: content types, metadata,
/// siblings, and keys that are not paths. `import` reads both, so keep them together.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Export {
    /// Bucket to read from; it must exist
    bucket: String,
    /// Directory, file of JSON lines, or `-` for JSON lines on standard output
    path: PathBuf,
    /// Format of the export [default: JSON lines for `-`, *.jsonl, *.ndjson and, with gzip, *.gz; a tree
    /// for a name without an extension]
    #[arg(long, value_enum)]
    format: Option<Shape>,
    /// Write each item, or each value that is a JSON object, as a line of plain JSON without its key
    ///
    /// The export is one file, which DuckDB and jq read as it is. Other values are skipped and named, and the exit code is 3.
    #[arg(long, conflicts_with = "format")]
    plain: bool,
    /// Exit with 0 although --plain has skipped values
    #[arg(long, requires = "plain")]
    allow_skipped: bool,
    /// Number of requests in flight
    #[arg(long, value_name = "NUMBER", default_value_t = CONCURRENCY,
          value_parser = whole_number::between::<u16>(1, CONCURRENCY_MAX))]
    concurrency: u16,
    /// Stop after this number of failures
    #[arg(long, value_name = "NUMBER", default_value_t = FAILURES_MAX,
          value_parser = whole_number::from::<u64>(1))]
    failures_max: u64,
}

/// Whether a new path ends like `out.csv`, and unlike `out.2027-01-05` or `out.csv/`.
fn looks_like_a_file(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let has_extension =
        text.rsplit_once('.').is_some_and(|(_, end)| end.bytes().all(|byte| byte.is_ascii_alphabetic()));
    has_extension && path.extension().is_some() && !path.exists()
}

impl Export {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        self.shape().check(&self.path)?;
        if self.plain && Syntax::by_name(&self.path) == Syntax::Csv {
            return Err(UsageError::ExportOfCsv.into());
        }
        let (summary, complete) = connection::block_on(self.export(target))?;
        if self.is_to_stream() {
            // The summary goes to standard error, because standard output holds the export.
            output::note(&summary.as_text("exported"))
        } else {
            import_export::tell(&summary, "exported", format)
        }
        summary.into_result(self.allow_skipped)?;
        complete
    }

    fn is_to_stream(&self) -> bool {
        self.path.as_os_str() == STANDARD_STREAM
    }

    /// Exports the bucket. Returns the summary, and a failure if the listing was incomplete, or not of one instant.
    async fn export(&self, target: &Target) -> Result<(Summary, Result<(), Failure>), Failure> {
        let client = target.connect().await?;
        // Check the bucket first, so that a missing bucket does not leave an empty directory behind.
        let policy = policy(&client, &self.bucket).await?;
        let r = policy.r.without_zones(policy.n);
        let bucket = client.bucket(&self.bucket);
        let shape = if policy.table.is_some() { Shape::of_table(self.format, "")? } else { self.shape() };
        // DynamoDB's own exports are JSON lines in *.json.
        let is_of_dynamodb = policy.table.is_some() && self.path.extension().is_some_and(|ending| ending == "json");
        if self.format.is_none() && self.shape() == Shape::Tree && looks_like_a_file(&self.path) && !is_of_dynamodb {
            return Err(UsageError::FileOrTree { path: self.path.display().to_string() }.into());
        }
        let mut sink = Sink::open(&self.path, shape)?;
        let mut progress = Progress::start(self.failures_max, || None);
        let temporary = TemporaryHistories::begin(&client, std::slice::from_ref(&policy)).await;
        let exported = async {
            let mut instant = Instant::begin(&client, &policy, &temporary).await;
            let ended = self.export_to(&mut sink, (&bucket, &policy), &mut instant, &mut progress).await;
            (ended, instant.failure)
        };
        let (ended, no_instant) = temporary.keep_during(exported).await;
        let mut summary = progress.finish();
        // Finish the output only if the listing succeeded, so that a partial file never looks complete. If all items
        // failed, leave no output, since the next export needs a new or empty directory.
        if ended.is_ok() && (summary.transferred > 0 || summary.failed == 0) {
            let finished = sink.finish();
            summary.beside = finished.map_err(|cause| self.broken(cause))?;
        }
        let partitions = ended?;
        let complete = match no_instant {
            _ if !partitions.is_empty() => Err(Failure::Incomplete { r, partitions }),
            Some(advice) => Err(Failure::NoInstant { what: "the export".to_owned(), advice }),
            None => Ok(()),
        };
        Ok((summary, complete))
    }

    /// Exports page by page. Returns the partitions whose listing was incomplete.
    async fn export_to(
        &self,
        sink: &mut Sink,
        (bucket, policy): (&Bucket, &Policy),
        instant: &mut Instant<'_>,
        progress: &mut Progress,
    ) -> Result<Vec<u16>, Failure> {
        let (mut incomplete, batches) = (Vec::new(), Batches::default());
        let lists_values = bucket.client().cluster().await?.version >= VERSION_OF_2_0;
        let mut pages = if lists_values { bucket.list().values() } else { bucket.list() }.pages();
        let (mut part, mut part_len) = (Vec::new(), 0);
        while let Some(page) = pages.try_next().await? {
            incomplete.extend(page.incomplete);
            // A partition that spans several pages is reported once per page.
            incomplete.dedup();
            let (mut objects, mut known, mut unknown) = (page.objects.into_iter(), Vec::new(), Vec::new());
            for key in page.keys {
                match objects.next().flatten() {
                    Some(object) => known.push((key, Ok(object))),
                    None => unknown.push(key),
                }
            }
            let got = batches.read(bucket, unknown).buffer_unordered(self.concurrency.into()).flatten();
            let mut read = std::pin::pin!(stream::iter(known).chain(got));
            while let Some((key, object)) = read.next().await {
                let values = values_of(&key, object);
                part_len +=
                    KEY_OVERHEAD + key.len() + values.iter().flatten().map(|own| own.bytes.len()).sum::<usize>();
                part.push((key, values));
                if !instant.is_reading() && part_len >= PLAIN_PART_LEN {
                    part_len = 0;
                    if !self.write(sink, policy, instant.unchanged(std::mem::take(&mut part)), progress).await? {
                        return Ok(incomplete);
                    }
                }
            }
            if part_len >= PART_LEN {
                part_len = 0;
                if !self.write_part(sink, policy, (std::mem::take(&mut part), instant), progress).await? {
                    return Ok(incomplete);
                }
            }
        }
        self.write_part(sink, policy, (part, instant), progress).await?;
        Ok(incomplete)
    }

    /// Writes whole pages of the listing, and the old values of the keys that have changed. Returns whether to go on.
    async fn write_part(
        &self,
        sink: &mut Sink,
        policy: &Policy,
        (part, instant): (Vec<Listed>, &mut Instant<'_>),
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        instant.close().await;
        while let Some(old_values) = instant.next_old_values().await {
            let keys = Vec::from_iter(old_values.into_iter().map(|(key, value)| (key, Ok(vec![value]))));
            if !self.write(sink, policy, keys, progress).await? {
                return Ok(false);
            }
        }
        self.write(sink, policy, instant.unchanged(part), progress).await
    }

    async fn write(
        &self,
        sink: &mut Sink,
        policy: &Policy,
        keys: Vec<Listed>,
        progress: &mut Progress,
    ) -> Result<bool, Failure> {
        let place = sink.place();
        let placed = stream::iter(keys).map(|listed| self.placed(place.clone(), policy, listed));
        let written = write_page(sink, placed.buffer_unordered(self.concurrency.into()), progress).await;
        written.map_err(|cause| self.broken(cause))
    }

    /// Writes the file of a key, or prepares its JSON lines. `Err` is the outcome of a key that has failed or is gone.
    async fn placed(&self, place: Place, policy: &Policy, (key, values): Listed) -> Result<Placed, Outcome> {
        let (name, values) = (output::readable(&key), values?);
        if self.plain {
            let line = plain_export::line_of(policy.table.as_deref(), &values);
            return line.map(Placed::of_line).map_err(|cause| Outcome::Skipped(Named::new(name, cause)));
        }
        if policy.table.is_some()
            && let [item] = &values[..]
        {
            return Ok(Placed::of_table(&item.bytes));
        }
        let has_ttl = policy.ttl_ms > 0;
        let values = values.into_iter().map(|value| value.without_default_expiry(has_ttl)).collect();
        let placed = place.put(Item { name: name.clone(), key, values }).await;
        placed.map_err(|cause| Outcome::Failed(Named::new(name, cause)))
    }

    fn shape(&self) -> Shape {
        if self.plain { Shape::Jsonl } else { self.format.unwrap_or_else(|| Shape::by_name(&self.path)) }
    }

    fn broken(&self, cause: io::Error) -> Failure {
        let path = match self.is_to_stream() {
            true if cause.kind() == io::ErrorKind::BrokenPipe => return Failure::ReaderGone,
            true => PathBuf::from("standard output"),
            false => self.path.clone(),
        };
        let action = "export to";
        Failure::File { action, path, cause }
    }
}

/// The bytes of a listing that wait for one closing of the history, and those that are written at once without one.
const PART_LEN: usize = 16 * 1024 * 1024;
const PLAIN_PART_LEN: usize = 256 * 1024;

/// The memory of a listed key besides its bytes.
const KEY_OVERHEAD: usize = 200;

/// The most keys of one batch of gets, and its expected bytes.
const BATCH_KEYS: usize = 64;
const BATCH_BYTES: usize = 64 * 1024;

/// Sizes batches by the values so far, which are a random sample: keys are listed in the order of their hashes.
#[derive(Default)]
struct Batches {
    keys: Cell<usize>,
    bytes: Cell<usize>,
}

impl Batches {
    fn read(
        &self,
        bucket: &Bucket,
        keys: Vec<Bytes>,
    ) -> impl Stream<Item = impl Future<Output = impl Stream<Item = Read>>> {
        let mut keys = keys.into_iter();
        let next = move || {
            let len =
                (BATCH_BYTES * self.keys.get() / self.bytes.get().max(1)).min(self.keys.get()).clamp(1, BATCH_KEYS);
            Some(Vec::from_iter(keys.by_ref().take(len))).filter(|batch| !batch.is_empty())
        };
        stream::iter(std::iter::from_fn(next)).map(async |keys| {
            let objects = bucket.get_batch(&keys).await;
            let values = objects.iter().flatten().flat_map(|object| &object.values);
            self.bytes.update(|bytes| bytes + values.map(|value| value.bytes.len()).sum::<usize>());
            self.keys.update(|read| read + keys.len());
            stream::iter(keys.into_iter().zip(objects))
        })
    }
}

type Read = (Bytes, Result<Object, Error>);

/// A key with its values, or with the outcome of a key that has failed or is gone.
type Listed = (Bytes, Result<Vec<ItemValue>, Outcome>);

fn values_of(key: &[u8], object: Result<Object, Error>) -> Result<Vec<ItemValue>, Outcome> {
    let failed = |cause: String| Err(Outcome::Failed(Named::new(output::readable(key), cause)));
    match object {
        Ok(object) if object.from_fallbacks => failed("no owner of the key has replied".to_owned()),
        Ok(object) if object.is_absent() => Err(Outcome::Gone),
        Ok(object) => Ok(object.values.into_iter().map(ItemValue::from).collect()),
        Err(error) => failed(error.to_string()),
    }
}

/// Writes the remaining lines of a page. Returns whether to continue with the next page.
async fn write_page(
    sink: &mut Sink,
    placed: impl Stream<Item = Result<Placed, Outcome>>,
    progress: &mut Progress,
) -> io::Result<bool> {
    let mut placed = std::pin::pin!(placed);
    while let Some(placed) = placed.next().await {
        let outcome = placed.map_or_else(Ok, |placed| sink.write(placed))?;
        if !progress.count(outcome) {
            return Ok(false);
        }
    }
    Ok(true)
}
