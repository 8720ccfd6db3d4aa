//! The end of a run: all stores hold the same bytes, and nothing but values.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::background::CompactionPhase;
use cartwheel::message::client::JobKind;
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::index::TombstoneEntry;
use cartwheel::store::{Family, StoredKey};
use cartwheel::time::WallTime;
use cartwheel::version::Record;
use turmoil::Sim;

use crate::disk::values;
use crate::faults::{FaultInjector, disk};
use crate::history::BucketKey;

/// The time in which gossip reaches all members.
const GOSSIP_TIME: Duration = Duration::from_secs(10);

/// The time between two looks into the stores.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Lets the healed cluster run until nothing is left over; fails the run if that takes longer, or changes a value.
/// Dedup ids may stay for as much longer as a throttled scrub needs.
pub fn settle(sim: &mut Sim<'_>, fault_injector: &mut FaultInjector, within: Duration) {
    let (until, keys) = (sim.elapsed() + within, fault_injector.history.borrow().keys.clone());
    let before: Vec<_> = keys.iter().map(|key| values_of(fault_injector, key)).collect();
    let all = fault_injector.history.borrow().all_keys();
    let scrub_time = two_scrub_passes(fault_injector);
    let left = |fault_injector: &FaultInjector, skips_dedup_ids: bool| {
        let mut keys = all.iter().filter(|key| !(skips_dedup_ids && has_dedup_ids(fault_injector, key)));
        let left = keys.find_map(|key| left_over(fault_injector, key));
        left.or_else(|| of_deleted_buckets(fault_injector))
            .or_else(|| unresolved(fault_injector))
            .or_else(|| compacting(fault_injector))
    };
    while left(fault_injector, false).is_some() {
        if sim.elapsed() > until
            && let Some(left) = left(fault_injector, sim.elapsed() <= until + scrub_time)
        {
            return fault_injector.trace.fail(format!("{within:?} after the last look {left}"));
        }
        let next = sim.elapsed() + LOOK_EVERY;
        while sim.elapsed() < next {
            fault_injector.act(sim);
            if let Err(error) = sim.step() {
                return fault_injector.trace.fail(format!("it broke off: {error}"));
            }
        }
    }
    for (key, before) in keys.iter().zip(before) {
        let after = values_of(fault_injector, key);
        if after != before {
            fault_injector.trace.fail(format!("{key} had {before:?} at the last look, and has {after:?}"));
        }
    }
    fault_injector.history.borrow_mut().happened("stores that ended with the same bytes");
}

/// Lets the cluster run until the member lists are equal. A node may just have published its progress or a generation.
pub fn await_gossip(sim: &mut Sim<'_>, fault_injector: &mut FaultInjector) {
    let until = sim.elapsed() + GOSSIP_TIME;
    while !fault_injector.members.agree() && sim.elapsed() < until {
        fault_injector.act(sim);
        if let Err(error) = sim.step() {
            return fault_injector.trace.fail(format!("it broke off: {error}"));
        }
    }
}

/// The time that an operator's throttle imposes on the scrub. One pass finds the origins that dedup ids wait for, and the
/// next pass prunes the ids.
fn two_scrub_passes(fault_injector: &FaultInjector) -> Duration {
    let history = fault_injector.history.borrow();
    let Some(limit) = history.metadata.last().and_then(|(_, metadata)| metadata.jobs.of(JobKind::Scrub).limit) else {
        return Duration::ZERO;
    };
    let mut bytes_max = 0;
    for disk in &fault_injector.disks {
        let image = disk.store.memory().snapshot();
        let bytes: usize = image.entries(Family::Objects).map(|(key, record)| key.len() + record.len()).sum();
        bytes_max = bytes_max.max(bytes as u64);
    }
    Duration::from_secs(2 * bytes_max / limit)
}

fn has_dedup_ids(fault_injector: &FaultInjector, key: &BucketKey) -> bool {
    let stored = fault_injector.ledger.placement().stored(key);
    let mut records = fault_injector.disks.iter().filter_map(|disk| Record::decode(&disk.found(&stored)?).ok());
    records.any(|record| !record.dedup_ids().is_empty())
}

