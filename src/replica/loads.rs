//! Records that are being loaded from disk, with the commands that wait for each.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::command::Command;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{LOADS_MAX, QUEUED_PER_KEY_MAX};
use crate::store::{StoredKey, Ticket};

/// Loads in progress. Commands for a key queue in order while the key's record is being loaded.
#[derive(Debug)]
pub(super) struct Loads<A> {
    queues: BTreeMap<StoredKey, VecDeque<Command<A>>>,
    keys: BTreeMap<Ticket, StoredKey>,
}

/// The error when too many commands or loads are waiting. The command was not queued.
pub(super) struct LoadsFull<A>(pub(super) Command<A>);

impl<A> Default for Loads<A> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), keys: BTreeMap::new() }
    }
}

impl<A> Loads<A> {
    pub(super) fn is_loading(&self, key: &StoredKey) -> bool {
        self.queues.contains_key(key)
    }

    /// Queues a command after the earlier commands for its key.
    pub(super) fn queue(&mut self, command: Command<A>) -> Result<(), LoadsFull<A>> {
        let queue = self.queues.entry(command.key.clone()).or_default();
        if refuses(queue.len() >= QUEUED_PER_KEY_MAX) {
            return Err(LoadsFull(command));
        }
        queue.push_back(command);
        Ok(())
    }

    /// Starts the load of a command's record.
    pub(super) fn start(&mut self, ticket: Ticket, command: Command<A>) -> Result<(), LoadsFull<A>> {
        if refuses(self.keys.len() >= LOADS_MAX) {
            return Err(LoadsFull(command));
        }
        self.keys.insert(ticket, command.key.clone());
        self.queue(command)
    }

    /// Ends a load. Returns the key and its queued commands.
    pub(super) fn end(&mut self, ticket: Ticket) -> Option<(StoredKey, VecDeque<Command<A>>)> {
        let key = self.keys.remove(&ticket)?;
        let queue = self.queues.remove(&key)?;
        Some((key, queue))
    }

    /// Ends the loads of these keys, whose results are then ignored. Returns the queued commands.
    pub(super) fn cancel(&mut self, keys: &std::ops::Range<Bytes>) -> Vec<Command<A>> {
        self.keys.retain(|_, key| !keys.contains(key.as_bytes()));
        let cancelled = self.queues.extract_if(.., |key, _| keys.contains(key.as_bytes()));
        cancelled.flat_map(|(_, queue)| queue).collect()
    }

    /// Ends all loads. Returns the queued commands.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = Command<A>> + use<A> {
        self.keys.clear();
        std::mem::take(&mut self.queues).into_values().flatten()
    }
}

fn refuses(full: bool) -> bool {
    full && !failpoints::is_planted(PlantedBug::SkipLoadShedding)
}
