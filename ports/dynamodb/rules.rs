//! What the proposer of a key does with the write of an item.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::register::{
    Applied, EntryChanges, ItemReply, Payload, PortRules, PortWrite, Verdict, WriteTime, WriteUse,
};
use cartwheel::message::client::Sibling;
use cartwheel::table::TableSchema;
use cartwheel::time::WallTime;
use cartwheel_items::{Effect, Item, ItemWrite, Value, WriteOutcome, check_item, decode_item, encode_item};

use crate::index_entries::outline_of;
use crate::keys::{entry_keys, item_key, local_entries};

/// DynamoDB ignores an expiry that is more than five years old, which is likely no time at all.
const EXPIRY_AGE_MAX_MS: u64 = 5 * 365 * 24 * 3600 * 1000;

/// MessagePack never uses the byte 0xc1, so no encoded `WriteOutcome` equals these bytes.
const MISFIT: &[u8] = b"\xc1misfit";

/// The body of a write that only derives the expiry of an item again, after a change of the table's time to live.
pub const DERIVE_EXPIRY: Bytes = Bytes::new();

/// What the proposer has done with the body of a write, as [`ItemReply::outcome`] has it.
pub enum ItemOutcome {
    Written(WriteOutcome),
    /// The write does not fit the table, which was created again with another key.
    Misfit,
    /// The proposer has derived the expiry by this revision of the schema.
    ExpiryDerived(u32),
}

impl ItemOutcome {
    fn encode(&self) -> Bytes {
        match self {
            Self::Written(outcome) => outcome.encode().into(),
            Self::Misfit => Bytes::from_static(MISFIT),
            Self::ExpiryDerived(revision) => revision.to_be_bytes().to_vec().into(),
        }
    }

    /// Decodes the outcome of a client's write.
    pub fn of_write(encoded: &[u8]) -> Option<Self> {
        if encoded == MISFIT { Some(Self::Misfit) } else { WriteOutcome::decode(encoded).map(Self::Written) }
    }

    /// Decodes the outcome of [`DERIVE_EXPIRY`].
    pub fn of_derived_expiry(encoded: &[u8]) -> Option<Self> {
        Some(Self::ExpiryDerived(u32::from_be_bytes(encoded.try_into().ok()?)))
    }
}

/// The rules that every node needs, whether or not it serves the DynamoDB API.
pub fn item_rules() -> Arc<dyn PortRules> {
    Arc::new(ItemRules)
}

#[derive(Debug)]
struct ItemRules;

impl PortRules for ItemRules {
    fn apply(&self, write: &PortWrite, value: &mut Option<Sibling>, time: WriteTime) -> Applied {
        let (bucket, now) = (&*write.port.bucket, time.of_request);
        let misfit = || ItemChange { effect: ItemEffect::Fail, outcome: ItemOutcome::Misfit, entries: None };
        let ItemChange { effect, outcome, entries } = match bucket.table.as_deref() {
            Some(schema) if write.body == DERIVE_EXPIRY => derive_expiry(schema, value.as_ref(), now),
            Some(schema) => run(write, schema, value.as_ref(), now).unwrap_or_else(misfit),
            None => misfit(),
        };
        let verdict = match effect {
            ItemEffect::Fail => Verdict::ConditionFailed,
            _ if write.usage == WriteUse::Check => Verdict::Unchanged,
            ItemEffect::Keep => Verdict::Unchanged,
            ItemEffect::Delete => value.take().map_or(Verdict::Unchanged, |_| Verdict::Changed(0)),
            ItemEffect::Store(item) => {
                *value = Some(item);
                Verdict::Changed(0)
            }
        };
        let reply = ItemReply { outcome: outcome.encode(), entries };
        // An item's expiry is an absolute time, and so starts no lease.
        Applied { is_blind: true, payload: Some(Payload::Item(reply).into()), ..Applied::of(verdict) }
    }

    fn check_value(&self, table: &Bucket, key: &[u8], value: &[u8]) -> Result<(), String> {
        let schema = table.table.as_deref().ok_or("the bucket is no table")?;
        let item = decode_item(value).map_err(|invalid| format!("a value is an item in DynamoDB JSON ({invalid})"))?;
        check_item(&item, schema).map_err(|invalid| invalid.to_string())?;
        match item_key(schema, &item) {
            Some(expected) if expected == key => Ok(()),
            expected => Err(format!("this item has the key \"{}\"", expected.unwrap_or_default().escape_ascii())),
        }
    }

    fn local_entries(&self, table: &Bucket, key: &[u8], value: &[u8]) -> Vec<Bytes> {
        let Some(schema) = &table.table else {
            return Vec::new();
        };
        // A value was validated when it was written.
        outline_of(schema, value).map_or(Vec::new(), |outline| local_entries(schema, key, &outline.attributes))
    }

    fn expiry(&self, table: &Bucket, value: &[u8], now: WallTime) -> Option<u64> {
        stored_expiry(table.table.as_deref()?, value, now)
    }
}

struct ItemChange {
    effect: ItemEffect,
    outcome: ItemOutcome,
    entries: Option<EntryChanges>,
}

enum ItemEffect {
    /// The condition is false, or the result would be invalid.
    Fail,
    Keep,
    Store(Sibling),
    Delete,
}

fn derive_expiry(schema: &TableSchema, old: Option<&Sibling>, now: WallTime) -> ItemChange {
    let mut effect = ItemEffect::Keep;
    if let Some(old) = old {
        let expires_ms = stored_expiry(schema, &old.value, now);
        if expires_ms != old.expires_ms {
            effect = ItemEffect::Store(Sibling { expires_ms, ..old.clone() });
        }
    }
    // The indexer has to try again if this node has not heard of the time to live yet.
    ItemChange { effect, outcome: ItemOutcome::ExpiryDerived(schema.revision), entries: None }
}

fn stored_expiry(schema: &TableSchema, value: &[u8], now: WallTime) -> Option<u64> {
    // Without a time to live, the item need not be decoded.
    schema.ttl.as_ref()?;
    expiry_of(schema, &decode_item(value).ok()?, now)
}

/// When an item vanishes, in milliseconds since 1970: the table's delay after the time in its attribute.
pub fn expiry_of(schema: &TableSchema, item: &Item, now: WallTime) -> Option<u64> {
    let Value::Number(seconds) = item.get(&schema.ttl.as_ref()?.attribute)? else {
        return None;
    };
    let expires_ms = seconds.floor_u64()?.checked_mul(1000)?;
    if expires_ms <= now.0.saturating_sub(EXPIRY_AGE_MAX_MS) {
        return None;
    }
    expires_ms.checked_add(schema.ttl_delay_ms)
}

/// Evaluates a write against the stored item, with the changes of its index entries. `None` if the write or the stored
/// item is malformed, or the write is for another key.
fn run(change: &PortWrite, schema: &TableSchema, stored: Option<&Sibling>, now: WallTime) -> Option<ItemChange> {
    let write = ItemWrite::decode(&change.body)?;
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
    Some(ItemChange { effect, outcome: ItemOutcome::Written(outcome), entries: Some(entries) })
}
