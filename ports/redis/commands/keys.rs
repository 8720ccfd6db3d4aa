//! Several keys while commands and scripts run on them as one atomic operation.
//!
//! A run begins with the keys that were read so far. Any other key counts as missing, and is noted: the caller then
//! reads the noted keys, and repeats the run.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::{Environment, Key};
use crate::reply::{Failure, Reply};
use crate::table::{Call, Effect};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::REDIS_REPLY_LEN_MAX;
use cartwheel::message::client::{ItemAction, ItemCondition, Sibling, TransactItem};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Keys {
    entries: Vec<Entry>,
    /// The indexes of the entries, in the order of their names.
    by_name: Vec<usize>,
    pub(crate) environment: Environment,
    /// The number of further keys that the run may use.
    room: usize,
    /// The first key for which there was no room.
    pub excess: Option<Bytes>,
    /// The first [refusal for a size](Failure::is_over_a_limit). A complete run with one must write nothing.
    pub over_limit: Option<Failure>,
    /// The first command of a script that only Redis allows.
    pub refused_command: Option<Bytes>,
    /// The sum of [`Key::work`].
    work: usize,
    pub(crate) has_read_time: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    name: Bytes,
    key: Key,
    source: Source,
    is_used: bool,
    /// Whether the latest of the transactions that share the run has used the key.
    is_used_by_last: bool,
}

/// Where the state of a key is from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Source {
    /// The key was read with this version.
    Read(u64),
    /// Only a failed overwrite has used the key.
    Unknown,
    /// A command has replaced the value before any command has needed it.
    Overwritten,
    /// A command has needed the value, which was not read.
    Unread,
}

impl Keys {
    /// A run that may use up to `room` keys.
    pub fn new(environment: Environment, room: usize) -> Self {
        Self { environment, room, ..Self::default() }
    }

    /// Adds the state of a key before the run.
    pub fn add(&mut self, name: Bytes, value: Option<Sibling>, version: u64) {
        self.insert(name, value, Source::Read(version));
    }

    /// Returns the index of the new entry.
    fn insert(&mut self, name: Bytes, value: Option<Sibling>, source: Source) -> usize {
        let (index, key) = (self.entries.len(), Key::new(value, self.environment));
        self.by_name.insert(self.place_of(&name), index);
        self.entries.push(Entry { name, key, source, is_used: false, is_used_by_last: false });
        index
    }

    fn place_of(&self, name: &Bytes) -> usize {
        self.by_name.partition_point(|index| self.entries[*index].name < name)
    }

    fn index_of(&self, name: &Bytes) -> Option<usize> {
        self.by_name.get(self.place_of(name)).copied().filter(|index| self.entries[*index].name == name)
    }

    /// Begins one of several transactions that run one after the other, and share a commit.
    pub fn begin_transaction(&mut self, seed: u64) {
        self.environment.seed = seed;
        self.work = 0;
        for entry in &mut self.entries {
            entry.is_used_by_last = false;
        }
    }

    /// The keys that were used since [`Self::begin_transaction`].
    pub fn used_by_last(&self) -> Vec<Bytes> {
        self.entries.iter().filter(|entry| entry.is_used_by_last).map(|entry| entry.name.clone()).collect()
    }

    pub fn is_written(&self, name: &Bytes) -> bool {
        self.index_of(name).is_some_and(|index| self.entries[index].is_written())
    }

    pub fn seed(&self) -> u64 {
        self.environment.seed
    }

    /// Makes the run depend on a key, and returns its version if it was read.
    pub fn watch(&mut self, name: &Bytes) -> Option<u64> {
        self.with(name, |_| Ok(())).ok()?;
        match self.entries[self.index_of(name)?].source {
            Source::Read(version) => Some(version),
            Source::Unknown | Source::Overwritten | Source::Unread => None,
        }
    }

    pub(crate) fn call(&mut self, name: &Bytes, call: &Call) -> Reply {
        let run = |key: &mut Key| match call.run(key) {
            Reply::Error(failure) => Err(failure),
            reply => Ok(reply),
        };
        let reply = if call.effect() == Effect::Overwrite { self.overwrite(name, run) } else { self.with(name, run) };
        reply.unwrap_or_else(Reply::Error)
    }

    /// Runs a function that needs the value of a key.
    pub(crate) fn with<T>(
        &mut self,
        name: &Bytes,
        run: impl FnOnce(&mut Key) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let index = self.use_key(name)?;
        if self.entries[index].source == Source::Unknown {
            self.entries[index].source = Source::Unread;
        }
        self.run_at(index, run)
    }

    /// Runs a function that replaces or deletes the value of a key, whatever it was, unless the function fails.
    pub(crate) fn overwrite<T>(
        &mut self,
        name: &Bytes,
        run: impl FnOnce(&mut Key) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let index = self.use_key(name)?;
        let result = self.run_at(index, run)?;
        if self.entries[index].source == Source::Unknown {
            self.entries[index].source = Source::Overwritten;
        }
        Ok(result)
    }

    /// Marks a key as used, and returns the index of its entry, which may be new. A first use takes one of `room`.
    fn use_key(&mut self, name: &Bytes) -> Result<usize, Failure> {
        if name.is_empty() {
            return Err("ERR a key can't be empty".into());
        }
        let found = self.index_of(name);
        if let Some(index) = found
            && self.entries[index].is_used
        {
            self.entries[index].is_used_by_last = true;
            return Ok(index);
        }
        if self.room == 0 {
            self.excess.get_or_insert_with(|| name.clone());
            return Err("ERR too many keys".into());
        }
        self.room -= 1;
        let index = found.unwrap_or_else(|| self.insert(name.clone(), None, Source::Unknown));
        self.entries[index].is_used = true;
        self.entries[index].is_used_by_last = true;
        Ok(index)
    }

