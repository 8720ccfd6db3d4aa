//! An observed-remove set without tombstones (Bieniusa et al., "An Optimized Conflict-free Replicated Set", 2012,
//! section 4). Each add is a version with its own dot, and a remove is a delete of the versions that its client has
//! observed: if the coordinator chose the versions, a late attempt of the remove could delete a later add.

use std::cmp::max_by_key;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::limits::RECORD_LEN_MAX;
use crate::message::client::RequestError;
use crate::time::WallTime;
use crate::version::Dot;
use crate::version::{Context, DedupIds, Record, Version};

/// The distinct elements, each with the latest expiry of its adds, where zero (never) is the latest.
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
    let elements = BTreeSet::from_iter(elements);
    // The ids of earlier removes let a caller's retry be recognized by an owner that has missed its first attempt.
    covering(record.dedup_ids().clone(), record, |version| {
        version.bytes().is_some_and(|element| elements.contains(element)) && is_chosen(version)
    })
}

/// The context that covers the chosen live versions, and no other write. It has their ids after `dedup_ids`.
pub(super) fn covering(dedup_ids: DedupIds, record: &Record, is_chosen: impl Fn(&Version) -> bool) -> Context {
    let mut context = Context { dedup_ids, ..Context::default() };
    for version in record.live().filter(|version| is_chosen(version)) {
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
    context
}

/// The context of the earlier adds that an add of this element replaces. `has_ended` tells whether all attempts of a
/// write have ended: two adds whose retries replaced each other would both be gone.
pub fn replaced_by_add(
    element: &Bytes,
    record: &Record,
    is_repeated: bool,
    has_ended: impl Fn(Dot) -> bool,
) -> Context {
    adds_of(std::slice::from_ref(element), record, |add| !is_repeated && !add.repeated || has_ended(add.dot))
}

/// Checks that a set has room for all these elements, before any of them gets a dot.
pub fn check_room<'a>(
    added: impl Iterator<Item = &'a Bytes>,
    now: WallTime,
    elements_max: usize,
    record: &'a Record,
) -> Result<(), RequestError> {
    let added = Vec::from_iter(added);
    // Concurrent adds may have taken the set over its limits.
    if added.is_empty() {
        return Ok(());
    }
    let bytes = record.visible(now).map(Version::len).chain(added.iter().map(|element| element.len())).sum();
    // A set has at most as many elements as versions.
    if record.versions().len() + added.len() <= elements_max && bytes <= RECORD_LEN_MAX {
        return Ok(());
    }
    let mut elements = elements(record, now);
    let before = elements.len();
    elements.extend(added.into_iter().map(|element| (element, 0)));
    if elements.len() > before.max(elements_max) || bytes > RECORD_LEN_MAX {
        let [elements, elements_max, bytes, bytes_max] =
            [elements.len(), elements_max, bytes, RECORD_LEN_MAX].map(|count| count as u64);
        return Err(RequestError::SetFull { elements, elements_max, bytes, bytes_max });
    }
    Ok(())
}
