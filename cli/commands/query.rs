//! `cartwheel query BUCKET PARTITION_KEY`.

use std::ffi::OsString;

use bytes::Bytes;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel_client::QueryItem;
use clap::Args;
use serde::Serialize;

use crate::bucket_view::{BucketView, JsonEntry};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};
use crate::tokens;
use crate::whole_number;

/// Read the keys of one partition key with their values, in the byte order of their sort keys
///
/// The bucket must be a DynamoDB table, or have been created with --partitioned: each of its keys is a partition key, '/'
/// and a sort key. Prints one key per line with its values, separated by tabs and escaped if they are not text; for a
/// table, one item per line as plain JSON. With -o json:
/// {"items":[{"key":…,"values":[base64, …],"context":…,"version":…}, …],"next":TOKEN or null}.
#[derive(Debug, Args)]
pub struct Query {
    /// Bucket name
    bucket: String,
    /// The part of the keys before their first '/'; in a table, the value of the partition key
    partition_key: OsString,
    /// Read only the sort keys with this prefix
    #[arg(long, value_name = "TEXT")]
    prefix: Option<OsString>,
    /// Least sort key of the range
    #[arg(long, value_name = "SORT_KEY")]
    start: Option<OsString>,
    /// Sort key before which the range ends
    #[arg(long, value_name = "SORT_KEY")]
    end: Option<OsString>,
    /// Begin with the greatest sort key
    #[arg(long)]
    reverse: bool,
    /// Maximum number of keys [default: all]
    #[arg(long, value_name = "NUMBER", value_parser = whole_number::from::<u64>(1))]
    limit: Option<u64>,
    /// Position where an earlier query ended; repeat its other options too
    #[arg(long, value_name = "TOKEN", value_parser = tokens::cursor)]
    cursor: Option<Bytes>,
}

#[derive(Serialize)]
struct Report<'a> {
    items: Vec<JsonEntry<'a>>,
    next: Option<String>,
}

impl Query {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let view = BucketView::fetch(&client, &self.bucket).await?;
            let query = client.bucket(&self.bucket).query(view.partition_key(&self.partition_key)?);
            let query = query.prefix(view.sort_key(&self.partition_key, &self.prefix)?);
            let mut query = query
                .start(view.sort_key(&self.partition_key, &self.start)?)
                .end(view.sort_key(&self.partition_key, &self.end)?);
            if self.reverse {
                query = query.reverse();
            }
            let (mut kept, mut left) = (Vec::new(), self.limit.unwrap_or(u64::MAX));
            let mut next = Some(self.cursor.unwrap_or_default());
            while left > 0
                && let Some(cursor) = next
            {
                let page = query.clone().cursor(cursor).limit(left.min(LIST_LIMIT_MAX.into()) as u32).page().await?;
                left = left.saturating_sub(page.items.len() as u64);
                next = page.next;
                if format == Some(Format::Json) {
                    kept.extend(page.items);
                } else {
                    let lines = page.items.iter().map(|item| line(&view, item) + "\n");
                    output::lines(&String::from_iter(lines))?;
                }
            }
            show_end(&view, &kept, next.as_deref().map(tokens::base64), format)
        })
    }
}

fn line(view: &BucketView, QueryItem { key, object, .. }: &QueryItem) -> String {
    match &object.values[..] {
        // An item has its key attributes.
        [item] if view.is_table() => view.value_text(item),
        values => view.line(key, values),
    }
}

fn show_end(
    view: &BucketView,
    items: &[QueryItem],
    next: Option<String>,
    format: Option<Format>,
) -> Result<(), Failure> {
    if format == Some(Format::Json) {
        let items = items.iter().map(|item| view.entry(&item.key, &item.object)).collect();
        output::json(&Report { items, next })?;
    } else if let Some(next) = next {
        output::note(&format!("there may be more keys: continue with --cursor {next}"));
    }
    Ok(())
}
