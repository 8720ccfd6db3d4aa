//! The health of a cluster: one verdict and its causes, from what its nodes report.
//!
//! A member counts as up if it has replied to the health check. The verdict does not use the failure detector, since
//! gossip takes some twenty seconds to detect a failed node.

mod cause;
mod diagnosis;
mod observations;
mod quorums;
mod readiness;
mod redis_notices;
mod settings;

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;

use crate::bucket::Bucket;
use crate::store::DiskPressure;
use observations::is_cut_off;
use quorums::{Quorums, Serving};

pub use cause::Cause;
pub use observations::Observations;
pub use readiness::{Readiness, reaches_tables};
pub use redis_notices::RedisNotices;
pub use settings::shared_settings;
pub use stop::{StopVerdict, needed_nodes};

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Nothing needs an operator.
    Healthy,
    /// Every key is served at the consistency levels of its bucket, but something is wrong.
    Degraded,
    /// Some keys can't be read or written at the consistency levels of their bucket.
    Unavailable,
}

/// A health verdict with its causes, displayed as one line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    pub verdict: Verdict,
    /// The nodes that own data or may still hold some, without the force-removed ones.
    pub nodes: usize,
    /// How many of `nodes` have replied to the health check.
    pub nodes_up: usize,
    pub causes: Vec<Cause>,
    /// The facts that don't change the verdict, such as mixed versions.
    pub notices: Vec<Cause>,
}

impl Health {
    pub fn of(seen: &Observations<'_>) -> Self {
        let mut causes = causes(seen);
        causes.extend(seen.cluster.restoring.clone().map(|backup| Cause::Restoring { backup }));
        if !seen.cluster.buckets_with_lost_slices.is_empty() {
            causes.push(Cause::LostMajority { buckets: seen.cluster.buckets_with_lost_slices.clone() });
        }
        if seen.buckets.iter().any(Bucket::is_linearizable) {
            let waiting = seen.statuses.iter().filter(|status| status.awaits_seed);
            causes.extend(waiting.map(|status| Cause::AwaitsSeed { node: status.node }));
        }
        let is_available = causes.is_empty();
        causes.extend(diagnosis::causes(seen));
        let verdict = if !is_available {
            Verdict::Unavailable
        } else if causes.is_empty() {
            Verdict::Healthy
        } else {
            Verdict::Degraded
        };
        let nodes = seen.data_nodes();
        Self {
            verdict,
            nodes: nodes.len(),
            nodes_up: nodes.iter().filter(|node| seen.is_up(**node)).count(),
            causes,
            notices: diagnosis::notices(seen),
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Verdict::Healthy => "healthy",
            Verdict::Degraded => "degraded",
            Verdict::Unavailable => "unavailable for some keys",
        };
        write!(out, "{verdict}: {} of {} nodes are up", self.nodes_up, self.nodes)
    }
}

mod stop;

/// A single cause that names all buckets with unavailable keys; no cause if all keys are available.
///
/// The owners are those of the newest epoch, and a rebuilding node counts for no read, although it serves its complete slices.
pub(super) fn causes(seen: &Observations<'_>) -> Vec<Cause> {
    let mut quorums = Quorums::new(seen.ring, serving(seen));
    let mut partitions = BTreeSet::new();
    let mut buckets = Vec::new();
    for bucket in seen.buckets {
        let failing = quorums.failing_partitions(bucket);
        if !failing.is_empty() {
            buckets.push(bucket.name.clone());
            partitions.extend(failing);
        }
    }
    if buckets.is_empty() {
        return Vec::new();
    }
    vec![Cause::NoQuorum { partitions: partitions.len(), of_partitions: seen.ring.owners.len(), buckets }]
}

/// Which reachable nodes are up, can serve reads (no missing slices), and can serve writes (disk not full or hung).
fn serving(seen: &Observations<'_>) -> Serving {
    let mut serving = Serving { counts_fallbacks: true, ..Serving::default() };
    for status in seen.statuses.iter().filter(|status| !is_cut_off(seen, status)) {
        serving.up.insert(status.node);
        if !status.lacks_slices() {
            serving.reading.insert(status.node);
        }
        if !status.is_disk_hung && status.disk.is_none_or(|disk| disk.pressure() < DiskPressure::Full) {
            serving.writing.insert(status.node);
        }
    }
    serving
}

/// A health verdict as the command line and the HTTP API report it.
#[derive(Debug, Serialize)]
pub struct HealthReport {
    pub verdict: Verdict,
    pub nodes: usize,
    pub nodes_up: usize,
    causes: Vec<Explained>,
    notices: Vec<Explained>,
}

#[derive(Debug, Serialize)]
struct Explained {
    #[serde(flatten)]
    cause: Cause,
    message: String,
    advice: &'static str,
}

impl From<&Health> for HealthReport {
    fn from(health: &Health) -> Self {
        let explain =
            |cause: &Cause| Explained { cause: cause.clone(), message: cause.message(), advice: cause.advice() };
        Self {
            verdict: health.verdict,
            nodes: health.nodes,
            nodes_up: health.nodes_up,
            causes: health.causes.iter().map(explain).collect(),
            notices: health.notices.iter().map(explain).collect(),
        }
    }
}

#[cfg(test)]
mod tests;
