//! `cartwheel list BUCKET`.

use std::ffi::OsString;

use bytes::Bytes;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel_client::{Bucket, Error, Object, Scan, ScanPage, Value};
use clap::Args;
use serde::Serialize;

use crate::bucket_view::{BucketView, Decoded};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::policy::policy;
use crate::tokens::{self, JsonKey};
use crate::whole_number;

/// The most keys of a page whose values are read too. It bounds the memory for large values.
const ENTRIES_MAX: u32 = 100;

/// List the keys of a bucket: in byte order if it is ordered, else in the order of their hashes
///
/// Prints one key per line, escaped if it is not text; for a table, the key attributes as JSON, which `get` takes. With -o json: {"keys":[…],"next":TOKEN or null,
/// "incomplete":[partitions]}, where a key that is not text is {"base64":…}; --delimiter adds "prefixes":[…], and
/// --values adds "values":[[base64, …], …], a list for each key. A table, a Redis collection or a map adds "decoded":[…],
/// with the fields that `get` adds for each key.
#[derive(Debug, Args)]
pub struct List {
    /// Bucket name
    bucket: String,
    /// Maximum number of keys [default: all]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::from::<u64>(1))]
    limit: Option<u64>,
    /// Position where an earlier listing of this bucket ended; repeat its other options too
    #[arg(long, value_name = "TOKEN", value_parser = tokens::cursor)]
    cursor: Option<Bytes>,
    /// Print the values after each key, separated by tabs and escaped if they are not text
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    range: Range,
}

// The options that need an ordered bucket.
#[derive(Debug, Default, PartialEq, Eq, Args)]
struct Range {
    /// List only the keys with this prefix (ordered buckets; in a partitioned bucket, it begins with a partition key and /)
    #[arg(long, value_name = "TEXT")]
    prefix: Option<OsString>,
    /// Least key of the range (ordered buckets)
    #[arg(long, value_name = "KEY")]
    start: Option<OsString>,
    /// Key before which the range ends (ordered buckets)
    #[arg(long, value_name = "KEY")]
    end: Option<OsString>,
    /// Begin with the greatest key (ordered buckets)
    #[arg(long)]
    reverse: bool,
    /// List the keys that contain this text after the prefix once, like a directory (ordered buckets)
    #[arg(long, value_name = "TEXT")]
    delimiter: Option<OsString>,
}

/// A key with its values, if they were read.
type Entry = (Bytes, Vec<Value>);

/// Result of the pages so far. Keys and prefixes are kept only for JSON.
#[derive(Default)]
struct Listing {
    entries: Vec<Entry>,
    prefixes: Vec<Bytes>,
    next: Option<Bytes>,
    incomplete: Vec<u16>,
}

#[derive(Serialize)]
struct Report<'a> {
    keys: Vec<JsonKey<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<Vec<Vec<String>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded: Option<Vec<Decoded>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prefixes: Option<Vec<JsonKey<'a>>>,
    next: Option<String>,
    incomplete: &'a [u16],
}

