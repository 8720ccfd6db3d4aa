//! The disk of a simulated node: it outlives the node, and takes its time.

mod slow_store;
mod trees;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::{ClockKey, Clocks};
use cartwheel::anti_entropy::merkle::Recount;
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::key::PartitionId;
use cartwheel::message::DecodeError;
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::{Family, HintKey, StoreError, StoreOperation, StoredKey};
use cartwheel::version::{Dot, Record, Value, Version};
use cartwheel_memory_store::{Image, MemoryStore};

use crate::dice::Dice;
use crate::history::name_of;
use slow_store::SlowStore;
use trees::wrong_leaf;

pub use slow_store::Submitted;

/// How long the committer waits between two writes.
const WRITE_EVERY: Duration = Duration::from_millis(1);

/// A sync follows after less than so many writes.
const WRITES_PER_SYNC_MAX: u64 = 10;

/// Once in so many writes the disk stalls …
const WRITES_PER_STALL: u64 = 200;

/// … for less than so many milliseconds.
const STALL_MS_MAX: u64 = 60;

/// What a disk does not do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stuck {
    Nothing,
    Syncs,
    /// Nor does it sync.
    Writes,
}

/// A store, and how often a node has opened it.
pub struct Disk {
    pub store: Arc<SlowStore>,
    openings: Cell<u64>,
    stuck: Cell<Stuck>,
    sync_delay: Cell<Duration>,
    /// How many failures it was told of.
    failures: Cell<u32>,
    snapshot: DiskSnapshot,
}

impl Disk {
    /// An empty disk.
    pub fn new(dice: Dice) -> Self {
        Self {
            store: Arc::new(SlowStore::new(dice)),
            openings: Cell::new(0),
            stuck: Cell::new(Stuck::Nothing),
            sync_delay: Cell::new(Duration::ZERO),
            failures: Cell::new(0),
            snapshot: DiskSnapshot::default(),
        }
    }

    /// The number of the opening that begins now.
    pub fn next_opening(&self) -> u64 {
        self.openings.set(self.openings.get() + 1);
        self.openings.get()
    }

    /// From now on nothing is written or synced, until the power is cut.
    pub fn get_stuck(&self) {
        self.stuck.set(Stuck::Writes);
    }

    /// From now on everything is written and nothing is synced, until the power is cut.
    pub fn get_stuck_at_syncs(&self) {
        self.stuck.set(Stuck::Syncs);
    }

    /// It writes again.
    pub fn unstick(&self) {
        self.stuck.set(Stuck::Nothing);
    }

    /// From now on each sync takes so much longer.
    pub fn delay_syncs(&self, delay: Duration) {
        self.sync_delay.set(delay);
    }

    /// From now on each load of a record takes so much longer.
    pub fn delay_reads(&self, delay: Duration) {
        self.store.delay_loads((delay.as_micros() / WRITE_EVERY.as_micros()) as u64);
    }

    /// Keeps a copy of what it holds.
    pub fn copy(&self) {
        self.snapshot.make(self.store.memory());
    }

    /// Keeps an earlier image as its copy.
    pub fn keep_as_copy(&self, image: Image) {
        *self.snapshot.0.borrow_mut() = Some(image);
    }

    /// What it holds and the copy of it change places; false if there is none.
    pub fn swap_with_snapshot(&self) -> bool {
        self.snapshot.swap_with_snapshot(self.store.memory())
    }

    /// Replaces what it holds, and forgets its copy.
    pub fn restore(&self, image: Image) {
        self.store.memory().restore(image);
        self.snapshot.0.take();
    }

    /// Loses the records that were written since its copy, and keeps their leaves and clocks until the next opening.
    pub fn lose_logs(&self, partition_bits: u8) -> Result<(), StoreError> {
        let (memory, flushed) = (self.store.memory(), self.snapshot.image());
        let image = opened_without_logs(memory.snapshot(), &flushed, partition_bits)?;
        memory.restore(image);
        Ok(())
    }

