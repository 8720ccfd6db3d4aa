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
}

/// The time of an item's attribute `expires`, since the run began.
pub(crate) fn expiry_of(item: &Value) -> Duration {
    match item["expires"]["N"].as_str().map(str::parse) {
        Some(Ok(seconds)) => Duration::from_secs(seconds).saturating_sub(START),
        _ => NEVER,
    }
}

/// The items that a read may show after these writes of one key, with `null` for none: those of the writes that no
/// acknowledged write had replaced when the read began.
pub(crate) fn readable_items(writes: &[&ItemWrite], read: Span, rollback: Option<Rollback>) -> Vec<Value> {
    let acknowledged = |span: Span| match rollback {
        Some(rollback) if rollback.meets(span.asked, span.ended) => NEVER,
        _ => span.acknowledged(),
    };
    let earlier = writes.iter().filter(|write| acknowledged(write.span) < read.asked);
    let last_asked = earlier.map(|write| write.span.asked).max();
    let mut items = Vec::new();
    for write in writes {
        if write.span.is_possible() && Some(acknowledged(write.span)) >= last_asked {
            items.push(write.item.clone());
        }
    }
    if last_asked.is_none() || items.iter().any(|item| expiry_of(item) <= read.ended + CLOCK_ERROR_MAX) {
        items.push(Value::Null);
    }
    items
}
