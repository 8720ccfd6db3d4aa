//! The start of a replica: commands wait until earlier batches are written and the Merkle trees are loaded.

use cartwheel::merkle::{Forest, LeafLoad};
use cartwheel::replica::Command;
use cartwheel::store::{Completion, Range, Ticket};

use super::replica::Requester;

pub struct ReplicaStartup {
    pub is_restart: bool,
    /// The barrier batch, queued after all batches from before the restart; `None` once the barrier is written.
    pub drained: Option<Ticket>,
    pub leaves: LeafLoad,
    /// The read of Merkle leaves that is in flight.
    pub loading: Option<Ticket>,
    /// The commands that arrived during the startup.
    pub waiting: Vec<Command<Requester>>,
}

impl ReplicaStartup {
    /// Handles a completion. Returns the Merkle trees once they are loaded.
    pub fn complete(&mut self, completion: Completion) -> Option<Forest> {
        match completion {
            Completion::Committed { ticket } if Some(ticket) == self.drained => {
                self.drained = None;
                None
            }
            Completion::RangeLoaded { ticket, read } if Some(ticket) == self.loading => {
                self.loading = None;
                self.leaves.loaded(read)
            }
            // Ignore a completion from before the replica's restart.
            _ => None,
        }
    }

    /// The Merkle leaves to load next, once the barrier batch is written.
    pub fn next(&mut self, ticket: Ticket) -> Option<Range> {
        if self.drained.is_some() || self.loading.is_some() {
            return None;
        }
        self.loading = Some(ticket);
        Some(self.leaves.range())
    }
}
