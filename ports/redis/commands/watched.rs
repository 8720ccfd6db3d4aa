//! The optimistic lock of `WATCH`: a transaction runs only if its keys still have the versions that were read.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::group::{Group, GroupOutcome};
use crate::keys::Keys;
use crate::member::Committed;
use cartwheel::message::client::RequestError;

/// The keys that a connection watches.
#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// The version of each key; `None` before its first read.
    versions: BTreeMap<Bytes, Option<u64>>,
    /// Whether a key may have changed, so that `EXEC` must abort. A missing key has no version, so a value that was
    /// created and deleted again counts only if this connection has seen the value.
    pub is_touched: bool,
    /// Whether an `EXEC` on one key has begun, whose writes are conditional on the version.
    pub is_executing: bool,
}

impl Watched {
    pub fn add(&mut self, key: &[u8]) {
        self.versions.entry(Bytes::copy_from_slice(key)).or_default();
    }

    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.versions.keys()
    }

    /// The version that the only key must have for a write to run; `None` outside `EXEC`.
    pub fn required_version(&self) -> Option<u64> {
        if self.is_executing { *self.versions.values().next()? } else { None }
    }

    /// Makes the run depend on the watched keys. Returns whether any that it has read differs from its watched version.
    pub fn has_changed_in(&self, keys: &mut Keys) -> bool {
        let mut has_changed = false;
        for (key, version) in &self.versions {
            has_changed |= keys.watch(key).is_some_and(|found| Some(found) != *version);
        }
        has_changed
    }

    /// If the group's key is watched, records its first version, or sets `is_touched` if the key may have changed.
    pub fn observe(&mut self, group: &Group, outcome: &GroupOutcome) {
        let Some(version) = self.versions.get_mut(&group.key) else {
            return;
        };
        match outcome {
            // The proposer has checked the version, and the new version is the transaction's own.
            Ok(_) if self.is_executing && group.writes() => {}
            Ok(done) => {
                let seen = done.version.unwrap_or(0);
                self.is_touched |= seen != *version.get_or_insert(seen);
            }
            Err(RequestError::ConditionFailed { .. }) => self.is_touched = true,
            Err(_) => self.is_touched |= version.is_none(),
        }
    }

    /// Notes the keys that a transaction of this connection has written, and the versions that it has read.
    pub fn observe_commit(&mut self, Committed { used, read, written, .. }: &Committed) {
        self.is_touched |= written.iter().any(|key| self.versions.contains_key(key));
        for (key, seen) in read.iter() {
            let differs = self.versions.get(key).is_some_and(|version| *version != Some(*seen));
            // The keys of other transactions may have been read before the `WATCH`.
            self.is_touched |= differs && used.contains(key);
        }
    }

    /// Notes requests that have not run. If no version was read before, nothing can guard the transaction.
    pub fn observe_failure(&mut self) {
        self.is_touched |= self.versions.values().any(Option::is_none);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GroupReplies;

    #[test]
    fn a_new_version_aborts_a_transaction_unless_the_transaction_has_written_it() {
        let at = |version| Ok(GroupReplies { replies: Vec::new(), version: Some(version), len_near_limit: None });
        for (command, is_executing, aborts) in [("incr", false, true), ("get", true, true), ("incr", true, false)] {
            let mut watched = Watched::default();
            watched.add(b"key");
            watched.observe(&Group::example(&["exists"]), &at(7));
            watched.is_executing = is_executing;
            watched.observe(&Group::example(&[command]), &at(8));
            assert_eq!(watched.is_touched, aborts, "{command}");
        }
    }
}
