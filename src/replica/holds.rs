//! Holds: key ranges whose commands wait for a bulk change (REPLICATION.md, "Bulk transfer").

use std::collections::BTreeMap;

use bytes::Bytes;

use super::command::Command;
use crate::limits::QUEUED_PER_KEY_MAX;
use crate::store::{SliceId, StoredKey, Ticket};

#[derive(Debug)]
pub(super) struct Holds<A> {
    slices: BTreeMap<SliceId, Hold<A>>,
    /// The commands of holds that have ended.
    pub(super) released: Vec<Command<A>>,
}

#[derive(Debug)]
struct Hold<A> {
    number: u64,
    keys: std::ops::Range<Bytes>,
    waiting: Vec<Command<A>>,
    /// The batch of the bulk change, once it is submitted. Only its commit ends the hold.
    batch: Option<Ticket>,
}

impl<A> Default for Holds<A> {
    fn default() -> Self {
        Self { slices: BTreeMap::new(), released: Vec::new() }
    }
}

impl<A> Holds<A> {
    /// Returns false if the slice has a hold already.
    pub(super) fn begin(&mut self, slice: SliceId, number: u64, keys: std::ops::Range<Bytes>) -> bool {
        let is_free = !self.slices.contains_key(&slice);
        self.slices.entry(slice).or_insert(Hold { number, keys, waiting: Vec::new(), batch: None });
        is_free
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slices.is_empty()
    }

    pub(super) fn contains(&self, key: &StoredKey) -> bool {
        let is_held = || self.slices.get(&key.slice()).is_some_and(|hold| hold.keys.contains(key.as_bytes()));
        !self.slices.is_empty() && is_held()
    }

    /// Queues a command for a held key, or returns the command if too many wait.
    pub(super) fn queue(&mut self, command: Command<A>) -> Result<(), Command<A>> {
        match self.slices.get_mut(&command.key.slice()) {
            Some(hold) if hold.waiting.len() < QUEUED_PER_KEY_MAX => hold.waiting.push(command),
            _ => return Err(command),
        }
        Ok(())
    }

    /// Whether this hold still waits for its change. A restart of the replica ends all holds.
    pub(super) fn is_open(&self, slice: SliceId, number: u64) -> bool {
        self.slices.get(&slice).is_some_and(|hold| hold.number == number && hold.batch.is_none())
    }

    /// Makes the slice's hold end when `batch` is committed.
    pub(super) fn end_with(&mut self, slice: SliceId, batch: Ticket) {
        self.slices.entry(slice).and_modify(|hold| hold.batch = Some(batch));
    }

    pub(super) fn end(&mut self, slice: SliceId) {
        self.released.extend(self.slices.remove(&slice).into_iter().flat_map(|hold| hold.waiting));
    }

    pub(super) fn committed(&mut self, batch: Ticket) {
        let ended = self.slices.extract_if(.., |_, hold| hold.batch == Some(batch));
        self.released.extend(ended.flat_map(|(_, hold)| hold.waiting));
    }

    /// Ends all holds, and returns their commands.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Command<A>> + use<A> {
        let Self { slices, released } = std::mem::take(self);
        slices.into_values().flat_map(|hold| hold.waiting).chain(released)
    }
}