impl List {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let policy = policy(&client, &self.bucket).await?;
            let in_order = policy.ordered || self.range != Range::default();
            let view = BucketView::of(&policy);
            let listing = self.list((&client.bucket(&self.bucket), &view), in_order, format).await?;
            self.show(&view, &listing, format)?;
            let partitions = listing.incomplete;
            if partitions.is_empty() {
                return Ok(());
            }
            let r = policy.r.without_zones(policy.n);
            Err(Failure::Incomplete { r, partitions })
        })
    }

    /// Fetches all pages. Lines are printed page by page, since there may be millions.
    async fn list(
        &self,
        (bucket, view): (&Bucket, &BucketView),
        in_order: bool,
        format: Option<Format>,
    ) -> Result<Listing, Failure> {
        let mut listing = Listing::default();
        let mut cursor = self.cursor.clone().unwrap_or_default();
        let mut left = self.limit.unwrap_or(u64::MAX);
        let most = if self.values { ENTRIES_MAX } else { LIST_LIMIT_MAX };
        let lists_values = self.values && !in_order && bucket.client().cluster().await?.version >= VERSION_OF_2_0;
        let list = if lists_values { bucket.list().values() } else { bucket.list() };
        loop {
            let limit = u32::try_from(left).unwrap_or(u32::MAX).min(most);
            let (page, objects) = if in_order {
                (self.range.scan(bucket, view)?.cursor(cursor).limit(limit).page().await?, Vec::new())
            } else {
                let page = list.clone().cursor(cursor).limit(limit).page().await?;
                let (keys, next, incomplete) = (page.keys, page.next, page.incomplete);
                (ScanPage { keys, prefixes: Vec::new(), next, incomplete }, page.objects)
            };
            let entries = self.entries(bucket, page.keys, objects).await?;
            left = left.saturating_sub((entries.len() + page.prefixes.len()) as u64);
            listing.note_incomplete(page.incomplete);
            if format == Some(Format::Json) {
                listing.entries.extend(entries);
                listing.prefixes.extend(page.prefixes);
            } else {
                output::lines(&lines(view, entries, page.prefixes, self.range.reverse))?;
            }
            listing.next = page.next;
            match &listing.next {
                Some(next) if left > 0 => cursor = next.clone(),
                _ => return Ok(listing),
            }
        }
    }

    /// With --values, reads the keys whose objects the page lacks, and leaves out the keys that no longer have a value.
    async fn entries(
        &self,
        bucket: &Bucket,
        keys: Vec<Bytes>,
        mut objects: Vec<Option<Object>>,
    ) -> Result<Vec<Entry>, Error> {
        if !self.values {
            return Ok(keys.into_iter().map(|key| (key, Vec::new())).collect());
        }
        objects.resize(keys.len(), None);
        let unknown = keys.iter().zip(&objects).filter(|(_, object)| object.is_none()).map(|(key, _)| key);
        let (mut got, mut entries) = (bucket.get_batch(unknown).await.into_iter(), Vec::new());
        for (key, object) in keys.into_iter().zip(objects) {
            if let Some(object) = object.map(Ok).or_else(|| got.next()).transpose()?
                && !object.is_absent()
            {
                entries.push((key, object.values));
            }
        }
        Ok(entries)
    }

    fn show(&self, view: &BucketView, listing: &Listing, format: Option<Format>) -> Result<(), Failure> {
        let next = listing.next.as_deref().map(tokens::base64);
        if format == Some(Format::Json) {
            let encoded =
                |(_, values): &Entry| values.iter().map(|value| tokens::base64(&value.bytes)).collect::<Vec<_>>();
            let prefixes = listing.prefixes.iter().map(|prefix| JsonKey(prefix));
            let decoded = Vec::from_iter(listing.entries.iter().map(|(key, values)| view.decoded(key, values)));
            output::json(&Report {
                decoded: Some(decoded).filter(|decoded| !decoded.iter().all(Decoded::is_empty)),
                keys: listing.entries.iter().map(|(key, _)| JsonKey(key)).collect(),
                values: self.values.then(|| listing.entries.iter().map(encoded).collect()),
                prefixes: self.range.delimiter.is_some().then(|| prefixes.collect()),
                next,
                incomplete: &listing.incomplete,
            })?;
        } else if let Some(next) = next {
            output::note(&format!("more keys: continue with --cursor {next}"));
        }
        Ok(())
    }
}

impl Range {
    fn scan(&self, bucket: &Bucket, view: &BucketView) -> Result<Scan, Failure> {
        let delimiter = tokens::word(self.delimiter.clone().unwrap_or_default());
        let scan = bucket.scan().prefix(view.prefix(&self.prefix)?).delimiter(delimiter);
        let scan = scan.start(view.prefix(&self.start)?).end(view.prefix(&self.end)?);
        Ok(if self.reverse { scan.reverse() } else { scan })
    }
}

impl Listing {
    /// Adds partitions whose keys may be missing. Several pages may report the same partition.
    fn note_incomplete(&mut self, partitions: Vec<u16>) {
        self.incomplete.extend(partitions);
        self.incomplete.sort_unstable();
        self.incomplete.dedup();
    }
}

/// The lines of a page, with its common prefixes in their places among the keys.
fn lines(view: &BucketView, mut entries: Vec<Entry>, prefixes: Vec<Bytes>, reverse: bool) -> String {
    if !prefixes.is_empty() {
        entries.extend(prefixes.into_iter().map(|prefix| (prefix, Vec::new())));
        entries.sort_by(|one, other| one.0.cmp(&other.0));
        if reverse {
            entries.reverse();
        }
    }
    entries.iter().map(|(key, values)| view.line(key, values) + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_spans_two_pages_is_incomplete_once() {
        let mut listing = Listing::default();
        for incomplete in [vec![0, 1], vec![0, 1, 2]] {
            listing.note_incomplete(incomplete);
        }
        assert_eq!(listing.incomplete, [0, 1, 2]);
    }

    #[test]
    fn common_prefixes_are_printed_in_order_among_the_keys() {
        let value = cartwheel_client::Sibling { value: "x\ty".into(), attributes: None, expires_ms: None };
        let entries: Vec<Entry> = vec![("c".into(), vec![value.into()]), ("a".into(), Vec::new())];
        assert_eq!(lines(&BucketView::default(), entries, vec!["b/".into()], true), "c\tx\\ty\nb/\na\n");
    }
}
