//! The optimistic lock of `WATCH`: a transaction runs only if its key still has the version that was read.

use bytes::Bytes;

use super::group::{Group, GroupOutcome};
use crate::message::client::RequestError;

/// The key of a `WATCH`.
#[derive(Debug)]
pub struct Watched {
    pub key: Bytes,
    /// `None` before the first read.
    version: Option<u64>,
    /// Whether the key may have changed, so that `EXEC` must abort. A missing key has no version, so a value that was
    /// created and deleted again counts only if this connection has seen the value.
    pub is_touched: bool,
    /// Whether `EXEC` has begun, whose writes are conditional on the version.
    pub is_executing: bool,
}

impl Watched {
    pub fn new(key: Bytes) -> Self {
        Self { key, version: None, is_touched: false, is_executing: false }
    }

    /// The version that the key must have for a write to run; `None` outside `EXEC`.
    pub fn required_version(&self) -> Option<u64> {
        if self.is_executing { self.version } else { None }
    }

    /// Notes the outcome of a request of this connection, for any key.
    pub fn observe(&mut self, group: &Group, outcome: &GroupOutcome) {
        if group.key != self.key {
            return;
        }
        match outcome {
            // The proposer has checked the version, and the new version is the transaction's own.
            Ok(_) if self.is_executing && group.writes() => {}
            Ok(done) => {
                let seen = done.version.unwrap_or(0);
                let first_seen = *self.version.get_or_insert(seen);
                if seen != first_seen {
                    self.is_touched = true;
                }
            }
            Err(RequestError::ConditionFailed { .. }) => self.is_touched = true,
            Err(_) => self.observe_failure(),
        }
    }

    /// Notes a failed request. If no version was read before, nothing can guard the transaction.
    pub fn observe_failure(&mut self) {
        if self.version.is_none() {
            self.is_touched = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::GroupReplies;

    #[test]
    fn a_new_version_aborts_a_transaction_unless_the_transaction_has_written_it() {
        let at = |version| Ok(GroupReplies { replies: Vec::new(), version: Some(version) });
        for (command, is_executing, aborts) in [("incr", false, true), ("get", true, true), ("incr", true, false)] {
            let mut watched = Watched::new("key".into());
            watched.observe(&Group::example(&["exists"]), &at(7));
            watched.is_executing = is_executing;
            watched.observe(&Group::example(&[command]), &at(8));
            assert_eq!(watched.is_touched, aborts, "{command}");
        }
    }
}