    fn run_at<T>(&mut self, index: usize, run: impl FnOnce(&mut Key) -> Result<T, Failure>) -> Result<T, Failure> {
        let key = &mut self.entries[index].key;
        key.work = self.work;
        let result = key.charge(0).and_then(|()| run(key));
        key.settle();
        self.work = key.work;
        self.has_read_time |= key.has_read_time();
        if let Err(failure) = &result {
            self.note_failure(failure);
        }
        result
    }

    pub(crate) fn note_failure(&mut self, failure: &Failure) {
        if failure.is_over_a_limit() {
            self.over_limit.get_or_insert_with(|| failure.clone());
        }
    }

    /// Presets the work counter so that at most `work` remains before its limit.
    pub(crate) fn limit_work(&mut self, work: usize) {
        self.work = REDIS_REPLY_LEN_MAX.saturating_sub(work);
    }

    pub(crate) fn charge(&mut self, work: usize) {
        self.work += work;
    }

    /// Whether commands may have failed only because earlier ones have done too much work.
    pub fn is_overworked(&self) -> bool {
        self.work > REDIS_REPLY_LEN_MAX
    }

    /// Whether the run has had the value of each key that it has needed.
    pub fn is_complete(&self) -> bool {
        self.entries.iter().all(|entry| entry.source != Source::Unread)
    }

    pub fn has_changes(&self) -> bool {
        self.entries.iter().any(Entry::is_written)
    }

    pub fn used(&self) -> Vec<Bytes> {
        self.entries.iter().filter(|entry| entry.is_used).map(|entry| entry.name.clone()).collect()
    }

    /// The keys on whose values the run depends.
    pub fn needed(&self) -> Vec<Bytes> {
        let is_needed = |entry: &&Entry| entry.is_used && matches!(entry.source, Source::Read(_) | Source::Unread);
        self.entries.iter().filter(is_needed).map(|entry| entry.name.clone()).collect()
    }

    /// The used collections that are near their limit, with their sizes.
    pub fn near_limit(&self) -> Vec<(Bytes, usize)> {
        self.entries.iter().filter_map(|entry| Some((entry.name.clone(), entry.key.len_near_limit()?))).collect()
    }

    pub(crate) fn into_first(self) -> Option<Key> {
        self.entries.into_iter().next().map(|entry| entry.key)
    }

    /// The transaction that stores the changes of a complete run, unless a key that it has read has changed.
    pub fn into_items(self, bucket: &str) -> Vec<TransactItem> {
        let mut items = Vec::with_capacity(self.entries.len());
        for entry in self.entries.into_iter().filter(|entry| entry.is_used && entry.source != Source::Unknown) {
            let is_written = entry.is_written();
            let Entry { name, key, source, .. } = entry;
            let mut condition = None;
            if let Source::Read(version) = source
                && !failpoints::is_planted(PlantedBug::CommitAStaleRedisRun)
            {
                condition = Some(ItemCondition::Version(version));
            }
            let expiry = key.written_expiry();
            let (action, expiry) = match key.into_value() {
                _ if !is_written => (ItemAction::Check, None),
                Some(Sibling { value, attributes, .. }) => (ItemAction::Store { value, attributes }, Some(expiry)),
                None => (ItemAction::Delete, None),
            };
            items.push(TransactItem { bucket: bucket.to_owned(), key: name, condition, action, expiry });
        }
        items
    }
}

impl Entry {
    fn is_written(&self) -> bool {
        self.key.is_changed || self.source == Source::Overwritten
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_for_script;
    use cartwheel::message::client::Expiry;
    use cartwheel::time::WallTime;

    fn run(read: &[(&'static str, &'static str)], commands: &[&'static str]) -> Keys {
        let mut keys = Keys::new(Environment { now: WallTime(1000), value_len_max: 99, ..Environment::default() }, 3);
        for (name, value) in read {
            keys.add(
                Bytes::from(*name),
                Some(Sibling { value: (*value).into(), attributes: None, expires_ms: Some(5000) }),
                7,
            );
        }
        for command in commands {
            run_for_script(&mut keys, command.split(' ').map(Bytes::from).collect(), false);
        }
        keys
    }

    #[test]
    fn a_key_is_read_only_if_a_command_needs_its_old_value() {
        let keys = run(&[], &["set a 1", "incr a", "set b 1 ex 0", "get b", "sunionstore c a-set"]);
        assert_eq!(keys.needed(), ["b", "a-set"]);
        assert_eq!(keys.excess.unwrap(), "c");
    }

    #[test]
    fn the_transaction_checks_what_was_read_and_leaves_a_time_to_live_to_the_proposer() {
        let items =
            run(&[("a", "1"), ("b", "2"), ("unused", "3")], &["get a", "incr b", "set c 1 px 50"]).into_items("");
        let version = Some(ItemCondition::Version(7));
        assert_eq!(items[0].action, ItemAction::Check);
        assert_eq!(
            Vec::from_iter(items.into_iter().map(|item| (item.condition, item.expiry))),
            [(version.clone(), None), (version, Some(Expiry::At(5000))), (None, Some(Expiry::After(50)))]
        );
    }
}
