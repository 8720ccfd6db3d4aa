//! Writer of imported items, which replace the existing values of their keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::client::RequestError;
use cartwheel_backup::increments;
use cartwheel_client::{Bucket, Client, ConflictRule, Context, Error, Map, QuorumKind, ValueType};

use super::item::time_of;
use super::source::too_large;
use super::{Item, ItemValue, Named, Outcome, now_ms};

pub struct Writer {
    pub client: Client,
    pub bucket: Bucket,
    pub policy: Policy,
    pub has_ttl: bool,
    /// Whether keys are written without being read first.
    pub blind: bool,
    /// Whether keys that have a value keep it.
    pub only_missing: bool,
}

/// Values of a key before the write.
enum Held {
    /// The existing values are kept, because they equal the item's values or `--only-missing` is given.
    Kept,
    /// The key has different values or no values; the context covers the existing values.
    Other(Context),
}

impl Writer {
    pub async fn write(&self, item: Item) -> Outcome {
        let (key, value_type) = (item.key.clone(), self.policy.value_type);
        let map = (value_type == ValueType::Map).then(|| self.bucket.map(&key));
        let item = match checked(item, &self.policy, map.as_ref(), now_ms(&self.client)) {
            Ok(item) => item,
            Err(Outcome::Skipped(_))
                if self.only_missing
                    && value_type == ValueType::Bytes
                    && self.bucket.get(&key).await.is_ok_and(|object| !object.is_absent()) =>
            {
                return Outcome::Unchanged;
            }
            Err(outcome) => return outcome,
        };
        let (name, bytes) = (item.name.clone(), item.len());
        let replaced = match (value_type, &map) {
            (_, Some(map)) => self.replace_map(&key, fields(item.values, map).unwrap_or_default()).await,
            (ValueType::Set, _) => self.replace_set(item).await,
            (ValueType::Counter, _) => {
                self.replace_counter(&key, total(&item.values).unwrap_or(0), &item.values[0]).await
            }
            _ => self.replace(item).await,
        };
        match replaced {
            Ok(true) => Outcome::Transferred { bytes },
            Ok(false) => Outcome::Unchanged,
            Err(error) => refused(name, &error),
        }
    }

    /// Replaces the values of a key. Returns false if the existing values are kept.
    async fn replace(&self, item: Item) -> Result<bool, Error> {
        let mut context = match self.held(&item).await? {
            Held::Kept => return Ok(false),
            Held::Other(context) => context,
        };
        for value in item.values {
            let put = value.put(&self.bucket, &item.key);
            // Only the first put replaces the old values: the later puts must become siblings of the first.
            put.context(std::mem::take(&mut context)).send().await?;
        }
        Ok(true)
    }

    async fn held(&self, item: &Item) -> Result<Held, Error> {
        if self.blind {
            return Ok(Held::Other(Context::default()));
        }
        // Accept "not found" from fallbacks, so that the put works without owners; --only-missing needs an owner's
        // word.
        let get = self.bucket.get(&item.key);
        let get = if self.only_missing { get } else { get.notfound_ok() };
        let object = get.send().await?;
        if self.only_missing && !object.is_absent() {
            return Ok(Held::Kept);
        }
        let held = object.values.into_iter().map(ItemValue::from).collect();
        Ok(if same(held, item.values.clone(), self.has_ttl) { Held::Kept } else { Held::Other(object.context) })
    }
}

/// Whether a key has these siblings already, in any order.
fn same(mut held: Vec<ItemValue>, mut wanted: Vec<ItemValue>, has_ttl: bool) -> bool {
    held.sort();
    wanted.sort();
    let is_same = |(held, wanted): (&ItemValue, &ItemValue)| {
        wanted.expires_as(held, has_ttl) && *held == ItemValue { expires_ms: held.expires_ms, ..wanted.clone() }
    };
    held.len() == wanted.len() && held.iter().zip(&wanted).all(is_same)
}

fn refused(name: String, error: &Error) -> Outcome {
    match error.refusal() {
        Some(refusal @ (RequestError::ValueTooLarge { .. } | RequestError::KeyLength { .. })) => {
            refused_by_node(name, refusal)
        }
        _ => Outcome::Failed(Named::new(name, error)),
    }
}

pub(super) fn refused_by_node(name: String, refusal: &RequestError) -> Outcome {
    match refusal {
        RequestError::ValueTooLarge { len, limit } => too_large(name, *len, *limit),
        RequestError::KeyLength { .. } => Outcome::Skipped(Named::new(name, refusal)),
        _ => Outcome::Failed(Named::new(name, refusal)),
    }
}

/// An item without the values that have expired at `now_ms`, or the outcome of an item that the bucket can't hold. `map` is
/// any key of a bucket of maps.
pub(super) fn checked(mut item: Item, policy: &Policy, map: Option<&Map>, now_ms: u64) -> Result<Item, Outcome> {
    item.values.retain(|value| !value.has_expired(now_ms));
    let siblings = item.values.len();
    let cause = match policy.value_type {
        _ if siblings == 0 => return Err(Outcome::Expired),
        ValueType::Bytes if siblings > 1 && policy.conflict != ConflictRule::Siblings => {
            format!("it has {siblings} siblings, and this bucket keeps one value: merge them first")
        }
        ValueType::Map if map.and_then(|map| fields(item.values.clone(), map)).is_none() => {
            r#"each field of a map needs a name of its own, in the metadata [["value",NAME]], or [["counter",NAME]] and a decimal total"#.to_owned()
        }
        ValueType::Counter if total(&item.values).is_none_or(|total| i64::try_from(total).is_err()) => {
            "a counter has one value: a signed 64-bit number".to_owned()
        }
        _ => return Ok(item),
    };
    Err(Outcome::Skipped(Named::new(item.name, cause)))
}

