//! Queue that interleaves reads of large records with other commands.
//!
//! ```text
//!   burst 1: small small LARGE small          → the other large reads wait
//!   burst 2: small small small … LARGE        → the remaining large reads wait again
//! ```
//!
//! One burst of commands reads at most a few megabytes of large records. Further reads of records known to be large
//! wait for the next burst, and run after that burst's other commands. Even a thousand reads of one large record thus
//! delay a small read only by the time needed to read a few megabytes.

use std::collections::{BTreeMap, VecDeque};

use super::command::{Command, Effect};
use super::machine::Replica;
use crate::entropy::Entropy;
use crate::limits::{BURST_ANSWER_BYTES_MAX, BURST_LARGE_BYTES, LARGE_KEYS_MAX, LARGE_RECORD_LEN};
use crate::store::{ReplicaStore, StoredKey};

#[derive(Debug)]
pub(super) struct LargeReads<A> {
    /// Keys whose records were large, with their lengths.
    known: BTreeMap<StoredKey, usize>,
    waiting: VecDeque<(Command<A>, usize)>,
    waiting_bytes: usize,
    /// Bytes of large records that this burst has read.
    spent: usize,
}

impl<A> Default for LargeReads<A> {
    fn default() -> Self {
        Self { known: BTreeMap::new(), waiting: VecDeque::new(), waiting_bytes: 0, spent: 0 }
    }
}

impl<A> LargeReads<A> {
    /// Notes the length of a record that a command has read, and charges a large record to the current burst.
    pub(super) fn found(&mut self, key: &StoredKey, len: usize) {
        if len < LARGE_RECORD_LEN {
            return;
        }
        self.spent += len;
        if self.known.len() >= LARGE_KEYS_MAX {
            // A large key is added again at its next read.
            self.known.clear();
        }
        self.known.insert(key.clone(), len);
    }

    /// Returns the length of the key's record if its read has to wait. The check costs only two comparisons while no
    /// large record is read.
    pub(super) fn has_to_wait(&self, key: &StoredKey) -> Option<usize> {
        let free = self.spent < BURST_LARGE_BYTES && self.waiting.is_empty();
        if free {
            return None;
        }
        self.known.get(key).copied()
    }

    /// Queues a read, unless the queue holds as many bytes as a replica sends in one burst.
    pub(super) fn wait(&mut self, command: Command<A>, len: usize) -> Result<(), Command<A>> {
        if self.waiting_bytes + len > BURST_ANSWER_BYTES_MAX {
            return Err(command);
        }
        self.waiting_bytes += len;
        self.waiting.push_back((command, len));
        Ok(())
    }

    /// The next queued read, if the current burst may still read large records.
    pub(super) fn next(&mut self) -> Option<Command<A>> {
        if self.spent >= BURST_LARGE_BYTES {
            return None;
        }
        self.first()
    }

    /// Removes the oldest queued read, whatever the current burst has read already.
    pub(super) fn first(&mut self) -> Option<Command<A>> {
        let (command, len) = self.waiting.pop_front()?;
        self.waiting_bytes -= len;
        // The record may have become small.
        self.known.remove(&command.key);
        Some(command)
    }

    pub(super) fn burst_ended(&mut self) {
        self.spent = 0;
    }

    pub(super) fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn drain(&mut self) -> impl Iterator<Item = Command<A>> + use<A> {
        self.waiting_bytes = 0;
        let waiting = std::mem::take(&mut self.waiting);
        waiting.into_iter().map(|(command, _)| command)
    }
}
impl<A: Clone> Replica<A> {
    pub(super) fn postpone(&mut self, command: Command<A>, len: usize, effects: &mut Vec<Effect<A>>) {
        if let Err(command) = self.large_reads.wait(command, len) {
            self.refuse(&command, effects);
        }
    }

    /// Whether commands wait for the next burst. The caller must call [`Self::resume`] in the next burst,
    /// after the newly arrived commands.
    pub fn has_postponed(&self) -> bool {
        self.large_reads.are_waiting() || !self.holds.released.is_empty()
    }

    /// Executes the commands of ended holds, and the postponed large reads that fit into this burst. At least one read
    /// is executed, since other large records could otherwise fill every burst and starve the queue.
    pub fn resume(&mut self, store: &dyn ReplicaStore, entropy: &mut dyn Entropy, effects: &mut Vec<Effect<A>>) {
        for command in std::mem::take(&mut self.holds.released) {
            self.begin(command, store, entropy, effects);
        }
        let mut next = self.large_reads.first();
        while let Some(command) = next {
            self.begin(command, store, entropy, effects);
            next = self.large_reads.next();
        }
    }
}
