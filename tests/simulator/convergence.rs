//! Whether the owners of every key have the same record, and what excuses that they don't.
//!
//! Four mechanisms make owners equal: the write itself, hints, read repair and anti-entropy. A run can leave
//! one of the latter three alone, so that the others can't hide what it misses.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::config::RepairSection;
use cartwheel::failpoints::{switch_read_repair, takeover};
use cartwheel::version::{Dot, Record, RecordError};

use crate::disk::{is_whole, named};
use crate::faults::{FaultInjector, disk};
use crate::history::{BucketKey, History};
use crate::simulation::Simulation;
use crate::time::secs;

/// The time between two rounds of pulls where hints are off: longer than any run.
const NEVER_MS: u32 = 3_600_000;

/// The time between two comparisons where anti-entropy is alone: a node compares itself with each other one
/// several times before the owners are judged.
const COMPARE_MS: u32 = 500;

/// The time after the last fault in which requests end and hints are written.
const SETTLING: Duration = secs(12);

/// The longest time between the minting of a dot and the hints for the owners that have missed it: a
/// disk is stuck or a link held for half of it.
const LINGER_MAX: Duration = secs(5);

/// The longest time in which clients send a write again.
const RETRY_MAX: Duration = secs(5);

/// What alone brings owners what they have missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alone {
    /// Reads write nothing back until the owners were compared. A coordinator that is lost before it has
    /// written its hints is an excuse.
    Hints,
    /// Nobody pulls hints, and every request is strict. One read of each key is enough.
    ReadRepair,
    /// Nobody pulls hints, reads write nothing back, and every request is strict.
    AntiEntropy,
}

/// Read repair is on again, and no takeover is left, when a run ends, however it does.
pub struct Switch;

impl Drop for Switch {
    fn drop(&mut self) {
        switch_read_repair(true);
        takeover::reset();
    }
}

/// Switches off what a run does without.
pub fn switch_off(simulation: &mut Simulation) -> Switch {
    match simulation.alone {
        None => {}
        Some(Alone::Hints) => {
            simulation.converges_within = Some(SETTLING);
            switch_read_repair(false);
            configure(simulation, |repair| repair.interval_ms = NEVER_MS);
        }
        Some(Alone::ReadRepair) => {
            simulation.strict = true;
            configure(simulation, |repair| {
                repair.hint_round_ms = NEVER_MS;
                repair.interval_ms = NEVER_MS;
            });
        }
        Some(Alone::AntiEntropy) => {
            simulation.strict = true;
            simulation.converges_within = Some(SETTLING);
            switch_read_repair(false);
            configure(simulation, |repair| {
                repair.hint_round_ms = NEVER_MS;
                repair.interval_ms = COMPARE_MS;
            });
        }
    }
    Switch
}

/// Changes the settings of repair on all nodes.
fn configure(simulation: &mut Simulation, change: fn(&mut RepairSection)) {
    let earlier = Rc::clone(&simulation.configure);
    simulation.configure = Rc::new(move |config| {
        earlier(config);
        change(&mut config.repair);
    });
}

/// The owners of every key have the same record but for its dedup ids; and but for a bit that flipped behind
/// the back of a node that has the record in memory.
pub fn compare_owners(fault_injector: &FaultInjector, when: &str) {
    for (key, _) in differing(fault_injector) {
        let owners = fault_injector.ledger.placement().owners(&key);
        let what = format!("the owners {owners:?} of {key} differ {when}");
        fault_injector.trace.fail(what);
    }
}

/// The same before any read has repaired a key.
pub fn compare_unread(fault_injector: &FaultInjector, alone: Option<Alone>) {
    if alone != Some(Alone::Hints) {
        return compare_owners(fault_injector, "before any read");
    }
    for (key, records) in differing(fault_injector) {
        if is_excused(&fault_injector.history.borrow(), &key, &records) {
            let what = "a hint that was lost with its coordinator";
            fault_injector.history.borrow_mut().happened(what);
            continue;
        }
        fault_injector.trace.fail(format!("hints alone leave the owners of {key} with {records:?}"));
    }
}

/// The keys whose owners have different records, with these.
fn differing(fault_injector: &FaultInjector) -> Vec<(BucketKey, Vec<Found>)> {
    let keys = fault_injector.history.borrow().keys.clone().into_iter();
    let records = keys.map(|key| (records(fault_injector, &key), key));
    let differing = records.filter(|(records, _)| records.windows(2).any(|pair| pair[0] != pair[1]));
    differing.map(|(records, key)| (key, records)).collect()
}

type Found = Option<Result<Record, RecordError>>;

fn records(fault_injector: &FaultInjector, key: &BucketKey) -> Vec<Found> {
    let placement = fault_injector.ledger.placement();
    let stored = placement.stored(key);
    let whole = placement.owners(key).into_iter().map(|owner| disk(&fault_injector.disks, owner).found(&stored));
    let whole = whole.filter(|record| record.as_ref().is_none_or(is_whole));
    whole.map(|record| record.map(without_dedup_ids)).map(unless_deleted).collect()
}

/// A tombstone counts as no record: some owners may have purged it, and others not yet.
fn unless_deleted(found: Found) -> Found {
    found.filter(|record| record.as_ref().map_or(true, |record| record.siblings() > 0))
}

fn without_dedup_ids(record: Bytes) -> Result<Record, RecordError> {
    Record::decode(&record).map(|record| record.without_dedup_ids())
}

/// Whether an owner holds a late attempt of a put that the others know as replaced, since some of them have
/// dropped its id for newer ones.
fn has_dropped_dedup_id(history: &History, key: &BucketKey, records: &[Found]) -> bool {
    let records = records.iter().flatten().flatten();
    let held: Vec<BTreeSet<(Dot, String)>> = records.map(|record| named(record).collect()).collect();
    let all: BTreeSet<_> = held.iter().flatten().collect();
    let mut differing = all.iter().filter(|one| !held.iter().all(|held| held.contains(**one)));
    let Some(ids) = history.dropped_ids.get(key) else {
        return false;
    };
    differing.any(|(_, value)| ids.owners(value, Duration::MAX) > 0)
}

/// Whether an owner lacks a dot, or the mark of a retry, whose coordinator was lost before its hints were
/// written; or has forgotten what it had not synced in a buffered bucket.
fn is_excused(history: &History, key: &BucketKey, records: &[Found]) -> bool {
    let mut unsynced_losses = history.unsynced_losses.iter();
    if unsynced_losses.any(|one| one.key == *key && one.until.is_none()) {
        return true;
    }
    if has_dropped_dedup_id(history, key, records) {
        return true;
    }
    let knows = |record: &Found, dot: Dot| match record {
        Some(Ok(record)) => record.history().contains(dot),
        _ => false,
    };
    let marks = |record: &Found, dot: Dot| match record {
        Some(Ok(record)) => record.versions().iter().any(|own| own.dot == dot && own.repeated),
        _ => false,
    };
    history.minted.keys().copied().any(|dot| {
        let marked: BTreeSet<bool> = records.iter().map(|record| marks(record, dot)).collect();
        if marked.len() > 1 && history.lost_marker_of(dot, RETRY_MAX + LINGER_MAX) {
            return true;
        }
        let known: BTreeSet<bool> = records.iter().map(|record| knows(record, dot)).collect();
        known.len() > 1 && history.lost_coordinator_of(dot, LINGER_MAX)
    })
}
