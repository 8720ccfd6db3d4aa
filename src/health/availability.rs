//! Whether every key is served at the consistency levels of its bucket.
//!
//! Availability is only estimated. The estimate uses the owners of the newest epoch, treats a quorum by zone as a
//! majority, and assumes that a rebuilding node serves no reads, although the node serves its complete slices.

use super::cause::Cause;
use super::connectivity::is_cut_off;
use super::observations::Observations;
use crate::bucket::Bucket;
use crate::node::NodeId;
use crate::store::DiskPressure;

/// A node that takes part in requests.
struct Serving {
    node: NodeId,
    reads: bool,
    writes: bool,
}

/// A single cause that names all buckets with unavailable keys; no cause if all keys are available.
pub(super) fn causes(seen: &Observations<'_>) -> Vec<Cause> {
    let (serving, lists) = (serving(seen), &seen.ring.owners);
    let fails = |bucket: &Bucket, list: &[NodeId]| !is_available(bucket, list, &serving);
    let buckets = seen.buckets.iter();
    let buckets = buckets.filter(|bucket| lists.iter().any(|list| fails(bucket, list)));
    let buckets: Vec<&Bucket> = buckets.collect();
    if buckets.is_empty() {
        return Vec::new();
    }
    let failing = lists.iter();
    let failing = failing.filter(|list| buckets.iter().any(|bucket| fails(bucket, list)));
    vec![Cause::NoQuorum {
        partitions: failing.count(),
        of_partitions: lists.len(),
        buckets: buckets.iter().map(|bucket| bucket.name.clone()).collect(),
    }]
}

fn serving(seen: &Observations<'_>) -> Vec<Serving> {
    let statuses = seen.statuses.iter();
    let reached = statuses.filter(|status| !is_cut_off(seen, status));
    let serving = reached.map(|status| Serving {
        node: status.node,
        reads: !status.lacks_slices(),
        writes: status.disk.is_none_or(|disk| disk.pressure() < DiskPressure::Full),
    });
    serving.collect()
}

/// Fallbacks fill a sloppy quorum, but a read needs at least one owner to find the stored values.
fn is_available(bucket: &Bucket, list: &[NodeId], serving: &[Serving]) -> bool {
    let (owners, fallbacks) = list.split_at(usize::from(bucket.n).min(list.len()));
    let n = u8::try_from(owners.len()).unwrap_or(u8::MAX);
    let count = |nodes: &[NodeId], can: fn(&Serving) -> bool| {
        let able = serving.iter().filter(|own| can(own) && nodes.contains(&own.node));
        able.count()
    };
    let down = owners.len().saturating_sub(count(owners, |_| true));
    let stand_ins = if bucket.is_strict() { 0 } else { down };
    let is_met = |quorum: u8, of_owners: u8, can: fn(&Serving) -> bool| {
        let (able, standing_in) = (count(owners, can), count(fallbacks, can).min(stand_ins));
        able >= usize::from(of_owners.min(n)) && able + standing_in >= usize::from(quorum)
    };
    is_met(bucket.r.without_zones(n), bucket.pr.max(1), |own| own.reads)
        && is_met(bucket.w.without_zones(n), bucket.pw, |own| own.writes)
}
