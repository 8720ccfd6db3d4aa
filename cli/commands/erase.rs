//! `cartwheel erase`.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use cartwheel_client::{BucketPolicy, Client, JobState, JobsDescription, NodeId};
use clap::Args;
use serde::Serialize;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::members::{self, NodeReply};
use crate::output::{self, Format};
use crate::times;

const POLL: Duration = Duration::from_secs(1);

/// Remove deleted and replaced values from the files of all nodes
///
/// A delete hides a value at once, but the value can stay in a file for a long time. This command deletes no key. It
/// makes each node wait until it has every delete until now, drop the replies that it keeps for retries, purge the
/// tombstones, and rewrite all its files. That takes some minutes at least, and needs every node up. The job `compaction`
/// does the work, also after this command has ended. Backups keep what they have: make the next one with --full, and
/// prune the older ones. A history keeps old values for its retention, and so does a deleted bucket that had one: the
/// command names these blockers, each with the time from which another erasure removes the values.
#[derive(Debug, Args)]
pub struct Erase {
    /// Report on the last erasure, and request no new one
    #[arg(long)]
    status: bool,
    /// Wait until all nodes have ended the erasure, and say what blocks them meanwhile
    #[arg(long)]
    wait: bool,
}

#[derive(Serialize)]
struct Report {
    /// The erasure covers the deletes before this time; `None` if none was requested.
    before_ms: Option<u64>,
    is_complete: bool,
    nodes: Vec<NodeErasure>,
    #[serde(skip_serializing_if = "Vec::is_empty")] // Only in maps.
    blockers: Vec<Blocker>,
}

/// A bucket whose history keeps values that the erasure would remove.
#[derive(Clone, Serialize)]
struct Blocker {
    bucket: String,
    is_deleted: bool,
    /// The time from which another erasure removes these values.
    until_ms: u64,
}

#[derive(Serialize)]
struct NodeErasure {
    node: NodeId,
    is_complete: bool,
    percent: Option<u64>,
    waits_for: Option<String>,
}

impl Erase {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let client = target.connect().await?;
            let before_ms = if self.status {
                client.cluster().await?.erase_before_ms
            } else {
                Some(client.erase().await?.before_ms)
            };
            let (mut report, mut told) = (Report::ask(target, before_ms).await?, BTreeSet::new());
            while self.wait && before_ms.is_some() && !report.is_complete {
                for NodeErasure { node, waits_for, .. } in &report.nodes {
                    // A count in the text changes all the time.
                    if let Some(cause) = waits_for
                        && told.insert((*node, cause.replace(char::is_numeric, "")))
                    {
                        output::note(&format!("{node} waits for {cause}"));
                    }
                }
                tokio::time::sleep(POLL).await;
                report = Report::ask(target, before_ms).await?;
            }
            if let Some(before_ms) = before_ms {
                report.blockers =
                    client.buckets().await?.iter().filter_map(|own| Blocker::of(own, before_ms)).collect();
            }
            let mut text = report.as_text() + &Blocker::all_as_text(&report.blockers);
            if self.status && report.is_complete && report.blockers.is_empty() {
                // The nodes don't remember the blockers of that time.
                text += "\nIf a history or a deleted bucket blocked that erasure, its values need a new one.";
            }
            report.is_complete &= report.blockers.is_empty();
            Ok(output::show(format, &report, |_| text)?)
        })
    }
}

impl Report {
    async fn ask(target: &Target, before_ms: Option<u64>) -> Result<Self, Failure> {
        let members = members::ask_each_and_joining(target, async |client: Client| client.jobs().await).await?;
        let nodes = Vec::from_iter(members.into_iter().map(|member| NodeErasure::of(member, before_ms)));
        Ok(Self { before_ms, is_complete: nodes.iter().all(|node| node.is_complete), nodes, blockers: Vec::new() })
    }

    fn as_text(&self) -> String {
        let Some(before_ms) = self.before_ms else {
            return "No erasure was requested: `cartwheel erase` begins one.".to_owned();
        };
        let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(before_ms));
        if self.is_complete {
            let exception = if self.blockers.is_empty() { "" } else { ", except those below" };
            return format!(
                "The values that were deleted or replaced before {time} have left the files of all nodes{exception}."
            );
        }
        let mut table = output::table(&["node", "done", "waits for"]);
        for NodeErasure { node, percent, waits_for, .. } in &self.nodes {
            let done = percent.map_or("-".to_owned(), |percent| format!("{percent}%"));
            table.add_row([node.to_string(), done, waits_for.clone().unwrap_or_else(|| "-".to_owned())]);
        }
        format!(
            "The erasure of the deletes before {time} is under way: `cartwheel erase --status --wait` waits for it.\n{}",
            table.trim_fmt()
        )
    }
}

impl Blocker {
    /// Two steps of the retention, each of which runs at least once a minute.
    const RETENTION_DELAY_MS: u64 = 180_000;

    fn of(bucket: &BucketPolicy, before_ms: u64) -> Option<Self> {
        // The last segment stays until an idle drainer writes the next one.
        let kept_ms = bucket.history_ms.max(bucket.feed_retention_ms / 2);
        let until_ms = bucket.kept_until().map_or(before_ms.saturating_add(kept_ms), |until| until.0);
        bucket.has_history().then(|| Self {
            bucket: bucket.name.clone(),
            is_deleted: bucket.is_deleted(),
            until_ms: until_ms.saturating_add(Self::RETENTION_DELAY_MS),
        })
    }

    fn all_as_text(blockers: &[Self]) -> String {
        let mut text = String::new();
        for Self { bucket, is_deleted, until_ms } in blockers {
            let (what, remedy) = match is_deleted {
                true => ("The deleted bucket", format!("bucket delete {bucket}")),
                false => ("The history of", format!("bucket update {bucket} --history off")),
            };
            text += "\n";
            text += &output::wrapped(&format!(
                "{what} {bucket} keeps its values: erase again after {}, or after `cartwheel {remedy}`.",
                times::show(*until_ms)
            ));
        }
        text
    }
}

impl NodeErasure {
    fn of(NodeReply { node, reply, error, .. }: NodeReply<JobsDescription>, before_ms: Option<u64>) -> Self {
        let Some(jobs) = reply else {
            let waits_for = Some(format!("its start, since it seems to be down ({})", error.unwrap_or_default()));
            return Self { node, is_complete: false, percent: None, waits_for };
        };
        if before_ms.is_some() && jobs.erased_before_ms >= before_ms {
            return Self { node, is_complete: true, percent: Some(100), waits_for: None };
        }
        match jobs.compaction {
            Some(job) if job.state != JobState::Idle => {
                let percent = (job.done * 100).checked_div(job.total).map(|percent| percent.min(99));
                Self { node, is_complete: false, percent, waits_for: job.waits_for }
            }
            _ => Self { node, is_complete: false, percent: None, waits_for: None },
        }
    }
}
