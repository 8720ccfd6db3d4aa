//! A planned layout as text.

use std::time::Duration;

use cartwheel::message::client::{PlanWarning, PlannedLayout};
use indicatif::{DecimalBytes, HumanDuration};

use crate::output;

/// Assumed transfer rate of a node, in bytes per second: `benches/README.md` has the measured rates.
const COPY_RATE: u64 = 20_000_000;

/// Under client load, transfers are throttled by about this factor (decision 60).
const SLOWER_BESIDE_CLIENTS: u64 = 30;

/// Time for the phases of a layout change, with one gossip round per second.
const PHASES: Duration = Duration::from_secs(10);

pub fn plan_as_text(plan: &PlannedLayout) -> String {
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
    lines.extend(estimate(plan));
    lines.push(shares(plan));
    lines.extend(plan.warnings.iter().map(|own| warning(own, plan.n)));
    lines.join("\n")
}

/// Estimates the duration of a rebalance. Nodes transfer in parallel, so the node that gains the most data is slowest.
fn estimate(plan: &PlannedLayout) -> Option<String> {
    let bytes = |copies: u32| Some(plan.partition_bytes?.saturating_mul(copies.into()));
    let most = bytes(plan.shares.iter().map(|share| share.gained).max()?)?;
    let time = HumanDuration(PHASES + Duration::from_secs(most / COPY_RATE));
    let (all, rate) = (DecimalBytes(bytes(plan.moved)?), COPY_RATE / 1_000_000);
    Some(format!(
        "about {all}, which takes {time} at {rate} MB/s per node; under client load the rebalance may be \
         {SLOWER_BESIDE_CLIENTS} times slower"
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
