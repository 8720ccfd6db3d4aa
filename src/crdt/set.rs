//! An observed-remove set without tombstones (Bieniusa et al., "An Optimized Conflict-free Replicated Set", 2012,
//! section 4). Each add is a version with its own dot, and a remove is a delete of the versions that its client has
//! observed: a coordinator that observed by itself would take a later add with a late attempt.

use std::cmp::max_by_key;
use std::collections::BTreeMap;

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::time::WallTime;
use crate::version::{Context, Record, Version};

/// The distinct elements, each with the latest expiry of its adds, where zero is the latest of all.
pub fn elements(record: &Record, now: WallTime) -> BTreeMap<&Bytes, u64> {
    let mut elements = BTreeMap::new();
    for (element, own) in record.visible(now).filter_map(|add| Some((add.bytes()?, add.extras.expires_ms))) {
        let latest = elements.entry(element).or_insert(own);
        *latest = max_by_key(*latest, own, |expires_ms| expires_ms.wrapping_sub(1));
    }
    elements
}

/// The context that covers the chosen adds of these elements, and no other write.
pub fn adds_of(elements: &[Bytes], record: &Record, is_chosen: impl Fn(&Version) -> bool) -> Context {
    // The ids of earlier removes let a caller's retry be recognized by an owner that has missed its first attempt.
    let mut context = Context { dedup_ids: record.dedup_ids().clone(), ..Context::default() };
    for version in record
        .live()
        .filter(|version| version.bytes().is_some_and(|element| elements.contains(element)) && is_chosen(version))
    {
        version.dots().for_each(|dot| context.history.insert(dot));
        // A retry of the add may have another dot.
        context.dedup_ids.insert(version.request);
        if version.repeated {
            context.dedup_ids.pin(version.request, version.dot);
        }
    }
    context
}

/// The context of a read of some elements.
pub fn observed(elements: &[Bytes], record: &Record) -> Context {
    let mut context = adds_of(elements, record, |_| true);
    if failpoints::is_planted(PlantedBug::RemoveUnobservedAdds) {
        record.history().covered().for_each(|(origin, counter)| context.history.cover(origin, counter + 100));
    }
    context.observed = elements.first().filter(|_| failpoints::is_planted(PlantedBug::ObserveAtEachAttempt)).cloned();
    context
}
