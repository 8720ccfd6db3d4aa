//! The writes of the items of a DynamoDB table, each of which replaces a whole item.

use std::time::Duration;

use serde_json::Value;

use super::damage::Rollback;
use super::span::{NEVER, START, Span};

/// How far the cluster time may be ahead while one clock is wrong.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(1);

/// A write with an earlier acknowledgement has written its index entries: a node tries at least this long.
const ENTRIES_TIME: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct ItemWrite {
    pub table: &'static str,
    pub key: Value,
    /// In DynamoDB JSON; `null` for a delete.
    pub item: Value,
    pub span: Span,
    /// The end of the first read that has shown the item, which settles an unknown outcome.
    pub seen: Duration,
}

/// The time of an item's attribute `expires`, since the run began.
pub(crate) fn expiry_of(item: &Value) -> Duration {
    match item["expires"]["N"].as_str().map(str::parse) {
        Some(Ok(seconds)) => Duration::from_secs(seconds).saturating_sub(START),
        _ => NEVER,
    }
}

/// The items that a read may show after these writes of one key, with `null` for none: those of the writes that no
/// acknowledged or seen write had replaced when the read began.
pub(crate) fn readable_items(
    writes: &[&ItemWrite],
    read: Span,
    rollback: Option<Rollback>,
    has_ttl: bool,
) -> Vec<Value> {
    let applied = |ItemWrite { span, seen, .. }: &ItemWrite| match rollback {
        Some(rollback) if rollback.meets(span.asked, span.ended) => NEVER,
        Some(_) => span.acknowledged(),
        None => span.acknowledged().min(*seen),
    };
    let earlier = writes.iter().filter(|write| applied(write) < read.asked);
    let last_asked = earlier.map(|write| write.span.asked).max();
    let mut items = Vec::new();
    for write in writes {
        if write.span.is_possible() && Some(applied(write)) >= last_asked {
            items.push(write.item.clone());
        }
    }
    if last_asked.is_none() || has_ttl && items.iter().any(|item| expiry_of(item) <= read.ended + CLOCK_ERROR_MAX) {
        items.push(Value::Null);
    }
    items
}

/// The last time up to `before` at which none of these writes of one key was in flight, if a global index certainly had
/// the item's entry then.
pub(crate) fn indexed_since(
    writes: &[&ItemWrite],
    before: Duration,
    has_entry: impl Fn(&Value) -> bool,
) -> Option<Duration> {
    let mut writes = Vec::from_iter(writes.iter().filter(|write| write.span.is_possible()));
    writes.sort_by_key(|write| write.span.asked);
    let mut since = before;
    for write in writes.iter().rev() {
        if write.span.asked < since && write.span.ended >= since {
            since = write.span.asked;
        }
    }
    writes.retain(|write| write.span.asked < since);
    // A write that keeps the index key writes no entry, so a lost entry matters until the item has left the index.
    let left = writes.iter().filter(|write| write.span.acknowledged() < since && !has_entry(&write.item));
    let left = left.map(|write| write.span.asked).max().unwrap_or_default();
    let is_indexed = |write: &&&ItemWrite| {
        let acknowledged = write.span.acknowledged();
        acknowledged < left || acknowledged < write.span.asked + ENTRIES_TIME
    };
    writes.iter().all(is_indexed).then_some(since)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::history::Outcome;
    use crate::time::secs;

    #[test]
    fn a_write_of_unknown_outcome_may_come_late_unless_it_was_seen_before() {
        let span = |second, outcome| Span { asked: secs(second), ended: secs(second + 1), outcome };
        let write = |item, span, seen| ItemWrite { table: "goods", key: Value::Null, item, span, seen };
        let later = write(json!(2), span(4, Outcome::Acknowledged), NEVER);
        for (seen, readable) in [(NEVER, json!([1, 2])), (secs(3), json!([2]))] {
            let unknown = write(json!(1), span(0, Outcome::Unknown), seen);
            assert_eq!(
                json!(readable_items(&[&unknown, &later], span(6, Outcome::Acknowledged), None, false)),
                readable
            );
        }
    }
}