/// The names of the values that any owner has.
fn values_of(fault_injector: &FaultInjector, key: &BucketKey) -> BTreeSet<String> {
    let placement = fault_injector.ledger.placement();
    let found = |owner| disk(&fault_injector.disks, owner).found(&placement.stored(key));
    placement.owners(key).into_iter().flat_map(|owner| values(found(owner).as_ref())).map(|(_, name)| name).collect()
}

fn of_deleted_buckets(fault_injector: &FaultInjector) -> Option<String> {
    let placement = fault_injector.ledger.placement();
    (1..).zip(&fault_injector.disks).find_map(|(node, disk)| {
        let image = disk.store.memory().snapshot();
        let mut keys = image.entries(Family::Objects).filter_map(|(key, _)| StoredKey::parse(key.clone()).ok());
        let key = keys.find(|key| !placement.has_id(key.bucket()))?;
        Some(format!("node {node} has a record of a deleted bucket: {key:?}"))
    })
}

/// A member whose job `compaction` has not ended the work after the activation, or the last erasure.
fn compacting(fault_injector: &FaultInjector) -> Option<String> {
    let placement = fault_injector.ledger.placement();
    (1..).zip(&fault_injector.disks).find_map(|(node, disk)| {
        let layout = LayoutState::parse(&disk.layout()?).ok()?;
        let (state, requested) = (disk.mark().compaction?, layout.epoch.metadata.erase_before_ms.map(WallTime));
        let has_work = state.following(requested, layout.epoch.number).phase != CompactionPhase::Done;
        if !has_work || placement.is_settled_without(node) {
            return None;
        }
        let image = disk.store.memory().snapshot();
        let entries = image.entries(Family::Index).filter(|(entry, _)| TombstoneEntry::ALL.contains(*entry));
        let mut tombstones = entries.filter_map(|(entry, _)| TombstoneEntry::parse(entry));
        let awaited = tombstones.find(|entry| entry.time == TombstoneEntry::SWEPT).map(|entry| {
            let bucket = layout.epoch.metadata.buckets.iter().find(|bucket| bucket.id == entry.key.bucket());
            format!(", and awaits the purge of {:?} in {bucket:?}", entry.key)
        });
        Some(format!("the job compaction of node {node} is at {state:?}{}", awaited.unwrap_or_default()))
    })
}

fn unresolved(fault_injector: &FaultInjector) -> Option<String> {
    (1..).zip(&fault_injector.disks).find_map(|(node, disk): (u64, _)| {
        let image = disk.store.memory().snapshot();
        let (key, _) = image.entries(Family::Objects).find(|(_, record)| Record::is_unresolved(record))?;
        Some(format!("node {node} has an intent or an unfinished transaction record: {key:?}"))
    })
}

fn left_over(fault_injector: &FaultInjector, key: &BucketKey) -> Option<String> {
    let placement = fault_injector.ledger.placement();
    let (stored, owners) = (placement.stored(key), placement.owners(key));
    let first = disk(&fault_injector.disks, owners[0]).found(&stored);
    (1..).zip(&fault_injector.disks).find_map(|(node, disk)| {
        let found = disk.found(&stored);
        let record = found.as_ref().map(Record::decode);
        let what = match (&record, owners.contains(&node)) {
            (Some(_), false) => "a stray record",
            (Some(Err(_)), _) => "a corrupt record",
            (Some(Ok(record)), _) if record.siblings() == 0 => "a tombstone",
            (Some(Ok(record)), _) if !record.dedup_ids().is_empty() => "dedup ids",
            (_, true) if found != first => "other bytes than the first owner",
            _ => return None,
        };
        let first = first.as_ref().map(Record::decode);
        let history = fault_injector.history.borrow();
        let mut buckets = history.metadata.last().into_iter().flat_map(|(_, metadata)| &metadata.buckets);
        let feed_ms = buckets.find(|own| own.id == stored.bucket()).map_or(0, |own| own.feed_retention_ms);
        Some(format!(
            "node {node} has {what} of {key}, with a feed retention of {feed_ms} ms: {record:?}; the first of the owners {owners:?} has {first:?}"
        ))
    })
}
