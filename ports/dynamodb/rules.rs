//! What the proposer of a key does with the write of an item.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::message::client::Sibling;
use cartwheel::register::{EntryChanges, ItemApplied, ItemChange, ItemEffect, ItemReply, ItemRules};
use cartwheel::table::TableSchema;
use cartwheel::time::WallTime;
use cartwheel_items::{Effect, Item, ItemWrite, Value, check_item, decode_item, encode_item};

use crate::keys::{entry_keys, item_key};

/// DynamoDB ignores an expiry that is more than five years old, which is likely no time at all.
const EXPIRY_AGE_MAX_MS: u64 = 5 * 365 * 24 * 3600 * 1000;

/// In place of an outcome: the write does not fit the table, which was created again with another key.
pub const MISFIT: &[u8] = b"\xc1misfit";

/// The rules that every node needs, whether or not it serves the DynamoDB API.
pub fn item_rules() -> Arc<dyn ItemRules> {
    Arc::new(Rules)
}

#[derive(Debug)]
struct Rules;

impl ItemRules for Rules {
    fn apply(&self, change: &ItemChange, old: Option<&Sibling>, now: WallTime) -> ItemApplied {
        if !change.write.is_empty() {
            let reply = ItemReply { outcome: Bytes::from_static(MISFIT), entries: None };
            return write(change, old, now).unwrap_or(ItemApplied { effect: ItemEffect::Fail, reply });
        }
        let mut effect = ItemEffect::Keep;
        if let Some(old) = old {
            let expires_ms = self.expiry(&change.table.schema, &old.value, now);
            if expires_ms != old.expires_ms {
                effect = ItemEffect::Store(Sibling { expires_ms, ..old.clone() });
            }
        }
        // The indexer has to try again if this node has not heard of the time to live yet.
        let outcome = change.table.schema.revision.to_be_bytes().to_vec().into();
        ItemApplied { effect, reply: ItemReply { outcome, entries: None } }
    }

    fn check(&self, schema: &TableSchema, key: &[u8], value: &[u8]) -> Result<(), String> {
        let item = decode_item(value).map_err(|invalid| format!("a value is an item in DynamoDB JSON ({invalid})"))?;
        check_item(&item, schema).map_err(|invalid| invalid.to_string())?;
        match item_key(schema, &item) {
            Some(expected) if expected == key => Ok(()),
            expected => Err(format!("this item has the key \"{}\"", expected.unwrap_or_default().escape_ascii())),
        }
    }

    fn expiry(&self, schema: &TableSchema, value: &[u8], now: WallTime) -> Option<u64> {
        schema.ttl.as_ref()?;
        expiry_of(schema, &decode_item(value).ok()?, now)
    }
}

/// When an item expires, in milliseconds since 1970.
pub fn expiry_of(schema: &TableSchema, item: &Item, now: WallTime) -> Option<u64> {
    let Value::Number(seconds) = item.get(&schema.ttl.as_ref()?.attribute)? else {
        return None;
    };
    let expires_ms = seconds.floor_u64()?.checked_mul(1000)?;
    (expires_ms > now.0.saturating_sub(EXPIRY_AGE_MAX_MS)).then_some(expires_ms)
}

/// `None` if the write is malformed, or is not for this key.
fn write(change: &ItemChange, stored: Option<&Sibling>, now: WallTime) -> Option<ItemApplied> {
    let schema = &*change.table.schema;
    let write = ItemWrite::decode(&change.write)?;
    if item_key(schema, write.key())? != change.key {
        return None;
    }
    let mut old = None;
    if let Some(stored) = stored
        && (write.needs_old_item() || schema.has_global_indexes())
    {
        old = Some(decode_item(&stored.value).ok()?);
    }
    let (effect, outcome) = write.apply(old.as_ref(), schema);
    let before = old.map(|old| entry_keys(schema, &change.key, &old)).unwrap_or_default();
    let mut entries = EntryChanges::default();
    let effect = match effect {
        _ if !outcome.is_done() => ItemEffect::Fail,
        Effect::Keep => ItemEffect::Keep,
        Effect::Delete => {
            entries.removed = before;
            ItemEffect::Delete
        }
        Effect::Store(item) => {
            // A native client may send any write, such as an update of the key.
            if item_key(schema, &item)? != change.key {
                return None;
            }
            let after = entry_keys(schema, &change.key, &item);
            entries.added = after.iter().filter(|entry| !before.contains(entry)).cloned().collect();
            entries.removed = before.into_iter().filter(|entry| !after.contains(entry)).collect();
            let expires_ms = expiry_of(schema, &item, now);
            ItemEffect::Store(Sibling { value: encode_item(&item).into(), attributes: None, expires_ms })
        }
    };
    Some(ItemApplied { effect, reply: ItemReply { outcome: outcome.encode().into(), entries: Some(entries) } })
}
