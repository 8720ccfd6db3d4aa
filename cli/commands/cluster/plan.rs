//! A planned layout as text.

use std::time::Duration;

use cartwheel::background::ClientLoad;
use cartwheel::message::client::{JobState, PlanWarning, PlannedLayout};
use cartwheel_client::{Client, JobKind};
use indicatif::{DecimalBytes, HumanDuration};

use crate::failure::Failure;
use crate::output;
use crate::output::Format;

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

/// Prints a plan, with an estimate for the present client load and rate limit.
pub async fn show_plan(
    client: &Client,
    plan: &PlannedLayout,
    format: Option<Format>,
) -> Result<(), Failure> {
    let jobs = client.jobs().await.into_iter().flat_map(|node| node.jobs);
    let rebalance = jobs.into_iter().find(|job| job.kind == JobKind::Rebalance);
    let rate = client_load(client).await.map_or(LOADED_RATE, rate_beside);
    let rate = rebalance
        .as_ref()
        .and_then(|job| job.limit)
        .map_or(rate, |limit| limit.min(rate));
    output::show(format, plan, |plan| plan_as_text(plan, rate))?;
    if rebalance.is_some_and(|job| job.state == JobState::Paused) {
        output::note(
            "The rebalance is paused: no data moves until `cartwheel jobs resume rebalance`.",
        );
    }
    Ok(())
}

fn rate_beside(load: ClientLoad) -> u64 {
    if load.answered < LOAD_REQUESTS {
        IDLE_RATE
    } else if load.is_often_slow() {
        FLOOR_RATE
    } else {
        LOADED_RATE
    }
}

/// The requests of one node within `LOAD_WINDOW`.
async fn client_load(client: &Client) -> Option<ClientLoad> {
    let sample = async || {
        let counters = client.counters().await.ok()?;
        let load = ClientLoad {
            answered: counters.coordinators.requests.all().answered(),
            slow: counters.coordinators.slow,
        };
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

fn plan_as_text(plan: &PlannedLayout, rate: u64) -> String {
    let PlannedLayout {
        epoch,
        partitions,
        moved,
        lost,
        ..
    } = plan;
    let copies = partitions * u32::from(plan.n);
    let mut lines = vec![format!(
        "epoch {epoch}: {moved} of {copies} partition replicas move"
    )];
    if *lost > 0 {
        lines.push(format!(
            "{lost} of {partitions} partitions have no replica left in the buckets with the smallest n: their \
             keys are lost"
        ));
    }
    lines.extend(estimate(plan, rate));
    lines.push(shares(plan));
    lines.extend(plan.warnings.iter().map(|own| warning(own, plan.n)));
    lines.join("\n")
}

/// Estimates the duration of a rebalance. Nodes transfer in parallel, so the node that gains the most data is slowest.
fn estimate(plan: &PlannedLayout, rate: u64) -> Option<String> {
    let bytes = |copies: u32| Some(plan.partition_bytes?.saturating_mul(copies.into()));
    let most = bytes(plan.shares.iter().map(|share| share.gained).max()?)?;
    let time = HumanDuration(PHASES + Duration::from_secs(most / rate.max(1)));
    let (all, rate) = (DecimalBytes(bytes(plan.moved)?), DecimalBytes(rate));
    Some(format!(
        "about {all}, which takes {time} at {rate}/s per node"
    ))
}

fn shares(plan: &PlannedLayout) -> String {
    let mut table = output::table(&["node", "partitions before", "after", "data", "free disk"]);
    let bytes =
        |bytes: Option<u64>| bytes.map_or("-".to_owned(), |bytes| DecimalBytes(bytes).to_string());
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
        PlanWarning::FewZones { zones } => format!(
            "warning: the {n} replicas of a key are in only {zones} zone(s), so several fail together: give every \
             node a zone, and use at least {n}"
        ),
        PlanWarning::Unbalanced {
            node,
            partitions,
            fair,
        } => format!(
            "warning: {node} gets {partitions} partitions but its capacity calls for {fair}: even out the capacities \
             of nodes and zones"
        ),
    }
}
