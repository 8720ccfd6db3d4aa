//! Key locks, by which updates of contended keys queue up instead of racing (TRANSACTIONS.md, "Key locks").

use std::collections::BTreeMap;
use std::time::Duration;

use super::plan::Plan;
use super::resolution::KeyStep;
use crate::limits::TRANSACTION_PATIENCE;
use crate::message::transaction::{IntentOwner, KeyAddress, Step};
use crate::time::Moment;

const TIME_MIN: Duration = Duration::from_millis(250);

/// How long a key counts as contended after an update has lost a race on it.
const CONTENDED_FOR: Duration = Duration::from_secs(1);

/// The most contended keys that a node remembers.
const CONTENDED_MAX: usize = 1024;

/// The keys that one update locks between its snapshot read and its transaction.
#[derive(Debug)]
pub struct KeyLocks {
    owner: IntentOwner,
    /// In the order in which transactions wait for keys, which prevents deadlocks.
    keys: Vec<KeyAddress>,
}

impl KeyLocks {
    /// How long key locks wait for a client's transaction, given the duration of its last try. Beyond the cap, a
    /// resolver would consider the locks abandoned.
    pub fn time(last_try_ms: u32) -> Duration {
        (TIME_MIN + 2 * Duration::from_millis(last_try_ms.into())).min(TRANSACTION_PATIENCE)
    }

    /// `owner` names the transaction record that the update will have, and an attempt that no record will name.
    pub fn new(plan: &Plan, owner: IntentOwner) -> Self {
        let mut keys = Vec::from_iter(plan.items.iter().map(|planned| planned.address()));
        keys.sort_unstable();
        Self { owner, keys }
    }

    /// The steps that lock the keys, to be sent one after the other.
    pub fn steps(&self) -> Vec<KeyStep> {
        self.keys.iter().map(|key| (key.clone(), Step::Reserve(self.owner.clone()))).collect()
    }

    /// The steps that remove the key locks which no transaction has replaced.
    pub fn releases(&self) -> Vec<KeyStep> {
        let release = Step::Resolve { attempt: self.owner.attempt, committed: None };
        self.keys.iter().map(|key| (key.clone(), release.clone())).collect()
    }
}

/// The keys on which updates have recently lost races at this node.
#[derive(Debug, Default)]
pub struct ContendedKeys(BTreeMap<KeyAddress, Moment>);

impl ContendedKeys {
    pub fn note(&mut self, key: &KeyAddress, now: Moment) {
        if self.0.len() >= CONTENDED_MAX {
            self.0.clear();
        }
        // A copy, since the key points into the frame of its request.
        self.0.insert(KeyAddress { bucket: key.bucket, key: key.key.to_vec().into() }, now);
    }

    pub fn has_key_of(&self, plan: &Plan, now: Moment) -> bool {
        let is_contended = |key| self.0.get(&key).is_some_and(|lost| now.since(*lost) < CONTENDED_FOR);
        plan.items.iter().any(|planned| is_contended(planned.address()))
    }
}
