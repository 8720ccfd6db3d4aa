//! The outcomes of requests.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

use crate::message::client::{ErrorKind, RequestError};

/// Replies to requests of one kind, by outcome.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OutcomeCounters {
    /// Successful requests.
    pub ok: u64,
    /// Invalid requests: a retry would be refused again.
    pub refused: u64,
    /// Requests refused with `Overloaded`.
    pub overloaded: u64,
    /// Requests without a quorum at their deadline.
    pub timed_out: u64,
    /// Requests that failed because nodes or stores were unavailable: a retry may succeed.
    pub unavailable: u64,
}

/// Failed requests, by the [`ErrorKind`] of their error.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RefusalCounters {
    pub retry: u64,
    pub retry_elsewhere: u64,
    pub outcome_unknown: u64,
    pub fix_request: u64,
    pub conflict: u64,
    pub not_allowed: u64,
}

impl RefusalCounters {
    pub fn count(&mut self, kind: ErrorKind) {
        *match kind {
            ErrorKind::Retry => &mut self.retry,
            ErrorKind::RetryElsewhere => &mut self.retry_elsewhere,
            ErrorKind::OutcomeUnknown => &mut self.outcome_unknown,
            ErrorKind::FixRequest => &mut self.fix_request,
            ErrorKind::Conflict => &mut self.conflict,
            ErrorKind::NotAllowed => &mut self.not_allowed,
        } += 1;
    }
}

impl OutcomeCounters {
    /// Counts a reply.
    pub fn count<T>(&mut self, outcome: &Result<T, RequestError>) {
        *match outcome {
            Ok(_) => &mut self.ok,
            Err(RequestError::Overloaded { .. }) => &mut self.overloaded,
            Err(RequestError::TimedOut { .. }) => &mut self.timed_out,
            Err(error) if error.is_worth_a_retry() => &mut self.unavailable,
            Err(_) => &mut self.refused,
        } += 1;
    }

    /// The number of replies other than `Overloaded`.
    pub fn answered(&self) -> u64 {
        self.ok + self.refused + self.timed_out + self.unavailable
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;

    #[test]
    fn each_reply_counts_for_one_outcome() {
        let node = NodeId(1);
        let mut counters = OutcomeCounters::default();
        counters.count(&Ok(()));
        for error in [
            RequestError::ContextRequired,
            RequestError::overloaded(),
            RequestError::no_reply_within(std::time::Duration::ZERO),
            RequestError::NotStored { node },
        ] {
            counters.count::<()>(&Err(error));
        }
        let expected = OutcomeCounters { ok: 1, refused: 1, overloaded: 1, timed_out: 1, unavailable: 1 };
        assert_eq!(counters, expected);
        assert_eq!(counters.answered(), 4);
    }
}
