//! Which owners of each key are well, by what the simulator has done to them.
//!
//! A node is well while it runs on a complete store, and no episode of a fault names it. A full disk leaves it well, down
//! to the floor. Of two hosts with a faulty link, the first is unwell, so all nodes that are well reach each other. A
//! node that has lost records, has moved, or has a duplicate is never well again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use cartwheel::message::client::QuorumOptions;
use cartwheel::ring::Target;
use cartwheel::store::{DiskPressure, ReplicaStore};

use super::ledger::disk;
use super::{Fault, FaultKind, Planned};
use crate::cluster::{Placement, name};
use crate::disk::Disk;
use crate::history::{History, NEVER, WellOwners};
use crate::network::Wires;
use crate::time::secs;

/// The time from the signal that stops a node to the end of its process, at most.
const DRAIN_MAX: Duration = secs(5);

/// The times in which faults concern each host.
#[derive(Debug, Default)]
pub struct Troubles(Vec<(String, RangeInclusive<Duration>)>);

impl Troubles {
    /// Notes the faults of one episode, or of a scenario if there is no kind.
    pub fn note(&mut self, kind: Option<FaultKind>, episode: &[Planned]) {
        let aftermath = match kind {
            Some(FaultKind::Move | FaultKind::StartDuplicate) => NEVER,
            Some(kind) if kind.destroys() => NEVER,
            Some(FaultKind::Stop) => DRAIN_MAX,
            _ => Duration::ZERO,
        };
        let mut spans: BTreeMap<String, (Duration, Duration)> = BTreeMap::new();
        for (at, fault) in episode {
            for host in troubled_by(fault) {
                let (first, last) = spans.entry(host).or_insert((*at, *at));
                *first = (*first).min(*at);
                *last = (*last).max(*at);
            }
        }
        for (host, (first, last)) in spans {
            self.0.push((host, first..=last.saturating_add(aftermath)));
        }
    }

    fn concern(&self, host: &str, times: &RangeInclusive<Duration>) -> bool {
        self.0
            .iter()
            .any(|(troubled, span)| troubled == host && span.start() <= times.end() && times.start() <= span.end())
    }
}

fn troubled_by(fault: &Fault) -> Vec<String> {
    match fault {
        Fault::FreeSpace(..) => Vec::new(),
        Fault::Cut(pairs)
        | Fault::Mend(pairs)
        | Fault::Hold(pairs)
        | Fault::Release(pairs)
        | Fault::BlockOutgoing(pairs)
        | Fault::UnblockOutgoing(pairs)
        | Fault::SlowLinks(pairs, _)
        | Fault::SpeedUpLinks(pairs, _) => pairs.iter().map(|(first, _)| first.clone()).collect(),
        _ => fault.names(),
    }
}

/// The nodes at one look of the simulator.
pub(super) struct Look<'a> {
    pub troubles: &'a Troubles,
    pub disks: &'a [Rc<Disk>],
    pub wires: &'a Wires,
    /// From now until the next look.
    pub times: RangeInclusive<Duration>,
}

impl Look<'_> {
    /// Tells the history which keys must be readable until the next look.
    pub(super) fn note_well_owners(&self, placement: &Placement, history: &mut History) {
        let now = *self.times.start();
        let well: Vec<u64> = (1..=history.nodes).filter(|node| self.is_well(*node)).collect();
        let mut before = std::mem::take(&mut history.well_owners);
        // An expiry needs the verified time, and so the clocks of a majority of all nodes.
        if well.len() as u64 <= history.nodes / 2 {
            return;
        }
        for key in history.all_keys() {
            let Some(target) = placement.stable_target(&key) else {
                continue;
            };
            if !is_served_by_a_majority(&target) {
                continue;
            }
            let earlier = before.remove(&key).map(|owners| owners.since).unwrap_or_default();
            let mut owners = WellOwners { owners: target.owners().len(), ..WellOwners::default() };
            for owner in target.owners().iter().filter(|owner| well.contains(&owner.0)) {
                owners.since.insert(owner.0, earlier.get(&owner.0).copied().unwrap_or(now));
                owners.exhausted += usize::from(self.pressure_of(owner.0) == DiskPressure::Exhausted);
            }
            history.well_owners.insert(key, owners);
        }
    }

    fn is_well(&self, node: u64) -> bool {
        let runs = self.wires.outages().of(&name(node)).is_none();
        runs && !self.troubles.concern(&name(node), &self.times)
            && disk(self.disks, node).mark().is_complete
            && self.pressure_of(node) < DiskPressure::BelowFloor
    }

    fn pressure_of(&self, node: u64) -> DiskPressure {
        disk(self.disks, node).store.disk_usage().map_or(DiskPressure::Normal, |usage| usage.pressure())
    }
}

/// Whether the bucket's policy promises a get while a majority of the owners is up. A read repair needs w owners.
fn is_served_by_a_majority(target: &Target) -> bool {
    let Ok(quorum) = target.quorum(&QuorumOptions::default()) else {
        return false;
    };
    let needed = quorum.read_quorum().max(quorum.write_quorum());
    usize::from(needed) <= target.owners().len() / 2 + 1 && target.bucket.rate_limit == 0
}
