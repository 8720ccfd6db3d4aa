//! An observed-remove set without tombstones (Bieniusa et al., "An Optimized Conflict-free Replicated Set", 2012,
//! section 4). Each add is a version with its own dot, and a remove replaces the versions that it has observed.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::time::WallTime;
use crate::version::{Context, Record, Version};

/// The distinct elements, in byte order.
pub fn elements(record: &Record, now: WallTime) -> BTreeSet<&Bytes> {
    record
        .visible(now)
        .filter_map(|version| version.bytes())
        .collect()
}

/// The context that covers the chosen adds of one element in these records, and no other write.
pub fn adds_of(
    element: &Bytes,
    records: &[&Record],
    is_chosen: impl Fn(&Version) -> bool,
) -> Context {
    let mut context = Context::default();
    for version in records
        .iter()
        .flat_map(|record| record.live())
        .filter(|version| version.bytes() == Some(element) && is_chosen(version))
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

/// The context of a remove.
pub fn observed(element: &Bytes, records: [&Record; 2]) -> Context {
    let mut context = adds_of(element, &records, |_| true);
    if failpoints::is_planted(PlantedBug::RemoveUnobservedAdds) {
        let origins = records
            .into_iter()
            .flat_map(|record| record.history().covered());
        origins.for_each(|(origin, counter)| context.history.cover(origin, counter + 100));
    }
    context
}
