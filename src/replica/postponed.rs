//! Commands that a replica executes in a later burst: reads of large records, and the commands of ended holds.

use super::command::{Command, Effect};
use super::machine::Replica;
use crate::entropy::Entropy;
use crate::store::ReplicaStore;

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

    /// Executes the commands of ended holds, and the postponed reads of large records that fit into this burst. At least one read is executed, since
    /// other large records could otherwise fill every burst and starve the queue.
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
