//! The counters of a node since its start.
//!
//! ```text
//!   coordinator ─► CoordinatorCounters ─┐
//!   replica ─────► ReplicaCounters ─────┴► stats of their shard ─► sums of all shards
//! ```
//!
//! The state machines count in plain structs, which need no lock and no atomic. The actors copy the counters to shared
//! stats that every thread can read (`actors/shard/stats.rs`).

use std::ops::AddAssign;
use std::time::Duration;

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

use crate::message::client::{ErrorKind, RequestError};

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
    pub consensus: ConsensusCounters,
    /// The bytes that compression has saved on the links to other zones.
    #[serde(default, skip_serializing_if = "is_zero")] // Only in maps.
    pub compression_saved_bytes: u64,
    /// The bytes that relays have saved on the links to other zones.
    #[serde(default, skip_serializing_if = "is_zero")] // Only in maps.
    pub relay_saved_bytes: u64,
}

/// The slow paths of linearizable buckets. Only `pulls` rises in a steady cluster.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ConsensusCounters {
    /// Attempts of this node to become the proposer of a slice.
    pub prepares: u64,
    /// Rounds of this node that another proposer, a recovery or a transfer has ended.
    pub preemptions: u64,
    /// Records that were written again for a get or a failed condition, since they had too few votes.
    pub rewrites: u64,
    /// Quorum reads before a write: for a lease, or because the proposer had not caught up with the slice.
    #[serde(default, skip_serializing_if = "is_zero")] // Only in maps.
    pub pulls: u64,
}

/// The transactions that a node coordinates, and those that it resolves for other coordinators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionCounters {
    /// Transactions by outcome. One that has failed a condition counts as refused.
    pub transactions: OutcomeCounters,
    /// Snapshot reads by outcome.
    pub snapshots: OutcomeCounters,
    /// Attempts that have met the intent of another transaction or were aborted, and were started again.
    pub restarts: u64,
    /// Transactions that this node has resolved because their coordinator was gone or made no progress.
    pub abandoned: u64,
    /// The steps that this node has sent to keys and transaction records.
    pub steps: u64,
    /// A gauge: the steps without a reply.
    pub steps_in_flight: u64,
    /// A gauge: the abandoned transactions that this node can't resolve.
    pub stuck: u64,
}

pub fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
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
    pub fn all(&self) -> OutcomeCounters {
        let mut all = self.get;
        all += self.put;
        all += self.delete;
        all += self.forwarded;
        all
    }
}

/// A histogram of durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LatencyCounters {
    /// The durations up to each bound and over the previous bound, and then the durations over all bounds. The bounds
    /// are 100, 250 and 500 µs, and so on for each power of ten, up to 10 s.
    pub counts: [u64; LatencyCounters::BOUNDS_US.len() + 1],
    /// The sum of all durations, in microseconds.
    pub sum: u64,
}

impl LatencyCounters {
    pub const BOUNDS_US: [u64; 16] = [
        100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        5_000_000, 10_000_000,
    ];

    pub fn count(&mut self, duration: Duration) {
        let micros = duration.as_micros() as u64;
        self.counts[Self::BOUNDS_US.partition_point(|bound| *bound < micros)] += 1;
        self.sum += micros;
    }
}

impl AddAssign for LatencyCounters {
    fn add_assign(&mut self, other: Self) {
        self.counts.iter_mut().zip(other.counts).for_each(|(own, other)| *own += other);
        self.sum += other.sum;
    }
}

/// The latencies of a node's client requests, from the coordinator's receipt to its reply.
#[derive(derive_more::AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestLatencies {
    pub get: LatencyCounters,
    pub put: LatencyCounters,
    pub delete: LatencyCounters,
}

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
    pub fn count<T>(&mut self, outcome: &Result<T, RequestError>) {
        *match outcome {
            Ok(_) => &mut self.ok,
            Err(RequestError::Overloaded { .. }) => &mut self.overloaded,
            Err(RequestError::TimedOut { .. }) => &mut self.timed_out,
            Err(error) if error.is_retryable() => &mut self.unavailable,
            Err(_) => &mut self.refused,
        } += 1;
    }

    /// The number of replies other than `Overloaded`.
    pub fn answered(&self) -> u64 {
        self.ok + self.refused + self.timed_out + self.unavailable
    }
}

/// The counters of a node's replicas.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaCounters {
    /// Records whose checksum was wrong.
    pub corrupt: u64,
    /// Values that lost by last-writer-wins.
    pub lost: u64,
    /// Dedup ids that newer ids have evicted. Each eviction may let a retry bring a superseded value back.
    pub dedup_ids_dropped: u64,
    /// Tombstones purged by tombstone GC.
    pub purged: u64,
    /// Live records from which counters of old origins were pruned.
    pub pruned: u64,
    /// Origins that the shards have created since the node's start.
    pub origins: u64,
    /// Hints recorded: writes that an owner has missed.
    pub hints: u64,
    /// Hints refused by the quota: their slices are marked dirty, and wait for anti-entropy.
    pub hints_refused: u64,
    /// Commands refused by backpressure from the disk.
    pub overloaded: u64,
}

/// The contents of a store, counted by one pass of the scrub.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScrubCounters {
    /// Records, tombstones included.
    pub records: u64,
    /// Bytes of the records' keys and values, before compression.
    pub bytes: u64,
    pub tombstones: u64,
    /// Ids of superseded writes.
    pub dedup_ids: u64,
    pub dedup_id_bytes: u64,
}

/// Successful reads by the number of their values: a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiblingCounters {
    /// The number of reads in each histogram bucket. A read counts in the first bucket whose bound is at least its
    /// number of values. The last bucket has no bound.
    pub reads: [u64; SiblingCounters::BOUNDS.len() + 1],
    /// The total number of values that the counted reads have returned.
    pub values: u64,
}

impl SiblingCounters {
    /// The upper bound of each histogram bucket, in values per read. A key without siblings has one value.
    pub const BOUNDS: [usize; 8] = [0, 1, 2, 4, 8, 16, 32, 64];

    pub fn count(&mut self, values: usize) {
        let bucket = Self::BOUNDS.partition_point(|bound| *bound < values);
        self.reads[bucket] += 1;
        self.values += values as u64;
    }
}

impl AddAssign for SiblingCounters {
    fn add_assign(&mut self, other: Self) {
        self.reads.iter_mut().zip(other.reads).for_each(|(own, other)| *own += other);
        self.values += other.values;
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

    #[test]
    fn each_read_is_counted_in_the_first_matching_bucket_of_the_sibling_histogram() {
        let mut counters = SiblingCounters::default();
        for values in [0, 1, 1, 2, 3, 4, 64, 65, 1000] {
            counters.count(values);
        }
        assert_eq!(counters.reads, [1, 2, 1, 2, 0, 0, 0, 1, 2]);
        assert_eq!(counters.values, 1140);
        counters += counters;
        assert_eq!((counters.reads[1], counters.values), (4, 2280));
    }
}
