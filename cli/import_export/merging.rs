//! Import into sets and counters. Only the difference from the stored value is written, so an import can be repeated.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel_backup::increments;
use cartwheel_client::{Error, QuorumKind};

use super::item::time_of;
use super::writer::Writer;
use super::{Item, ItemValue};

impl Writer {
    /// Makes the item's values the elements of its set. Returns false if the set is kept.
    pub(super) async fn replace_set(&self, item: Item) -> Result<bool, Error> {
        let mut wanted = elements(item.values.into_iter());
        let mut held = match self.blind {
            true => BTreeMap::new(),
            false => elements(self.bucket.get(&item.key).await?.values.into_iter().map(ItemValue::from)),
        };
        if self.only_missing && !held.is_empty() {
            return Ok(false);
        }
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

    /// Brings a counter to a total, with the expiry of `value`. Returns false if the counter is kept.
    ///
    /// Increments go to owners alone, and all owners are read: otherwise a repeated import could miss an increment whose
    /// reply was lost, and count it twice.
    pub(super) async fn replace_counter(&self, key: &[u8], wanted: i64, value: &ItemValue) -> Result<bool, Error> {
        let object = self.bucket.get(key).r(QuorumKind::All).strict().await?;
        let mut values: Vec<ItemValue> = object.values.into_iter().map(ItemValue::from).collect();
        if self.only_missing && !values.is_empty() {
            return Ok(false);
        }
        // A counter keeps the expiry of its first increment.
        if values.pop_if(|held| !value.expires_as(held, self.has_ttl)).is_some() {
            self.bucket.delete(key).context(object.context).w(QuorumKind::All).strict().await?;
        }
        let (held, wanted) = (total(&values), i128::from(wanted));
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

    #[test]
    fn a_difference_beyond_64_bits_takes_several_increments() {
        assert_eq!(increments(0), [0]);
        assert_eq!(increments(-7), [-7]);
        assert_eq!(increments(i128::from(i64::MAX) + 5), [i64::MAX, 5]);
    }
}
