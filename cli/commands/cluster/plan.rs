//! A planned layout as text.

use std::time::Duration;

use cartwheel::background::ClientLoad;
use cartwheel::cluster::dropped_replicas;
use cartwheel::message::client::{JobState, PlanWarning, PlannedLayout, ReplicationChange};
use cartwheel_client::{Client, JobKind};
use indicatif::{BinaryBytes, DecimalBytes, HumanDuration};

use crate::error::failure::Failure;
use crate::output::{self, Format};

/// The rates at which a node receives data, in bytes per second, as `benches/README.md` has measured them.
const IDLE_RATE: u64 = 100_000_000;
const LOADED_RATE: u64 = 20_000_000;
const FLOOR_RATE: u64 = 5_000_000;

/// A node that answers this many requests within `LOAD_WINDOW` throttles its transfers.
const LOAD_REQUESTS: u64 = 10;
const LOAD_WINDOW: Duration = Duration::from_millis(250);
const SAMPLES_MAX: usize = 16;

/// The time for the phases of a layout change.
const PHASES: Duration = Duration::from_secs(1);

/// The time that the throttle's slow start adds under client load.
const SLOW_START: Duration = Duration::from_secs(2);

/// What bounds the rate of a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    Idle,
    Loaded,
    /// The client load could not be sampled.
    Unknown,
    Floor,
    Limit(u64),
}

impl Pace {
    fn new(load: Option<ClientLoad>, limit: Option<u64>) -> Self {
        let pace = match load {
            Some(load) if load.answered < LOAD_REQUESTS => Self::Idle,
            Some(load) if load.is_often_slow() => Self::Floor,
            Some(_) => Self::Loaded,
            None => Self::Unknown,
        };
        limit.filter(|limit| *limit < pace.rate()).map_or(pace, Self::Limit)
    }

    fn rate(self) -> u64 {
        match self {
            Self::Idle => IDLE_RATE,
            Self::Loaded | Self::Unknown => LOADED_RATE,
            Self::Floor => FLOOR_RATE,
            Self::Limit(limit) => limit.max(1),
        }
    }

    fn time_for(self, bytes: u64) -> Duration {
        let transfer = Duration::from_millis(bytes.saturating_mul(1000) / self.rate());
        match self {
            Self::Loaded | Self::Unknown => PHASES + transfer + SLOW_START.min(transfer),
            _ => PHASES + transfer,
        }
    }

    fn cause(self) -> &'static str {
        match self {
            Self::Idle => "no client load",
            Self::Loaded => "client load",
            Self::Unknown => "unknown client load",
            Self::Floor => "slow requests",
            Self::Limit(_) => "rate limit",
        }
    }
}

/// Prints a plan, with an estimate for the present client load and rate limit.
pub async fn show_plan(client: &Client, plan: &PlannedLayout, format: Option<Format>) -> Result<(), Failure> {
    let jobs = client.jobs().await.into_iter().flat_map(|node| node.jobs);
    let rebalance = jobs.into_iter().find(|job| job.kind == JobKind::Rebalance);
    let limit = rebalance.as_ref().and_then(|job| job.limit);
    let pace = Pace::new(client_load(client).await, limit);
    output::show(format, plan, |plan| plan_as_text(plan, pace))?;
    if rebalance.is_some_and(|job| job.state == JobState::Paused) {
        output::note("The rebalance is paused: no data moves until `cartwheel jobs resume rebalance`.");
    }
    Ok(())
}

/// Samples one node's request counts over `LOAD_WINDOW`; `None` if no two samples come from the same node.
async fn client_load(client: &Client) -> Option<ClientLoad> {
    let sample = async || {
        let counters = client.counters().await.ok()?;
        let load =
            ClientLoad { answered: counters.coordinators.requests.all().answered(), slow: counters.coordinators.slow };
        Some((counters.node, load))
    };
    let before = sample().await;
    tokio::time::sleep(LOAD_WINDOW).await;
    // Any endpoint may reply, and only the counts of one node can be compared.
    for _ in 0..SAMPLES_MAX {
        if let Some(((node, before), (same, after))) = before.zip(sample().await)
            && node == same
        {
            return Some(after.since(before));
        }
    }
    None
}

fn plan_as_text(plan: &PlannedLayout, pace: Pace) -> String {
    let PlannedLayout { epoch, partitions, moved, lost, .. } = plan;
    let copies = partitions * u32::from(plan.n);
    let mut lines = vec![format!("epoch {epoch}: {moved} of {copies} partition replicas move")];
    if *lost > 0 {
        lines.push(format!(
            "{lost} of {partitions} partitions have no replica left in the buckets with the smallest n: their \
             keys are lost"
        ));
    }
    lines.extend(plan.replication.iter().map(|change| replication_change(change, *partitions)));
    if let Some(fallbacks) = plan.fallbacks {
        lines.push(format!("large cluster: each key will have {fallbacks} fallbacks, instead of all other members"));
    }
    lines.extend(estimate(plan, pace));
    lines.push(shares(plan));
    lines.extend(plan.warnings.iter().map(|own| output::wrapped(&warning(own, plan.n))));
    lines.join("\n")
}

