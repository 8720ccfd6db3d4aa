//! Which nodes have lost what they had acknowledged of which keys.
//!
//! An acknowledged write is on W nodes: owners, and fallbacks that stand in for others. Faults that
//! destroy hit at most W − 1 = 1 of them between two heals. A key is healed when all its owners have
//! the same record, safely on their disks, and no fallback holds another.
//!
//! An owner whose record is corrupt knows it, and is out of the quorum until it is repaired, so
//! clients must not notice. So does one that was wiped. One with an older copy of its store knows
//! it from its peers; if they have not heard of it since the copy was made, the history is told of that time.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::ring::layout::{Epoch, LayoutState, Revision};

use crate::cluster::Placement;
use crate::disk::Disk;
use crate::history::{BucketKey, Damage, SharedHistory};

/// The account of what is damaged.
#[derive(Clone)]
pub struct Ledger {
    placement: Placement,
    history: SharedHistory,
    disks: Vec<Rc<Disk>>,
    /// The layout on each disk at the last look.
    saved: Vec<Option<Bytes>>,
    /// The layouts that nodes have followed, by lineage and turn.
    epochs: BTreeMap<(u64, Revision), Epoch>,
    /// By key: the node that is damaged, and where the history says so, if it does.
    open: BTreeMap<BucketKey, (u64, Option<usize>)>,
    /// The node that runs on an old copy of a single node. Its layouts and records are not those of the cluster.
    pub old_copy: Option<u64>,
}

impl Ledger {
    /// Nothing is damaged yet.
    pub fn new(placement: Placement, history: SharedHistory, disks: Vec<Rc<Disk>>) -> Self {
        Self {
            placement,
            history,
            saved: vec![None; disks.len()],
            disks,
            epochs: BTreeMap::new(),
            open: BTreeMap::new(),
            old_copy: None,
        }
    }

    /// Where the keys are kept.
    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// Learns of the buckets that were created since, and of changes of the layout. Returns the number of an epoch for
    /// which nodes follow different layouts.
    pub fn learn(&mut self, now: Duration) -> Option<u64> {
        let mut layouts = self.changed_layouts();
        layouts.sort_by_key(|layout| layout.epoch.revision());
        for layout in &layouts {
            let metadata = self.placement.follow(layout.clone());
            self.history.borrow_mut().metadata.extend(metadata.map(|metadata| (now, metadata)));
        }
        let mut history = self.history.borrow_mut();
        for node in history.lost.clone().into_iter().filter(|node| self.placement.is_settled_without(*node)) {
            history.replaced.entry(node).or_insert(now);
        }
        drop(history);
        self.placement.learn(&self.history.borrow().buckets);
        self.open.retain(|key, _| self.placement.has(key));
        let epochs = layouts.into_iter().map(|layout| layout.epoch);
        let mut epochs = epochs.filter(|epoch| {
            let known = self.epochs.entry((epoch.lineage.id(), epoch.revision()));
            known.or_insert_with(|| epoch.clone()) != epoch
        });
        epochs.next().map(|epoch| epoch.number)
    }

    fn changed_layouts(&mut self) -> Vec<LayoutState> {
        let layout_of = |(node, disk): (u64, &Rc<Disk>)| if self.old_copy == Some(node) { None } else { disk.layout() };
        let now = (1..).zip(&self.disks).map(layout_of).collect();
        let before = std::mem::replace(&mut self.saved, now);
        let changed = self.saved.iter().zip(&before).filter(|(now, before)| now != before);
        changed.filter_map(|(now, _)| LayoutState::parse(now.as_ref()?).ok()).collect()
    }

    /// Whether a node's record of a key may be destroyed.
    pub fn allows(&self, node: u64, key: &BucketKey) -> bool {
        let damaged = self.open.get(key);
        // The owners that would repair it may have forgotten what it had, which is allowed to
        // them: nothing would be left to be expected.
        let repaired = self.history.borrow().is_synced(key);
        repaired && self.holds(node, key) && damaged.is_none_or(|(damaged, _)| *damaged == node)
    }

    /// Whether all records of a node may be destroyed.
    pub fn allows_all(&self, node: u64) -> bool {
        let damaged = self.open.iter();
        damaged.filter(|(key, _)| self.holds(node, key)).all(|(_, (damaged, _))| *damaged == node)
    }

    /// The keys of which a node has a copy to lose.
    pub fn held_by(&self, node: u64) -> Vec<BucketKey> {
        let keys = self.history.borrow().all_keys();
        keys.into_iter().filter(|key| self.holds(node, key)).collect()
    }

    /// An owner may have acknowledged what it has lost since; a fallback that has no record has given it
    /// back.
    fn holds(&self, node: u64, key: &BucketKey) -> bool {
        let stored = self.placement.stored(key);
        self.placement.owners(key).contains(&node) || disk(&self.disks, node).found(&stored).is_some()
    }

    /// A node's record of a key is corrupt or can't be read from now on.
    pub fn damage(&mut self, node: u64, key: &BucketKey) {
        self.open.entry(key.clone()).or_insert((node, None));
    }

    /// A node's records of these keys are gone or older from now on, and it does not know that there
    /// were others.
    pub fn note_undetected_loss(&mut self, node: u64, keys: Vec<BucketKey>, from: Duration) {
        for key in keys {
            self.damage(node, &key);
            self.tell(key, from);
        }
    }

    fn tell(&mut self, key: BucketKey, from: Duration) {
        let mut history = self.history.borrow_mut();
        if let Some((_, told @ None)) = self.open.get_mut(&key) {
            *told = Some(history.damages.len());
            let until = None;
            history.damages.push(Damage { key, from, until });
        }
    }

    /// Goes back to the account of the moment whose directories all nodes have got back.
    pub fn roll_back(&mut self, earlier: Self, at: Duration) {
        let later = std::mem::replace(self, earlier);
        let mut history = self.history.borrow_mut();
        for damage in later.open.values().filter_map(|(_, damage)| *damage) {
            history.damages[damage].until = Some(at);
        }
        for damage in self.open.values().filter_map(|(_, damage)| *damage) {
            history.damages[damage].until = None;
        }
    }

    /// Closes the account of what is healed.
    pub fn heal(&mut self, at: Duration) {
        let open = std::mem::take(&mut self.open);
        for (key, (node, damage)) in open {
            if !self.is_healed(&key) {
                self.open.insert(key, (node, damage));
            } else if let Some(damage) = damage {
                self.history.borrow_mut().damages[damage].until = Some(at);
            }
        }
    }

    fn is_healed(&self, key: &BucketKey) -> bool {
        let stored = self.placement.stored(key);
        let owners = self.placement.owners(key);
        let (owners, others): (Vec<_>, Vec<_>) = (1..).zip(&self.disks).partition(|(node, _)| owners.contains(node));
        let mut records = owners.iter().map(|(_, disk)| disk.settled(&stored));
        let first = records.next().flatten();
        let has_none = |disk: &Disk| disk.store.memory().queued() == 0 && disk.found(&stored).is_none();
        first.is_some() && records.all(|record| record == first) && others.iter().all(|(_, disk)| has_none(disk))
    }
}

/// The disk of a node; nodes count from 1.
pub fn disk(disks: &[Rc<Disk>], node: u64) -> &Rc<Disk> {
    &disks[usize::try_from(node - 1).unwrap_or(0)]
}
