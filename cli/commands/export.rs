//! `cartwheel export BUCKET PATH`.

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel_client::{Bucket, Error, Object};
use clap::Args;
use futures::stream::{self, Stream, StreamExt, TryStreamExt};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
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

    /// Exports the bucket. Returns the summary, and a failure if the listing was incomplete.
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
        let ended = self.export_to(&mut sink, (&bucket, &policy), &mut progress).await;
        let mut summary = progress.finish();
        // Finish the output only if the listing succeeded, so that a partial file never looks complete. If all items
        // failed, leave no output, since the next export needs a new or empty directory.
        if ended.is_ok() && (summary.transferred > 0 || summary.failed == 0) {
            let finished = sink.finish();
            summary.beside = finished.map_err(|cause| self.broken(cause))?;
        }
        let partitions = ended?;
        let complete = if partitions.is_empty() { Ok(()) } else { Err(Failure::Incomplete { r, partitions }) };
        Ok((summary, complete))
    }

    /// Exports page by page. Returns the partitions whose listing was incomplete.
    async fn export_to(
        &self,
        sink: &mut Sink,
        (bucket, policy): (&Bucket, &Policy),
        progress: &mut Progress,
    ) -> Result<Vec<u16>, Failure> {
        let mut incomplete = Vec::new();
        let batches = Batches::default();
        let lists_values = bucket.client().cluster().await?.version >= VERSION_OF_2_0;
        let mut pages = if lists_values { bucket.list().values() } else { bucket.list() }.pages();
        while let Some(page) = pages.try_next().await? {
            incomplete.extend(page.incomplete);
            // A partition that spans several pages is reported once per page.
            incomplete.dedup();
            let place = sink.place();
            let (mut objects, mut known, mut unknown) = (page.objects.into_iter(), Vec::new(), Vec::new());
            for key in page.keys {
                match objects.next().flatten() {
                    Some(object) => known.push((key, Ok(object))),
                    None => unknown.push(key),
                }
            }
            let got = batches.read(bucket, unknown).buffer_unordered(self.concurrency.into()).flatten();
            let read = stream::iter(known).chain(got);
            let placed = read.map(|read| self.placed(place.clone(), policy, read));
            let placed = placed.buffer_unordered(self.concurrency.into());
            let written = write_page(sink, placed, progress).await;
            if !written.map_err(|cause| self.broken(cause))? {
                break;
            }
        }
        Ok(incomplete)
    }

    /// Writes the file of a key, or prepares its JSON lines. `Err` is the outcome of a key that has failed or is gone.
    async fn placed(&self, place: Place, policy: &Policy, (key, object): Read) -> Result<Placed, Outcome> {
        let name = output::readable(&key);
        let object = match object {
            Ok(object) if object.from_fallbacks => {
                return Err(Outcome::Failed(Named::new(name, "no owner of the key has replied")));
            }
            Ok(object) if object.is_absent() => return Err(Outcome::Gone),
            Ok(object) => object,
            Err(error) => return Err(Outcome::Failed(Named::new(name, error))),
        };
        if self.plain {
            let line = plain_export::line_of(policy.table.as_deref(), &object.values);
            return line.map(Placed::of_line).map_err(|cause| Outcome::Skipped(Named::new(name, cause)));
        }
        if policy.table.is_some()
            && let [item] = &object.values[..]
        {
            return Ok(Placed::of_table(&item.bytes));
        }
        let has_ttl = policy.ttl_ms > 0;
        let values =
            object.values.into_iter().map(|value| ItemValue::from(value).without_default_expiry(has_ttl)).collect();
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