impl Writer {
    /// Makes the item's values the elements of its set. Returns false if the set is kept.
    pub(super) async fn replace_set(&self, item: Item) -> Result<bool, Error> {
        let mut wanted = elements(item.values.into_iter());
        let mut held = if self.blind {
            BTreeMap::new()
        } else {
            elements(self.bucket.get(&item.key).await?.values.into_iter().map(ItemValue::from))
        };
        if self.only_missing && !held.is_empty() {
            return Ok(false);
        }
        // Afterwards `wanted` has the elements to add (new, or with another expiry), and `held` those to remove.
        wanted.retain(|element, own| held.remove(element).is_none_or(|held| !own.expires_as(&held, self.has_ttl)));
        // Remove first, so that a full set has room for the new elements.
        for element in held.keys() {
            self.bucket.set(&item.key).remove(element).await?;
        }
        for element in wanted.values() {
            element.clone().add_to(&self.bucket, &item.key).await?;
        }
        Ok(!held.is_empty() || !wanted.is_empty())
    }

    /// Makes these the fields of a map. Returns false if the map is kept. As for a counter, increments go to owners alone,
    /// and all owners are read.
    async fn replace_map(&self, key: &[u8], mut wanted: BTreeMap<String, ItemValue>) -> Result<bool, Error> {
        let held = self.bucket.get(key).r(QuorumKind::All).strict().await?.values;
        if self.only_missing && !held.is_empty() {
            return Ok(false);
        }
        let (map, mut is_changed) = (self.bucket.map(key), false);
        // Remove first, so that a full map has room for the new fields.
        let held = Vec::from_iter(held.into_iter().map(ItemValue::from));
        // A name may have both types, and a removal takes both.
        for of_name in held.chunk_by(|one, other| one.field().unzip().1 == other.field().unzip().1) {
            let Some((_, name)) = of_name[0].field() else { continue };
            if wanted.get(name).is_some_and(|own| same(of_name.to_vec(), vec![own.clone()], self.has_ttl)) {
                wanted.remove(name);
            } else {
                map.update().remove(name).w(QuorumKind::All).strict().await?;
                is_changed = true;
            }
        }
        for update in wanted.values().filter_map(|field| field.updates(&map)).flatten() {
            update.strict().await?;
            is_changed = true;
        }
        Ok(is_changed)
    }

    /// Brings a counter to a total, with the expiry of `value`. Returns false if the counter is kept.
    ///
    /// Increments go to owners alone, and all owners are read: otherwise a repeated import could miss an increment whose
    /// reply was lost, and count it twice.
    pub(super) async fn replace_counter(&self, key: &[u8], wanted: i128, value: &ItemValue) -> Result<bool, Error> {
        let object = self.bucket.get(key).r(QuorumKind::All).strict().await?;
        let mut values: Vec<ItemValue> = object.values.into_iter().map(ItemValue::from).collect();
        if self.only_missing && !values.is_empty() {
            return Ok(false);
        }
        // A counter keeps the expiry of its first increment, so one with another expiry must be deleted first.
        if values.pop_if(|held| !value.expires_as(held, self.has_ttl)).is_some() {
            self.bucket.delete(key).context(object.context).w(QuorumKind::All).strict().await?;
        }
        let held = total(&values);
        if held == Some(wanted) {
            return Ok(false);
        }
        for delta in increments(wanted.saturating_sub(held.unwrap_or(0))) {
            let increment = self.bucket.counter(key).add(delta).strict();
            match value.expires_ms {
                None => increment.await?,
                Some(0) => increment.no_expiry().await?,
                Some(at) => increment.expires_at(time_of(at)).await?,
            };
        }
        Ok(true)
    }
}

/// The fields of a map by their names; `None` if a value is no valid field, or two have one name.
fn fields(values: Vec<ItemValue>, map: &Map) -> Option<BTreeMap<String, ItemValue>> {
    let mut fields = BTreeMap::new();
    for value in values {
        value.updates(map)?;
        if fields.insert(value.field()?.1.to_owned(), value).is_some() {
            return None;
        }
    }
    Some(fields)
}

fn elements(values: impl Iterator<Item = ItemValue>) -> BTreeMap<Bytes, ItemValue> {
    values.map(|value| (value.bytes.clone(), value)).collect()
}

/// The total of a counter from its one value of decimal text.
pub fn total(values: &[ItemValue]) -> Option<i128> {
    let [value] = values else { return None };
    std::str::from_utf8(&value.bytes).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {

    use super::*;

    fn values(list: &[&'static str]) -> Vec<ItemValue> {
        let value = |text: &&'static str| ItemValue {
            bytes: text.as_bytes().into(),
            expires_ms: Some(0),
            ..ItemValue::default()
        };
        list.iter().map(value).collect()
    }

    #[test]
    fn siblings_are_compared_regardless_of_order() {
        assert!(same(values(&["a", "b"]), values(&["b", "a"]), false));
        assert!(!same(values(&["a"]), values(&["a", "a"]), false));
        assert!(!same(values(&[]), values(&[""]), false));
    }

    #[test]
    fn a_difference_beyond_64_bits_takes_several_increments() {
        assert_eq!(increments(0), [0]);
        assert_eq!(increments(-7), [-7]);
        assert_eq!(increments(i128::from(i64::MAX) + 5), [i64::MAX, 5]);
    }
}