    /// The next write or sync fails, and the store with it.
    pub fn fail_next(&self, operation: StoreOperation) {
        self.failures.set(self.failures.get() + 1);
        self.store.memory().fail_next(operation);
    }

    /// Whether the store was told to fail, as often as it was.
    pub fn was_told_to_fail(&self) -> bool {
        let left = self.failures.get().checked_sub(1);
        self.failures.set(left.unwrap_or(0));
        left.is_some()
    }

    /// From now on it writes, syncs and reads.
    pub fn work_again(&self) {
        self.stuck.set(Stuck::Nothing);
        self.delay_syncs(Duration::ZERO);
        self.delay_reads(Duration::ZERO);
        self.store.can_read_again();
    }

    /// Cuts the power: of what was written without a sync, a random beginning survives.
    pub fn lose_power(&self, dice: &mut Dice) -> (usize, usize) {
        let memory = self.store.memory();
        let unsynced = memory.unsynced();
        let keep = usize::try_from(dice.below(unsynced as u64 + 1)).unwrap_or(0);
        memory.crash(keep);
        self.store.drop_loads();
        self.stuck.set(Stuck::Nothing);
        (keep, unsynced)
    }

    /// The process ends that used it: what was written stays, and what waited to be is gone.
    pub fn lose_process(&self) {
        self.store.memory().crash(usize::MAX);
        self.store.drop_loads();
    }

    /// A record that is safely on the disk; nothing if there may be a newer one.
    pub fn settled(&self, key: &StoredKey) -> Option<Option<Bytes>> {
        let memory = self.store.memory();
        let quiet = memory.queued() == 0 && memory.unsynced() == 0;
        let readable = !self.store.is_unreadable(key.as_bytes());
        let found = (quiet && readable).then(|| self.found(key))?;
        found.as_ref().is_none_or(is_whole).then_some(found)
    }

    /// The mark of the store, as its node would find it.
    pub fn mark(&self) -> StoreState {
        let mark = self.store.memory().written(Family::Meta, StoreState::KEY);
        mark.and_then(|mark| StoreState::parse(&mark).ok()).unwrap_or_default()
    }

    /// The newest layout that its node has saved, encoded; nothing before the first change.
    pub fn layout(&self) -> Option<Bytes> {
        self.store.memory().written(Family::Meta, LayoutState::KEY)
    }

    /// The hints that its node has recorded.
    pub fn hints(&self) -> Vec<HintKey> {
        let image = self.store.memory().snapshot();
        let hints = image.entries(Family::Hints);
        hints.filter_map(|(key, _)| HintKey::parse(key).ok()).collect()
    }

    /// The clocks, as its node would find them.
    pub fn clocks(&self) -> Result<Clocks, DecodeError> {
        let image = self.store.memory().snapshot();
        let entries: Vec<_> = image.entries(Family::Meta).map(|(key, value)| (key.clone(), value.clone())).collect();
        Clocks::default().load(&entries)
    }

    /// A leaf of a tree that is not the sum of its records.
    pub fn wrong_leaf(&self, partition_bits: u8) -> Option<String> {
        wrong_leaf(&self.store.memory().snapshot(), partition_bits)
    }

    /// The record that the disk holds, in whatever state.
    pub fn found(&self, key: &StoredKey) -> Option<Bytes> {
        let memory = self.store.memory();
        // Equal records may differ in the local mark of a vote, and in their feed dots if each owner has made the state.
        let record = Record::with_vote(memory.written(Family::Objects, key.as_bytes())?, false);
        Some(if Record::check(&record).is_ok() { Record::with_feed_dot(record, None) } else { record })
    }
}

/// The live values of a record, each with its dot; none of a record that is damaged.
pub fn values(record: Option<&Bytes>) -> Vec<(Dot, String)> {
    let record = record.filter(|record| is_whole(record));
    let record = record.and_then(|record| Record::decode(record).ok());
    record.iter().flat_map(named).collect()
}