fn replication_change(change: &ReplicationChange, partitions: u32) -> String {
    let ReplicationChange { keyspace, from, to, moved, .. } = change;
    let bytes = change.bytes.map_or(String::new(), |bytes| format!(", {}", BinaryBytes(bytes)));
    let mut table = output::table(&["bucket", "n after", "r", "w"]);
    for bucket in &change.buckets {
        table.add_row([bucket.name.clone(), to.n().to_string(), bucket.r.to_string(), bucket.w.to_string()]);
    }
    let heading = output::wrapped(&format!("keyspace {keyspace}: the replication changes from {from} to {to}"));
    let dropped = dropped_replicas(change, partitions);
    let mut text = format!("{heading}\n{moved} partition replicas move{bytes}; {dropped} are dropped\n{table}");
    if let Some(buckets) = change.shared_loss() {
        let warning =
            format!("warning: all these buckets lose replicas, so the commit needs --force: {}", buckets.join(", "));
        text = format!("{text}\n{}", output::wrapped(&warning));
    }
    if to.n() == 1 {
        text += "\nwarning: with one replica, the loss of a disk loses keys";
    }
    text
}

/// Estimates the duration of a rebalance. Nodes transfer in parallel, so the node that gains the most data is slowest.
fn estimate(plan: &PlannedLayout, pace: Pace) -> Option<String> {
    let mut moved_bytes = plan.partition_bytes.map(|bytes| bytes.saturating_mul(plan.moved.into()));
    // If only keyspaces with a new replication move, the other keyspaces' part of a partition does not count.
    if plan.moved > 0 && plan.replication.iter().any(|change| change.moved == plan.moved) {
        let known: Option<u64> = plan.replication.iter().map(|change| change.bytes).sum();
        moved_bytes = known.or(moved_bytes);
    }
    let bytes = |copies: u32| Some(moved_bytes?.saturating_mul(copies.into()) / u64::from(plan.moved.max(1)));
    let most = bytes(plan.shares.iter().map(|share| share.gained).max()?)?;
    let time = HumanDuration(pace.time_for(most));
    let (all, rate) = (BinaryBytes(bytes(plan.moved)?), DecimalBytes(pace.rate()));
    Some(output::wrapped(&format!("about {all}, which takes {time} at {rate}/s per node ({})", pace.cause())))
}

fn shares(plan: &PlannedLayout) -> String {
    let mut table = output::table(&["node", "partitions before", "after", "data", "free disk"]);
    let bytes = |bytes: Option<u64>| bytes.map_or("-".to_owned(), |bytes| BinaryBytes(bytes).to_string());
    for share in &plan.shares {
        table.add_row([
            share.node.to_string(),
            share.before.to_string(),
            share.after.to_string(),
            bytes(share.disk.map(|disk| disk.data_bytes)),
            bytes(share.disk.map(|disk| disk.free_bytes)),
        ]);
    }
    table.to_string()
}

fn warning(warning: &PlanWarning, n: u8) -> String {
    match warning {
        PlanWarning::LostMajority { buckets } => format!(
            "warning: the linearizable buckets {} lose a majority of some keys' owners: writes may be lost, and locks \
             granted twice",
            buckets.join(", ")
        ),
        PlanWarning::NoOverlap { buckets } => format!(
            "warning: r and w of the buckets {} no longer overlap: a get may miss an acknowledged put",
            buckets.join(", ")
        ),
        PlanWarning::ZoneLossStops { buckets } => format!(
            "warning: the loss of one zone stops the linearizable buckets {}: they need a third site",
            buckets.join(", ")
        ),
        PlanWarning::CrossZoneQuorums { buckets } => format!(
            "warning: requests to the buckets {} wait for another zone: consider `bucket update -r local -w local`",
            buckets.join(", ")
        ),
        PlanWarning::FewZones { zones } => format!(
            "warning: the {n} replicas of a key are in only {zones} zone(s), so several fail together: give every \
             node a zone, and use at least {n}"
        ),
        PlanWarning::Unbalanced { node, partitions, fair } => format!(
            "warning: {node} gets {partitions} partitions but its capacity calls for {fair}: even out the capacities \
             of nodes and zones"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rebalance_estimate_uses_the_stricter_of_throttle_and_rate_limit() {
        let pace = |answered, slow, limit| Pace::new(Some(ClientLoad { answered, slow }), limit);
        assert_eq!(pace(2, 2, None), Pace::Idle);
        assert_eq!(pace(100, 1, Some(IDLE_RATE)), Pace::Loaded);
        assert_eq!(pace(100, 10, None), Pace::Floor);
        assert_eq!(pace(100, 10, Some(1000)), Pace::Limit(1000));
        assert_eq!(Pace::new(None, None), Pace::Unknown);
    }

    #[test]
    fn the_rebalance_estimate_includes_phase_overhead_and_slow_start() {
        assert_eq!(Pace::Idle.time_for(190_000_000).as_millis(), 2900);
        assert_eq!(Pace::Loaded.time_for(100_000_000).as_secs(), 8);
        assert_eq!(Pace::Loaded.time_for(0), PHASES);
    }
}
