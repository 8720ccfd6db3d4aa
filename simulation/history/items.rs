//! The writes of the items of a DynamoDB table, each of which replaces a whole item.

use std::time::Duration;

use serde_json::Value;

use super::damage::Rollback;
use super::span::{NEVER, START, Span};

/// How far the cluster time may be ahead while one clock is wrong.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(1);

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
