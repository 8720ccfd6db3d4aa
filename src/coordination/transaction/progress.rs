//! The attempts that a node coordinates, for the probes of those who meet their intents.

use std::collections::BTreeMap;

use crate::limits::TRANSACTION_PATIENCE;
use crate::time::Moment;

/// When each attempt has last got the replies to its steps.
#[derive(Debug, Default)]
pub struct RunningAttempts(BTreeMap<u64, Moment>);

impl RunningAttempts {
    pub fn note(&mut self, attempt: u64, now: Moment) {
        self.0.insert(attempt, now);
    }

    pub fn forget(&mut self, attempt: u64) {
        self.0.remove(&attempt);
    }

    /// Whether an attempt has made progress within `TRANSACTION_PATIENCE`, so that others should wait for it. A
    /// coordinator that reaches no quorum must not block keys until its timeout.
    pub fn is_made_by(&self, attempt: u64, now: Moment) -> bool {
        self.0.get(&attempt).is_some_and(|last| now.since(*last) < TRANSACTION_PATIENCE)
    }
}
