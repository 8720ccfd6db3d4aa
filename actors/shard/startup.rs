//! The start of a replica: commands wait for the committer, and then for the trees.

use cartwheel::merkle::{Forest, LeafLoad};
use cartwheel::replica::Command;
use cartwheel::store::{Completion, Range, Ticket};

use super::replica::Requester;

pub struct ReplicaStartup {
    pub is_restart: bool,
    /// The barrier batch, queued after the batches of earlier incarnations; `None` once it is written.
    pub drained: Option<Ticket>,
    pub leaves: LeafLoad,
    /// The load in flight.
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
            // A completion for an earlier incarnation.
            _ => None,
        }
    }

    /// The leaves to load next, once the committer is done.
    pub fn next(&mut self, ticket: Ticket) -> Option<Range> {
        if self.drained.is_some() || self.loading.is_some() {
            return None;
        }
        self.loading = Some(ticket);
        Some(self.leaves.range())
    }
}
