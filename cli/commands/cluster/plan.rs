//! A planned layout as text.

use std::time::Duration;

use cartwheel::message::client::{PlanWarning, PlannedLayout};
use indicatif::{DecimalBytes, HumanDuration};

use crate::output;

/// The bytes per second that a node is assumed to copy: `benches/README.md` has the measured rates.
const COPY_RATE: u64 = 20_000_000;

/// Beside clients a copy takes short steps (decision 60).
const SLOWER_BESIDE_CLIENTS: u64 = 30;

/// The time of the phases of a change, with a round of gossip each second.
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
        "epoch {epoch}: {moved} of {copies} copies of partitions move"
    )];
    if *lost > 0 {
        lines.push(format!(
            "{lost} of {partitions} partitions have no copy left in the buckets with the smallest n: those keys are gone"
        ));
    }
    lines.extend(estimate(plan));
    lines.push(shares(plan));
    lines.extend(plan.warnings.iter().map(|own| warning(own, plan.n)));
    lines.join("\n")
}

/// Nodes copy at the same time, so the one with the most decides.
fn estimate(plan: &PlannedLayout) -> Option<String> {
    let bytes = |copies: u32| Some(plan.partition_bytes?.saturating_mul(copies.into()));
    let most = bytes(plan.shares.iter().map(|share| share.gained).max()?)?;
    let time = HumanDuration(PHASES + Duration::from_secs(most / COPY_RATE));
    let (all, rate) = (DecimalBytes(bytes(plan.moved)?), COPY_RATE / 1_000_000);
    Some(format!(
        "about {all}, which takes {time} if each node copies {rate} MB/s; beside clients copies may be {SLOWER_BESIDE_CLIENTS} times slower"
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
            "warning: the {n} copies of a key are in only {zones} zone(s), so several fail together: give every node a zone, and use at least {n}"
        ),
        PlanWarning::Unbalanced {
            node,
            partitions,
            fair,
        } => format!(
            "warning: {node} gets {partitions} partitions where its capacity asks for {fair}: make the capacities of nodes and zones more alike"
        ),
    }
}
