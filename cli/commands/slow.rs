//! `cartwheel slow`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use cartwheel::message::client::{RequestCosts, SlowRequest, SlowRequests};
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

/// The buckets and users in the summary.
const SOURCES_MAX: usize = 5;

/// Show the slowest recent requests, and who has sent them
///
/// Each node keeps the 32 slowest requests of each of the last 15 minutes, among those that took longer than
/// repair.slow_request_ms. A key is shown only to a user who may read its bucket, and another user's name only to an
/// admin. With -o json: {"requests": [{"node", "port", "operation", "user", "bucket", "key", "duration_us", "costs"}],
/// "sources": [{"bucket", "user", "requests", "duration_us", "records"}], "missing_nodes": […]}.
#[derive(Debug, Args)]
pub struct Slow {
    /// Show only the requests for this bucket
    bucket: Option<String>,
    /// Most requests to show
    #[arg(long, value_name = "NUMBER", default_value_t = 10, value_parser = whole_number::between::<u16>(1, 1000))]
    limit: u16,
    /// Show only the requests of the last minutes
    #[arg(long, value_name = "NUMBER", default_value_t = 15, value_parser = whole_number::between::<u8>(1, 15))]
    minutes: u8,
}

#[derive(Serialize)]
struct Report {
    /// The slowest first.
    requests: Vec<Row>,
    /// Of all logged requests, the most expensive first.
    sources: Vec<Source>,
    missing_nodes: Vec<NodeId>,
    slow_after_ms: u64,
    #[serde(skip)]
    now_ms: u64,
}

#[derive(Serialize)]
struct Row {
    node: NodeId,
    #[serde(flatten)]
    request: SlowRequest,
}

/// The logged requests of one user for one bucket.
#[derive(Default, Serialize)]
struct Source {
    bucket: String,
    user: Option<String>,
    requests: u64,
    duration_us: u64,
    records: u64,
}

impl Slow {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            if let Some(name) = &self.bucket {
                policy(&target.connect().await?, name).await?;
            }
            let ask = async |client: Client| client.ask(&SlowRequests {}).await;
            let members = members::ask_each_and_joining(target, ask).await?;
            members.iter().filter_map(NodeReply::silence).for_each(|line| output::note(&line));
            let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
            let (mut requests, mut missing_nodes, mut slow_after_ms) = (Vec::new(), Vec::new(), None);
            for NodeReply { node, reply, .. } in members {
                let Some(reply) = reply else {
                    missing_nodes.push(node);
                    continue;
                };
                slow_after_ms = slow_after_ms.max(Some(reply.slow_after_ms));
                let wanted = reply.requests.into_iter().filter(|request| self.wants(request, now_ms));
                requests.extend(wanted.map(|request| Row { node, request }));
            }
            let slow_after_ms = slow_after_ms.ok_or(Failure::Shown(FailureKind::Refused))?;
            let sources = sources_of(&requests);
            if format != Some(Format::Json) {
                show_key_attributes(&mut requests, &BucketViews::fetch(&target.connect().await?).await?);
            }
            requests.sort_by_key(|row| Reverse(row.request.duration_us));
            requests.truncate(self.limit.into());
            Ok(output::show(format, &Report { requests, sources, missing_nodes, slow_after_ms, now_ms }, as_text)?)
        })
    }

    fn wants(&self, request: &SlowRequest, now_ms: u64) -> bool {
        // Without the option, a wrong clock on this machine must not hide a request.
        let is_recent = self.minutes == 15 || request.time_ms + 60_000 * u64::from(self.minutes) >= now_ms;
        is_recent && self.bucket.as_ref().is_none_or(|name| *name == request.bucket)
    }
}

/// Replaces the stored keys of tables by their attributes.
fn show_key_attributes(rows: &mut [Row], views: &BucketViews) {
    for Row { request: SlowRequest { bucket, key, .. }, .. } in rows {
        let view = views.of(bucket);
        if let Some(key) = key.as_mut().filter(|_| view.is_table()) {
            // The log escapes and shortens keys. A sort key that is not whole is left out.
            let is_whole = |part: &str| !part.contains(['\\', '…']);
            let shown = if is_whole(key) { key.as_str() } else { key.split('/').next().unwrap_or_default() };
            if is_whole(shown) {
                *key = view.key_text(shown.as_bytes());
            }
        }
    }
}

fn sources_of(rows: &[Row]) -> Vec<Source> {
    let mut sources = BTreeMap::new();
    for Row { request: SlowRequest { bucket, user, duration_us, costs, .. }, .. } in rows {
        let new = || Source { bucket: bucket.clone(), user: user.clone(), ..Source::default() };
        let source = sources.entry((bucket, user)).or_insert_with(new);
        source.requests += 1;
        source.duration_us += duration_us;
        source.records += costs.records;
    }
    let mut sources = Vec::from_iter(sources.into_values());
    sources.sort_by_key(|source| Reverse(source.duration_us));
    sources
}

fn as_text(report: &Report) -> String {
    if report.requests.is_empty() {
        return format!("no recent request took longer than {} ms", report.slow_after_ms);
    }
    let mut table = output::table(&["bucket", "user", "slow requests", "total ms", "records"]);
    for Source { bucket, user, requests, duration_us, records } in report.sources.iter().take(SOURCES_MAX) {
        let numbers = [*requests, duration_us / 1000, *records].map(|number| number.to_string());
        table.add_row([&[bucket.clone(), user.clone().unwrap_or("-".to_owned())][..], &numbers].concat());
    }
    let mut text = table.to_string();
    for row in &report.requests {
        text += &format!("\n\n{}", described(row, report.now_ms));
    }
    text
}

fn described(Row { node, request }: &Row, now_ms: u64) -> String {
    let SlowRequest { port, operation, bucket, duration_us, .. } = request;
    let key = request.key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();
    let user = request.user.as_ref().map(|user| format!(", user {user}")).unwrap_or_default();
    let address = request.address.as_ref().map(|address| format!(", from {address}")).unwrap_or_default();
    let age = now_ms.saturating_sub(request.time_ms) / 1000;
    let RequestCosts { queue_us, keys_us, ranges_us, transactions_us, records, tombstones } = request.costs;
    let other_us = duration_us.saturating_sub(queue_us + keys_us + ranges_us + transactions_us);
    let mut costs = Vec::new();
    for (phase, micros) in [
        ("queue", queue_us),
        ("keys", keys_us),
        ("ranges", ranges_us),
        ("transactions", transactions_us),
        ("port", other_us),
    ] {
        if micros >= 1000 {
            costs.push(format!("{phase} {} ms", micros / 1000));
        }
    }
    costs.push(output::counted(records, "record"));
    if tombstones > 0 {
        costs.push(format!("{tombstones} of them deleted or expired"));
    }
    format!(
        "{} ms  {operation} {bucket}{key}\n  {age} s ago at {node}, {port} port{user}{address}\n  {}",
        duration_us / 1000,
        costs.join(", ")
    )
}
