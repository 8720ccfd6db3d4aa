//! The counters of a coordinator.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

use super::{OutcomeCounters, RefusalCounters, RequestLatencies, SiblingCounters};

/// The counters of a node's coordinators.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CoordinatorCounters {
    /// Requests by kind and outcome.
    pub requests: RequestCounters,
    /// Requests whose reply took longer than `repair.slow_request_ms`.
    pub slow: u64,
    /// A histogram of the number of siblings that reads have returned.
    pub siblings: SiblingCounters,
    /// Records that read repair has sent to stale replicas.
    pub read_repairs: u64,
    /// Backpressure refusals, by class.
    pub overloads: OverloadCounters,
    /// Records delivered by hinted handoff.
    pub handed_off: u64,
    pub latencies: RequestLatencies,
    pub refusals: RefusalCounters,
}

/// Single-key requests, by kind. Each item of a batch counts as one request.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestCounters {
    /// Gets that came to this node.
    pub get: OutcomeCounters,
    /// Puts that came to this node.
    pub put: OutcomeCounters,
    /// Deletes that came to this node.
    pub delete: OutcomeCounters,
    /// Requests of every kind that other nodes have forwarded to this node. The forwarding node counts them too.
    pub forwarded: OutcomeCounters,
}

/// Backpressure refusals, by class: each class has its own limits.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OverloadCounters {
    /// Requests refused because too many operations were in flight.
    pub client: u64,
    /// Requests to replicas that were not sent: the peer had no credits left.
    pub replica: u64,
    /// Requests that were not forwarded: no owner had credits left.
    pub forward: u64,
    /// Hint deliveries that were skipped in favour of clients.
    pub background: u64,
}

impl RequestCounters {
    /// All requests.
    pub fn all(&self) -> OutcomeCounters {
        let mut all = self.get;
        all += self.put;
        all += self.delete;
        all += self.forwarded;
        all
    }
}
