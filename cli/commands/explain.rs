//! `cartwheel explain BUCKET KEY`.

use std::ffi::OsString;

use bytes::Bytes;
use cartwheel::message::client::{Explain as Account, ExplainEvent, ExplainStep, TombstoneDescription, TombstoneWait};
use cartwheel::node::NodeId;
use cartwheel::version::Dot;
use cartwheel_client::Client;
use clap::Args;
use serde::Serialize;

use crate::bucket_view::BucketView;
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::members::{self, Reply};
use crate::output::{self, Format};
use crate::request_options::RequestOptions;
use crate::tokens;

/// Trace a read or write of a key, and show why its tombstone is not purged yet
///
/// Shows the replicas that got the request, their replies with times and dots, stale replicas, read repairs and hedged
/// requests (speculative retries). With --put, traces a write. For a deleted key, also shows what tombstone garbage
/// collection waits for. The exit code is 1 if the key does not exist.
#[derive(Debug, Args)]
pub struct Explain {
    /// Bucket name
    bucket: String,
    /// Key, any bytes; in a table PARTITION_KEY/SORT_KEY, or the key attributes as a JSON object
    key: OsString,
    /// Write this value instead of reading
    #[arg(long, value_name = "VALUE")]
    put: Option<OsString>,
    #[command(flatten)]
    options: RequestOptions,
}

/// The explain events, with dots as text, because a dot's origin is too large for JSON numbers.
#[derive(Serialize)]
struct Report {
    coordinator: NodeId,
    forwarded_by: Option<NodeId>,
    partition: u16,
    epoch: u64,
    owners: Vec<NodeId>,
    required: u8,
    events: Vec<Event>,
    /// One entry for each owner if the key does not exist.
    tombstones: Vec<Kept>,
    /// In a linearizable bucket, the version for which the owners in the events have a vote.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

#[derive(Serialize)]
struct Event {
    at_us: u64,
    node: NodeId,
    what: &'static str,
    dots: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl Explain {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let view = connection::block_on(async { BucketView::fetch(&target.connect().await?, &self.bucket).await })?;
        let key = view.key(&self.key)?;
        let (account, is_absent, version) = connection::block_on(self.ask(target, &view, &key))?;
        let account = account.ok_or(Failure::NotExplained)?;
        let mut report = Report { version: version.map(|version| version.to_string()), ..Report::from(*account) };
        if is_absent {
            report.tombstones = connection::block_on(ask_owners(target, &self.bucket, &key))?;
        }
        output::show(format, &report, as_text)?;
        if is_absent { Err(view.not_found(&self.bucket, &key, format)) } else { Ok(()) }
    }

