//! The table of `cartwheel cluster history`.

use std::time::{Duration, SystemTime};

use cartwheel::ring::layout::{EpochRecord, MemberEvent};
use indicatif::HumanDuration;

use crate::output;

/// The last commits, the newest first.
pub fn history_as_text(history: &[EpochRecord]) -> String {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let mut table = output::table(&["epoch", "committed", "through", "replicas moved", "changes"]);
    for record in history.iter().rev() {
        table.add_row(cells(record, now));
    }
    if history.is_empty() { "the layout has not changed yet".to_owned() } else { table.to_string() }
}

fn cells(record: &EpochRecord, now: Duration) -> [String; 5] {
    let ago = now.saturating_sub(Duration::from_millis(record.committed_ms));
    let mut events: Vec<String> = record.events.iter().map(event).collect();
    for change in &record.replication {
        events.push(format!("keyspace {} has the replication {}", change.keyspace, change.replication));
    }
    [
        record.epoch.to_string(),
        format!("{} ago", HumanDuration(ago)),
        record.through.to_string(),
        record.moved.to_string(),
        events.join(", "),
    ]
}

fn event(event: &MemberEvent) -> String {
    match event {
        MemberEvent::Joined { node } => format!("{node} joined"),
        MemberEvent::Left { node } => format!("{node} left"),
        MemberEvent::Lost { node } => format!("{node} was force-removed"),
        MemberEvent::Cancelled { epoch } => format!("epoch {epoch} was cancelled"),
        MemberEvent::Capacity { node, capacity } => format!("{node} has capacity {capacity}"),
        MemberEvent::Zone { node, zone } => format!("{node} is in zone \"{zone}\""),
    }
}

#[cfg(test)]
mod tests {
    use cartwheel::node::NodeId;

    use super::*;

    #[test]
    fn a_commit_is_shown_with_its_changes_and_its_age() {
        let (node, capacity) = (NodeId(4), 2);
        let record = EpochRecord {
            epoch: 3,
            committed_ms: 1_000,
            through: NodeId(1),
            moved: 12,
            events: vec![MemberEvent::Joined { node }, MemberEvent::Capacity { node, capacity }],
            replication: Vec::new(),
        };
        let changes = "node-4 joined, node-4 has capacity 2";
        let shown = ["3", "2 minutes ago", "node-1", "12", changes];
        assert_eq!(cells(&record, Duration::from_secs(121)), shown);
    }
}
