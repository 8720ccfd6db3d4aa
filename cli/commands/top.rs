//! `cartwheel top`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytesize::ByteSize;
use cartwheel::message::client::{HotKeys, HotKeysDescription, LargeKey};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use clap::Args;
use serde::Serialize;

use crate::bucket_view::BucketViews;
use crate::connection::{self, Target};
use crate::error::failure::{Failure, FailureKind};
use crate::members::NodeReply;
use crate::output::{self, Format};
use crate::policy::policy;
use crate::{members, whole_number};

/// Show the hottest keys, and the largest keys and partition keys
///
/// Every node samples the requests of its clients for one second. The sizes are those that the scrub has last read.
/// Needs the role read on all buckets. With -o json:
/// {"keys":[{"bucket":…,"key":…,"reads_per_second":…,"writes_per_second":…}],
/// "largest":[{"bucket":…,"key":…,"bytes":…,"records":…}],
/// "missing_nodes":[…]}.
#[derive(Debug, Args)]
pub struct Top {
    /// Show only the keys of this bucket
    bucket: Option<String>,
    /// Most keys to show in each list
    #[arg(long, value_name = "NUMBER", default_value_t = 20, value_parser = whole_number::between::<u8>(1, 100))]
    limit: u8,
    /// Repeat the report until interrupted
    #[arg(long)]
    watch: bool,
}

#[derive(Serialize)]
struct Report {
    keys: Vec<Row>,
    largest: Vec<LargeRow>,
    /// The nodes that did not reply, so that the rates lack their clients' requests.
    missing_nodes: Vec<NodeId>,
}

#[derive(Default, Serialize)]
struct Row {
    bucket: String,
    key: String,
    /// The key for people: in a table, its attributes.
    #[serde(skip)]
    shown: String,
    reads_per_second: u64,
    writes_per_second: u64,
}

#[derive(Serialize)]
struct LargeRow {
    bucket: String,
    key: String,
    /// The key for people: in a table, its attributes.
    #[serde(skip)]
    shown: String,
    bytes: u64,
    records: u64,
}

impl Top {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            if let Some(name) = &self.bucket {
                policy(&client, name).await?;
            }
            let views = BucketViews::fetch(&client).await?;
            loop {
                self.show(target, &views, format).await?;
                if !self.watch {
                    return Ok(());
                }
            }
        })
    }

    async fn show(&self, target: &Target, views: &BucketViews, format: Option<Format>) -> Result<(), Failure> {
        let request = HotKeys { bucket: self.bucket.clone() };
        let members = members::ask_each_and_joining(target, async |client: Client| client.ask(&request).await).await?;
        if self.watch {
            output::clear(format)?;
        }
        members.iter().filter_map(NodeReply::silence).for_each(|line| output::note(&line));
        let missing_nodes = members.iter().filter(|member| member.reply.is_none()).map(|member| member.node).collect();
        let samples: Vec<_> = members.into_iter().filter_map(|member| member.reply).collect();
        if samples.is_empty() {
            return Err(Failure::Shown(FailureKind::Refused));
        }
        Ok(output::show(
            format,
            &Report { keys: self.hottest(&samples, views), largest: self.largest(&samples, views), missing_nodes },
            as_text,
        )?)
    }

    fn hottest(&self, samples: &[HotKeysDescription], views: &BucketViews) -> Vec<Row> {
        let mut rows = BTreeMap::new();
        for sample in samples {
            let rate = |count: u64| (count as f64 * 1000.0 / sample.sampled_ms.max(1) as f64).round() as u64;
            for hot in &sample.keys {
                let new = || Row {
                    bucket: hot.bucket.clone(),
                    key: output::readable(&hot.key),
                    shown: views.of(&hot.bucket).key_text(&hot.key),
                    ..Row::default()
                };
                let row = rows.entry((&hot.bucket, &hot.key)).or_insert_with(new);
                row.reads_per_second += rate(hot.reads);
                row.writes_per_second += rate(hot.writes);
            }
        }
        let mut keys: Vec<_> = rows.into_values().collect();
        keys.sort_by_key(|row| Reverse(row.reads_per_second + row.writes_per_second));
        keys.truncate(self.limit.into());
        keys
    }

    /// Each key once, with the greatest size that an owner has found.
    fn largest(&self, samples: &[HotKeysDescription], views: &BucketViews) -> Vec<LargeRow> {
        let mut all = Vec::from_iter(samples.iter().flat_map(|sample| &sample.largest));
        all.sort_by_key(|large| Reverse(large.bytes));
        let (mut seen, mut rows) = (BTreeSet::new(), Vec::new());
        for LargeKey { bucket, key, bytes, records } in all {
            if seen.insert((bucket, key)) && rows.len() < self.limit.into() {
                rows.push(LargeRow {
                    bucket: bucket.clone(),
                    key: output::readable(key),
                    shown: views.of(bucket).key_text(key),
                    bytes: *bytes,
                    records: *records,
                });
            }
        }
        rows
    }
}

fn as_text(report: &Report) -> String {
    let mut table = output::table(&["bucket", "key", "reads/s", "writes/s"]);
    for row in &report.keys {
        table.add_row([&row.bucket, &row.shown, &row.reads_per_second.to_string(), &row.writes_per_second.to_string()]);
    }
    let hottest = if table.is_empty() { "no requests".to_owned() } else { table.to_string() };
    if report.largest.is_empty() {
        return hottest;
    }
    let mut table = output::table(&["bucket", "largest key", "size", "records"]);
    for row in &report.largest {
        table.add_row([
            &row.bucket,
            &row.shown,
            &ByteSize(row.bytes).display().iec().to_string(),
            &row.records.to_string(),
        ]);
    }
    format!("{hottest}\n\n{table}")
}
