//! Import into sets and counters. Only the difference from the stored value is written, so an import can be repeated.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel_client::{Bucket, Error, QuorumKind};

use super::{Item, ItemValue};

/// Makes the item's values the elements of its set. Returns false if the set is kept.
pub async fn replace_set(
    bucket: &Bucket,
    item: Item,
    blind: bool,
    only_missing: bool,
) -> Result<bool, Error> {
    let set = bucket.set(&item.key);
    let wanted: BTreeSet<Bytes> = item.values.into_iter().map(|value| value.bytes).collect();
    let held: BTreeSet<Bytes> = match blind {
        true => BTreeSet::new(),
        false => set.elements().await?.into_iter().collect(),
    };
    if held == wanted || (only_missing && !held.is_empty()) {
        return Ok(false);
    }
    // Remove first, so that a full set has room for the new elements.
    for element in held.difference(&wanted) {
        set.remove(element).await?;
    }
    for element in wanted.difference(&held) {
        set.add(element).await?;
    }
    Ok(true)
}

/// The total of a counter from its one value of decimal text.
pub fn total(values: &[ItemValue]) -> Option<i128> {
    let [value] = values else { return None };
    std::str::from_utf8(&value.bytes).ok()?.trim().parse().ok()
}

/// Brings a counter to a total. Returns false if the counter is kept.
///
/// Increments go to owners alone, and all owners are read: otherwise a repeated import could miss an increment whose
/// reply was lost, and count it twice.
pub async fn replace_counter(
    bucket: &Bucket,
    key: &[u8],
    wanted: i64,
    only_missing: bool,
) -> Result<bool, Error> {
    let object = bucket.get(key).r(QuorumKind::All).strict().await?;
    let values: Vec<ItemValue> = object.values.into_iter().map(ItemValue::from).collect();
    let (held, wanted) = (total(&values), i128::from(wanted));
    if held == Some(wanted) || (only_missing && held.is_some()) {
        return Ok(false);
    }
    for delta in steps(wanted.saturating_sub(held.unwrap_or(0))) {
        bucket.counter(key).add(delta).strict().await?;
    }
    Ok(true)
}

/// Splits a difference into increments of 64 bits. There is at least one, so that a total of zero creates its key.
fn steps(mut difference: i128) -> Vec<i64> {
    let mut steps = Vec::new();
    while steps.is_empty() || difference != 0 {
        let limit = if difference < 0 { i64::MIN } else { i64::MAX };
        let step = i64::try_from(difference).unwrap_or(limit);
        steps.push(step);
        difference -= i128::from(step);
    }
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_beyond_64_bits_takes_several_increments() {
        assert_eq!(steps(0), [0]);
        assert_eq!(steps(-7), [-7]);
        assert_eq!(steps(i128::from(i64::MAX) + 5), [i64::MAX, 5]);
    }
}
