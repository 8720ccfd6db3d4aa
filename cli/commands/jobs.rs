//! `cartwheel jobs`.

use std::num::NonZeroU64;
use std::time::Duration;

use cartwheel_client::{Client, JobChange, JobDescription, JobKind, JobState, JobsDescription, NodeId};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use indicatif::HumanDuration;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::members::{self, NodeReply};
use crate::output::{self, Format};

/// Show, pause or throttle background jobs: rebalance, repair, garbage collection
///
/// The jobs, by priority: rebuild (of a lost store), hints (hinted handoff), rebalance (after a bootstrap or a
/// decommission), cleanup (of partitions that a node no longer owns), repair (anti-entropy), gc (tombstone garbage
/// collection), scrub (checksums), index (backfill and repair of DynamoDB indexes), compaction (after an upgrade, and for
/// `cartwheel erase`). A pause or a rate limit applies to all nodes,
/// also after restarts and on nodes that join later. Changing either needs a majority of the members.
#[derive(Debug, Args)]
pub struct Jobs {
    #[command(subcommand)]
    command: Option<Command>,
    /// Also show idle jobs, and the routine work of repair, gc, scrub and index; JSON always has them
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Pause a kind of job after its current step
    Pause(Kind),
    /// Resume a paused kind of job
    Resume(Kind),
    /// Limit the rate of a kind of job on each node
    Throttle {
        #[command(flatten)]
        kind: Kind,
        /// Bytes per second, such as 20MB, 512KiB or 1000; `off` or `none` removes the limit
        #[arg(value_parser = rate)]
        rate: JobChange,
    },
}

#[derive(Debug, Args)]
struct Kind {
    /// The kind of job
    #[arg(value_parser = kinds())]
    kind: JobKind,
}

fn kinds() -> impl TypedValueParser<Value = JobKind> {
    let named = |name: String| JobKind::ALL.into_iter().find(|kind| kind.name() == name).ok_or("unknown job");
    PossibleValuesParser::new(JobKind::ALL.map(JobKind::name)).try_map(named)
}

fn rate(word: &str) -> Result<JobChange, String> {
    if matches!(word, "off" | "none") {
        return Ok(JobChange::Unthrottle);
    }
    let expected = "expected bytes per second, such as 20MB, or `off`";
    let bytes = cartwheel::units::rate(word).map_err(|bad| bad.or_expected(expected))?;
    let limit = NonZeroU64::new(bytes).ok_or("use `jobs pause` to stop a job, or `off` for no limit")?;
    Ok(JobChange::Throttle(limit))
}

impl Jobs {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let change = self.command.map(|command| match command {
            Command::Pause(Kind { kind }) => (kind, JobChange::Pause),
            Command::Resume(Kind { kind }) => (kind, JobChange::Resume),
            Command::Throttle { kind, rate } => (kind.kind, rate),
        });
        connection::block_on(async {
            if let Some((kind, change)) = change {
                target.connect().await?.change_jobs(kind, change).await?;
            }
            let mut members = members::ask_each_and_joining(target, async |client: Client| client.jobs().await).await?;
            for node in members.iter_mut().flat_map(|member| &mut member.reply) {
                node.jobs.extend(node.index.take().into_iter().chain(node.compaction.take()));
                node.jobs.retain(|job| change.is_none_or(|(kind, _)| job.kind == kind));
            }
            Ok(output::show(format, &members, |members| as_text(members, self.all || change.is_some()))?)
        })
    }
}

fn rate_as_text(bytes: u64) -> String {
    format!("{}/s", bytesize::ByteSize(bytes).display().si())
}

const HEADINGS: [&str; 8] = ["node", "job", "state", "done", "MB/s", "limit", "ETA", "waits for"];

fn as_text(members: &[NodeReply<JobsDescription>], shows_all: bool) -> String {
    let mut table = output::table(&HEADINGS);
    // Tombstone GC always waits for something, which matters while a member is down.
    let all_reply = members.iter().all(|member| member.reply.is_some());
    let is_shown = |job: &&JobDescription| shows_all || !is_routine(job) || !all_reply && job.waits_for.is_some();
    for node in members.iter().flat_map(|member| &member.reply) {
        table.add_rows(node.jobs.iter().filter(is_shown).map(|job| cells(node.node, job)));
    }
    let jobs = if table.is_empty() {
        "No job is paused, and no data is moving: --all shows the routine jobs.".to_owned()
    } else {
        table.trim_fmt()
    };
    [jobs].into_iter().chain(members.iter().filter_map(NodeReply::silence)).collect::<Vec<_>>().join("\n")
}

/// Whether a job needs no attention: it always runs or is idle, and is neither paused nor throttled. The scrub's rate
/// limit does not count, since the scrub has one by default.
fn is_routine(job: &JobDescription) -> bool {
    let always_runs = matches!(job.kind, JobKind::Repair | JobKind::Gc | JobKind::Scrub)
        // The indexer has a total only during a backfill.
        || job.kind == JobKind::Index && job.total == 0;
    let is_idle = job.state == JobState::Idle && job.waits_for.is_none();
    job.state != JobState::Paused && (job.limit.is_none() || job.kind == JobKind::Scrub) && (always_runs || is_idle)
}

fn cells(node: NodeId, job: &JobDescription) -> [String; HEADINGS.len()] {
    let megabytes = |bytes: u64| format!("{:.2}", bytes as f64 / 1e6);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let is_active = job.state != JobState::Idle;
    // The total is an estimate, which a job may exceed.
    let percent = (is_active && job.done < job.total).then(|| job.done * 100 / job.total);
    [
        node.to_string(),
        job.kind.to_string(),
        format!("{:?}", job.state).to_lowercase(),
        or_dash(percent.map(|percent| format!("{percent}%"))),
        or_dash(is_active.then(|| megabytes(job.bytes_per_second))),
        or_dash(job.limit.map(rate_as_text)),
        or_dash(job.eta_ms.map(|eta| format!("{:#}", HumanDuration(Duration::from_millis(eta))))),
        or_dash(job.waits_for.clone()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_a_unit_or_is_off() {
        let limit = |bytes| Ok(JobChange::Throttle(NonZeroU64::new(bytes).unwrap()));
        assert_eq!(rate("20MB/s"), limit(20_000_000));
        assert_eq!(rate("512KiB"), limit(512 * 1024));
        assert_eq!(rate("off"), Ok(JobChange::Unthrottle));
        assert_eq!(rate("none"), Ok(JobChange::Unthrottle));
        assert!(rate("0").unwrap_err().contains("jobs pause"));
        assert!(rate("fast").is_err() && rate("99999999999999GB").is_err());
        assert_eq!(rate_as_text(1000), "1.0 kB/s");
    }
}