/// The live values of a record, each with its dot.
pub fn named(record: &Record) -> impl Iterator<Item = (Dot, String)> {
    let versions = record.live();
    versions.filter_map(|version| Some((version.dot, name_of_version(version)?)))
}

/// The name of a version's value; a tombstone has none.
pub fn name_of_version(version: &Version) -> Option<String> {
    match &version.value {
        Value::Live { bytes, attributes } => Some(name_of(attributes.as_deref(), bytes)),
        Value::Tombstone | Value::Reset(_) => None,
    }
}

/// Whether a record is what was once written.
pub fn is_whole(record: &Bytes) -> bool {
    Record::check(record).is_ok()
}

/// The committer: writes, reads and syncs for as long as the node lives.
pub async fn commit(disk: Rc<Disk>, mut dice: Dice) {
    let mut until_sync = 1;
    let mut delayed = Duration::ZERO;
    loop {
        disk.store.wait_for_work().await;
        tokio::time::sleep(WRITE_EVERY).await;
        if dice.one_in(WRITES_PER_STALL) && !disk.store.is_steady() {
            tokio::time::sleep(Duration::from_millis(dice.below(STALL_MS_MAX))).await;
        }
        disk.store.turn();
        if disk.stuck.get() == Stuck::Writes {
            continue;
        }
        disk.store.memory().write_queued();
        if disk.stuck.get() == Stuck::Syncs {
            continue;
        }
        if delayed < disk.sync_delay.get() {
            delayed += WRITE_EVERY;
            continue;
        }
        until_sync -= 1;
        if until_sync == 0 {
            disk.store.memory().sync();
            delayed = Duration::ZERO;
            until_sync = dice.between(1, WRITES_PER_SYNC_MAX);
        }
    }
}
/// The store with the records of an earlier image, as `serve --accept-lost-writes` opens it.
pub fn opened_without_logs(mut image: Image, flushed: &Image, partition_bits: u8) -> Result<Image, StoreError> {
    image.roll_back(Family::Objects, flushed);
    let entries = |family| {
        let entries = image.entries(family);
        entries.map(|(key, value)| (key.clone(), value.clone()))
    };
    let mut recount = Recount::new(partition_bits, entries(Family::Trees).map(Ok))?;
    for partition in (0..=u16::MAX).take(1 << partition_bits) {
        let records = entries(Family::Objects).filter(|(key, _)| key.starts_with(&partition.to_be_bytes()));
        recount.add(PartitionId(partition), records.map(Ok))?;
    }
    let clocks = entries(Family::Meta).map(|(key, _)| key).filter(|key| ClockKey::parse(key).is_some());
    let mark = entries(Family::Meta).find(|(key, _)| key == StoreState::KEY);
    let batch = recount.after_lost_writes(clocks, mark.as_ref().map(|(_, mark)| mark));
    image.apply(&batch);
    Ok(image)
}

/// The copy of a directory that lies beside it.
#[derive(Default)]
pub struct DiskSnapshot(RefCell<Option<Image>>);

impl DiskSnapshot {
    /// What the directory holds now is kept, in place of an earlier copy.
    pub fn make(&self, store: &MemoryStore) {
        *self.0.borrow_mut() = Some(store.snapshot());
    }

    /// The copy; empty if none was made.
    pub fn image(&self) -> Image {
        self.0.borrow().clone().unwrap_or_default()
    }

    /// The copy takes the place of the directory, which is kept as the copy: a second time, the
    /// incarnations of both have gone on from one past. False if there is no copy.
    pub fn swap_with_snapshot(&self, store: &MemoryStore) -> bool {
        let mut copy = self.0.borrow_mut();
        let Some(older) = copy.take() else {
            return false;
        };
        *copy = Some(store.snapshot());
        store.restore(older);
        true
    }
}