    /// Sends the request. Returns the explain events, whether a read found no value, and the version.
    async fn ask(
        &self,
        target: &Target,
        view: &BucketView,
        key: &Bytes,
    ) -> Result<(Option<Box<Account>>, bool, Option<u64>), Failure> {
        let bucket = target.connect().await?.bucket(&self.bucket);
        match &self.put {
            None => {
                let request = self.options.read(bucket.get(key)).explain();
                let object = request.send().await?;
                let is_absent = object.is_absent();
                Ok((object.explain, is_absent, object.version))
            }
            Some(value) => {
                let (_, value) = view.key_and_value(&self.key, tokens::word(value.clone()))?;
                let request = self.options.put(bucket.put(key, value)).explain();
                let written = request.send().await.map_err(Failure::Write)?;
                Ok((written.explain, false, written.version))
            }
        }
    }
}

impl From<Account> for Report {
    fn from(account: Account) -> Self {
        Self {
            coordinator: account.coordinator,
            forwarded_by: account.forwarded_by,
            partition: account.partition,
            epoch: account.epoch,
            owners: account.owners,
            required: account.required,
            events: account.events.into_iter().map(Event::from).collect(),
            tombstones: Vec::new(),
            version: None,
        }
    }
}

impl From<ExplainEvent> for Event {
    fn from(event: ExplainEvent) -> Self {
        let (what, dots, reason) = parts(event.step);
        Self {
            at_us: event.at_us,
            node: event.node,
            what,
            dots: dots.iter().map(ToString::to_string).collect(),
            reason,
        }
    }
}

fn parts(step: ExplainStep) -> (&'static str, Vec<Dot>, Option<String>) {
    match step {
        ExplainStep::Asked => ("request sent", vec![], None),
        ExplainStep::Hedged => ("hedged request sent: others were slow", vec![], None),
        ExplainStep::Same => ("has the same record", vec![], None),
        ExplainStep::Answered(dots) => ("replied", dots, None),
        ExplainStep::Absent => ("has no record", vec![], None),
        ExplainStep::Stale => ("was stale", vec![], None),
        ExplainStep::Repaired => ("read repair sent", vec![], None),
        ExplainStep::Stored => ("stored the record", vec![], None),
        ExplainStep::Minted(dot) => ("minted the dot", vec![dot], None),
        ExplainStep::AlreadyWritten(dot) => ("had already written it", vec![dot], None),
        ExplainStep::StandsInFor(owner) => ("fallback for an owner", vec![], Some(owner.to_string())),
        ExplainStep::Failed(reason) => ("failed", vec![], Some(reason)),
    }
}

fn as_text(report: &Report) -> String {
    let mut table = output::table(&["ms", "node", "what", "dots"]);
    for event in &report.events {
        let reason = event.reason.as_ref();
        let reason = reason.map_or(String::new(), |reason| format!(": {reason}"));
        table.add_row([
            format!("{}.{:03}", event.at_us / 1000, event.at_us % 1000),
            event.node.to_string(),
            format!("{}{reason}", event.what),
            event.dots.join(" "),
        ]);
    }
    let owners: Vec<String> = report.owners.iter().map(ToString::to_string).collect();
    let forwarded = report.forwarded_by;
    let forwarded = forwarded.map_or(String::new(), |node| format!(", forwarded by {node}"));
    let chosen = report
        .version
        .iter()
        .map(|version| format!("linearizable: these owners are a majority for the version {version}"));
    let notes: Vec<_> = chosen.chain(report.tombstones.iter().flat_map(Kept::lines)).collect();
    format!(
        "coordinator {}{forwarded}, partition {}, epoch {}, owners {}, {} required\n{table}\n{}",
        report.coordinator,
        report.partition,
        report.epoch,
        owners.join(" "),
        report.required,
        notes.join("\n"),
    )
}
#[derive(Serialize)]
pub struct Kept {
    node: NodeId,
    /// Empty if the owner has no tombstone.
    reasons: Vec<String>,
    error: Option<String>,
}

pub async fn ask_owners(target: &Target, bucket: &str, key: &[u8]) -> Result<Vec<Kept>, Failure> {
    let located = target.connect().await?.bucket(bucket).locate(key).await?;
    let request = async |client: Client| client.bucket(bucket).tombstone(key).await;
    let replies = members::ask(target, located.owners, request).await;
    Ok(replies.into_iter().map(Kept::from).collect())
}

impl From<Reply<TombstoneDescription>> for Kept {
    fn from(reply: Reply<TombstoneDescription>) -> Self {
        let (member, tombstone, error) = reply.into_parts();
        let waits = tombstone.iter().flat_map(|tombstone| &tombstone.waits_for);
        Self { node: member.node, reasons: waits.map(reason).collect(), error }
    }
}

impl Kept {
    /// Formats one line for each reason why the tombstone is kept.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let node = self.node;
        let reasons = self.reasons.iter().map(move |reason| format!("{node} keeps a tombstone: {reason}"));
        reasons.chain(self.error.as_ref().map(|error| format!("{node}: {error}")))
    }
}

fn reason(wait: &TombstoneWait) -> String {
    match wait {
        TombstoneWait::Clock { owner, dot, counter } => {
            let (origin, needed) = (dot.origin, dot.counter);
            format!(
                "the last known clock of {owner} is at {counter} for origin {origin}, and anti-entropy must raise \
                 it to {needed}"
            )
        }
        TombstoneWait::GracePeriod { left_ms } => {
            let seconds = left_ms.div_ceil(1000);
            format!("it waits at least {seconds} s more for late writes (repair.max_write_age_ms)")
        }
        TombstoneWait::Fallback { node } => {
            format!("{node} still has to hand off records of the partition")
        }
        TombstoneWait::Exchange { peer } => {
            format!("it waits for an anti-entropy exchange with {peer}")
        }
        TombstoneWait::FeedRetention { left_ms } => {
            format!("the change feed keeps it for another {} s", left_ms.div_ceil(1000))
        }
        TombstoneWait::Scrub => "the next scan of the job gc or of the scrub purges it".to_owned(),
    }
}
