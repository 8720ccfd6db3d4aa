//! The end of a run: all stores hold the same bytes, and nothing but values.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::version::Record;
use turmoil::Sim;

use crate::disk::values;
use crate::faults::{Saboteur, disk};
use crate::history::BucketKey;

/// The time between two looks into the stores.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Lets the healed cluster run until nothing is left over; fails the run if that takes longer, or changes a value.
pub fn settle(sim: &mut Sim<'_>, saboteur: &mut Saboteur, within: Duration) {
    let (until, keys) = (
        sim.elapsed() + within,
        saboteur.history.borrow().keys.clone(),
    );
    let before: Vec<_> = keys.iter().map(|key| values_of(saboteur, key)).collect();
    while let Some(left) = keys.iter().find_map(|key| left_over(saboteur, key)) {
        if sim.elapsed() > until {
            return saboteur
                .trace
                .fail(format!("{within:?} after the last look {left}"));
        }
        let next = sim.elapsed() + LOOK_EVERY;
        while sim.elapsed() < next {
            saboteur.act(sim);
            if let Err(error) = sim.step() {
                return saboteur.trace.fail(format!("it broke off: {error}"));
            }
        }
    }
    for (key, before) in keys.iter().zip(before) {
        let after = values_of(saboteur, key);
        if after != before {
            saboteur.trace.fail(format!(
                "{key} had {before:?} at the last look, and has {after:?}"
            ));
        }
    }
    saboteur
        .history
        .borrow_mut()
        .happened("stores that ended with the same bytes");
}

/// The names of the values that any owner has.
fn values_of(saboteur: &Saboteur, key: &BucketKey) -> BTreeSet<String> {
    let placement = saboteur.ledger.placement();
    let found = |owner| disk(&saboteur.disks, owner).found(&placement.stored(key));
    let all = placement
        .owners(key)
        .into_iter()
        .flat_map(|owner| values(found(owner).as_ref()));
    all.map(|(_, name)| name).collect()
}

fn left_over(saboteur: &Saboteur, key: &BucketKey) -> Option<String> {
    let placement = saboteur.ledger.placement();
    let (stored, owners) = (placement.stored(key), placement.owners(key));
    let first = disk(&saboteur.disks, owners[0]).found(&stored);
    (1..).zip(&saboteur.disks).find_map(|(node, disk)| {
        let found = disk.found(&stored);
        let record = found.as_ref().map(Record::decode);
        let what = match (&record, owners.contains(&node)) {
            (Some(_), false) => "a stray record",
            (Some(Err(_)), _) => "a corrupt record",
            (Some(Ok(record)), _) if record.siblings() == 0 => "a tombstone",
            (Some(Ok(record)), _) if !record.ghosts().is_empty() => "ghosts",
            (_, true) if found != first => "other bytes than the first owner",
            _ => return None,
        };
        Some(format!("node {node} has {what} of {key}: {record:?}"))
    })
}
