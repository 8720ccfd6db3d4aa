//! `cartwheel list BUCKET`.

use bytes::Bytes;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel_client::{Bucket, Page};
use clap::Args;
use serde::Serialize;

use crate::arguments::Target;
use crate::connection;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::policy::policy;
use crate::tokens::{self, JsonKey};
use crate::whole_number;

/// List the keys of a bucket in the order of their hashes
///
/// Prints one key per line, escaped if it is not text. With -o json: {"keys":[…],"next":TOKEN or null,
/// "incomplete":[partitions]}, where a key that is not text is {"base64":…}.
#[derive(Debug, Args)]
pub struct List {
    /// Bucket name
    bucket: String,
    /// Maximum number of keys [default: all]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::from::<u64>(1))]
    limit: Option<u64>,
    /// Position where an earlier listing of this bucket ended
    #[arg(long, value_name = "TOKEN", value_parser = tokens::cursor)]
    cursor: Option<Bytes>,
}

/// Result of the pages so far.
#[derive(Default)]
struct Listing {
    keys: Vec<Bytes>,
    next: Option<Bytes>,
    incomplete: Vec<u16>,
}

#[derive(Serialize)]
struct Report<'a> {
    keys: Vec<JsonKey<'a>>,
    next: Option<String>,
    incomplete: &'a [u16],
}

impl List {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let bucket = client.bucket(&self.bucket);
            let listing = self.list(&bucket, format).await?;
            let partitions = listing.show(format)?;
            if partitions.is_empty() {
                return Ok(());
            }
            let policy = policy(&client, &self.bucket).await?;
            let r = policy.r.without_zones(policy.n);
            Err(Failure::Incomplete { r, partitions })
        })
    }

    /// Fetches all pages. Lines are printed page by page, since there may be millions.
    async fn list(&self, bucket: &Bucket, format: Option<Format>) -> Result<Listing, Failure> {
        let mut listing = Listing::default();
        let mut cursor = self.cursor.clone().unwrap_or_default();
        let mut left = self.limit.unwrap_or(u64::MAX);
        loop {
            let limit = u32::try_from(left).unwrap_or(u32::MAX).min(LIST_LIMIT_MAX);
            let page = bucket.list().cursor(cursor).limit(limit).page().await?;
            left = left.saturating_sub(page.keys.len() as u64);
            listing.next.clone_from(&page.next);
            listing.add(page, format)?;
            match &listing.next {
                Some(next) if left > 0 => cursor = next.clone(),
                _ => return Ok(listing),
            }
        }
    }
}

impl Listing {
    fn add(&mut self, page: Page, format: Option<Format>) -> Result<(), Failure> {
        self.incomplete.extend(page.incomplete);
        // A partition that spans several pages is reported once per page.
        self.incomplete.dedup();
        if format == Some(Format::Json) {
            self.keys.extend(page.keys);
            return Ok(());
        }
        let lines = page.keys.iter().map(|key| output::readable(key) + "\n");
        Ok(output::raw(lines.collect::<String>().as_bytes())?)
    }

    /// Prints the remaining output and returns the partitions whose keys may be missing.
    fn show(self, format: Option<Format>) -> Result<Vec<u16>, Failure> {
        let next = self.next.as_deref().map(tokens::base64);
        if format == Some(Format::Json) {
            let keys = self.keys.iter().map(|key| JsonKey(key)).collect();
            let incomplete = &self.incomplete;
            output::json(&Report {
                keys,
                next,
                incomplete,
            })?;
        } else if let Some(next) = next {
            output::note(&format!("more keys: continue with --cursor {next}"));
        }
        Ok(self.incomplete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_spans_two_pages_is_incomplete_once() {
        let mut listing = Listing::default();
        for incomplete in [vec![0, 1], vec![1, 2]] {
            let page = Page {
                keys: Vec::new(),
                next: None,
                incomplete,
            };
            listing.add(page, Some(Format::Json)).unwrap();
        }
        assert_eq!(listing.incomplete, [0, 1, 2]);
    }
}
