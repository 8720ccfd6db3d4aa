//! Records that are being loaded from disk, with the commands that wait for each.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::command::Command;
use crate::limits::{LOADS_MAX, QUEUED_PER_KEY_MAX};
use crate::store::{StoredKey, Ticket};

/// Loads in progress. Commands for a key queue in order while the key's record is being loaded.
#[derive(Debug)]
pub(super) struct Loads<A> {
    queues: BTreeMap<StoredKey, VecDeque<Command<A>>>,
    keys: BTreeMap<Ticket, StoredKey>,
    pub(super) completed: u64,
}

/// The error when too many commands or loads are waiting. The command was not queued.
pub(super) struct LoadsFull<A>(pub(super) Command<A>);

impl<A> Default for Loads<A> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), keys: BTreeMap::new(), completed: 0 }
    }
}

impl<A> Loads<A> {
    pub(super) fn is_loading(&self, key: &StoredKey) -> bool {
        self.queues.contains_key(key)
    }

    pub(super) fn tickets(&self) -> Option<RangeInclusive<Ticket>> {
        Some(*self.keys.first_key_value()?.0..=*self.keys.last_key_value()?.0)
    }

    pub(super) fn is_saturated(&self) -> bool {
        self.keys.len() >= LOADS_MAX / 2
    }

    /// Queues a command after the earlier commands for its key.
    pub(super) fn queue(&mut self, command: Command<A>) -> Result<(), LoadsFull<A>> {
        let queue = self.queues.entry(command.key.clone()).or_default();
        if queue.len() >= QUEUED_PER_KEY_MAX {
            return Err(LoadsFull(command));
        }
        queue.push_back(command);
        Ok(())
    }

    pub(super) fn start(&mut self, ticket: Ticket, command: Command<A>) -> Result<(), LoadsFull<A>> {
        if self.keys.len() >= LOADS_MAX {
            return Err(LoadsFull(command));
        }
        self.keys.insert(ticket, command.key.clone());
        self.queue(command)
    }

    /// Ends a load. Returns the key and its queued commands.
    pub(super) fn end(&mut self, ticket: Ticket) -> Option<(StoredKey, VecDeque<Command<A>>)> {
        let key = self.keys.remove(&ticket)?;
        let queue = self.queues.remove(&key)?;
        self.completed += 1;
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

// Decides whether a command peeks (looks for its record in the store's memory) before loading the record from disk.
//
// A failed peek is wasted work: the load from disk searches the same Bloom filters and index again. With data far
// larger than the caches, nearly all peeks fail.

/// Peeks are skipped once this many failed peeks have not been offset by successful peeks.
const DEBT_MAX: u8 = 64;

/// The number of failed peeks that one successful peek offsets: peeking continues while a quarter of peeks succeed.
const SUCCESS_WORTH: u8 = 3;

/// The number of peeks that are skipped before a trial peek tests whether the store's caches hit again.
const SKIPPED: u8 = 32;

#[derive(Debug, Default)]
pub(super) struct Peeks {
    debt: u8,
    skips: u8,
}

impl Peeks {
    pub(super) fn skips_next(&mut self) -> bool {
        // `None` if no skips are left.
        let left = self.skips.checked_sub(1);
        self.skips = left.unwrap_or(0);
        left.is_some()
    }

    pub(super) fn ended(&mut self, has_succeeded: bool) {
        match has_succeeded {
            true => self.debt = self.debt.saturating_sub(SUCCESS_WORTH),
            false if self.debt == DEBT_MAX => self.skips = SKIPPED,
            false => self.debt += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The peeks of 10 000 reads, if one in so many succeeds.
    fn made(peeks: &mut Peeks, one_in: u32) -> u32 {
        let mut made = 0;
        for _ in 0..10_000 {
            if !peeks.skips_next() {
                made += 1;
                peeks.ended(made % one_in == 0);
            }
        }
        made
    }

    #[test]
    fn memory_peeks_back_off_while_most_miss_and_resume_when_they_hit() {
        let peeks = &mut Peeks::default();
        assert_eq!(made(peeks, 3), 10_000);
        assert!(made(peeks, 20) < 500);
        assert!(made(peeks, 1) > 9_900);
    }
}
