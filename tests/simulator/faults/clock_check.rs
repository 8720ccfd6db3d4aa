//! Whether the clocks on a disk are true of its records.
//!
//! A clock can't be computed from the records, since it also covers what is gone. But each value that it covers is
//! in the record of its key, or was replaced in some store.

use std::collections::BTreeSet;

use cartwheel::key::BucketId;
use cartwheel::ring::layout::LayoutState;
use cartwheel::version::{Dot, Generation, Record};

use super::FaultInjector;
use crate::cluster::name;

impl FaultInjector {
    /// The buckets whose deletion is committed in a node's lineage: any node saves a layout only after Paxos has chosen it.
    fn deleted_buckets(&self, node: u64) -> BTreeSet<BucketId> {
        let parse = |saved: Option<_>| LayoutState::parse(&saved?).ok();
        let lineage = parse(self.disk(node).layout()).map(|own| own.epoch.lineage.clone());
        let layouts = self.disks.iter().filter_map(|disk| parse(disk.layout()));
        layouts
            .filter(|layout| Some(&layout.epoch.lineage) == lineage.as_ref())
            .flat_map(|layout| layout.epoch.metadata.deleted.clone())
            .collect()
    }

    /// Fails the run if a clock of a node covers a live value that its store lacks, unless the value's bucket is deleted.
    pub(super) fn check_clocks(&self, node: u64) {
        let Ok(clocks) = self.disk(node).clocks() else {
            return self.trace.fail(format!("{}: its clocks can't be read", name(node)));
        };
        // A node can take the clock of a peer that has discarded a bucket before the node learns of the deletion.
        let deleted = self.deleted_buckets(node);
        for ((key, stored), of_key) in &self.replacements.0 {
            if deleted.contains(&stored.bucket()) {
                continue;
            }
            let found = self.disk(node).found(stored);
            // Nobody knows what a corrupt record held.
            let Ok(record) = found.as_ref().map_or(Ok(Record::new()), Record::decode) else {
                continue;
            };
            let clock = clocks.of(stored.slice());
            if clock.oldest_open() > Generation(0) {
                self.history.borrow_mut().happened("a store with a closed generation");
            }
            // A closed origin also covers writes that no store has kept.
            let is_claimed = |dot: Dot| clock.covers(dot) && clock.up_to(dot.origin) < u64::MAX;
            let is_lacking = |dot: Dot| !record.history().contains(dot) && !of_key.was_replaced(dot);
            if let Some(dot) = of_key.live.iter().find(|dot| is_claimed(**dot) && is_lacking(**dot)) {
                let node = name(node);
                self.trace.fail(format!("{node}: its clock covers {dot} of {key}, which it lacks"));
            }
        }
    }
}
