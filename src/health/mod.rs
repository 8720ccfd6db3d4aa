//! The health of a cluster: one verdict and its causes, from what its nodes report.
//!
//! A member counts as up if it has replied to the health check. The verdict does not use the failure detector, since
//! gossip takes some twenty seconds to detect a failed node.

mod cause;
mod diagnosis;
mod observations;
mod settings;

use std::fmt;

use serde::Serialize;

use crate::bucket::Bucket;
use crate::node::NodeId;
use crate::store::DiskPressure;
use observations::is_cut_off;

pub use cause::Cause;
pub use diagnosis::BLOCKED_MS;
pub use observations::Observations;
pub use settings::shared_settings;
pub use stop::StopVerdict;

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
    /// The problems, each listed once.
    pub causes: Vec<Cause>,
    /// The facts that don't change the verdict, such as mixed versions.
    pub notices: Vec<Cause>,
}

impl Health {
    pub fn of(seen: &Observations<'_>) -> Self {
        let mut causes = causes(seen);
        causes.extend(seen.cluster.restoring.clone().map(|backup| Cause::Restoring { backup }));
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

// Whether every key is served at the consistency levels of its bucket.
//
// Availability is only estimated. The estimate uses the owners of the newest epoch, treats a quorum by zone as a
// majority, and assumes that a rebuilding node serves no reads, although the node serves its complete slices.

/// A node that takes part in requests.
struct Serving {
    node: NodeId,
    reads: bool,
    writes: bool,
}

/// A single cause that names all buckets with unavailable keys; no cause if all keys are available.
pub(super) fn causes(seen: &Observations<'_>) -> Vec<Cause> {
    let (serving, lists) = (serving(seen), &seen.ring.owners);
    let fails = |bucket: &Bucket, list: &[NodeId]| !is_available(bucket, list, &serving);
    let buckets = seen.buckets.iter().filter(|bucket| lists.iter().any(|list| fails(bucket, list)));
    let buckets: Vec<&Bucket> = buckets.collect();
    if buckets.is_empty() {
        return Vec::new();
    }
    let failing = lists.iter().filter(|list| buckets.iter().any(|bucket| fails(bucket, list)));
    vec![Cause::NoQuorum {
        partitions: failing.count(),
        of_partitions: lists.len(),
        buckets: buckets.iter().map(|bucket| bucket.name.clone()).collect(),
    }]
}

fn serving(seen: &Observations<'_>) -> Vec<Serving> {
    let reached = seen.statuses.iter().filter(|status| !is_cut_off(seen, status));
    let serving = reached.map(|status| Serving {
        node: status.node,
        reads: !status.lacks_slices(),
        writes: status.disk.is_none_or(|disk| disk.pressure() < DiskPressure::Full),
    });
    serving.collect()
}

/// Fallbacks fill a sloppy quorum, but a read needs at least one owner to find the stored values.
fn is_available(bucket: &Bucket, list: &[NodeId], serving: &[Serving]) -> bool {
    let (owners, fallbacks) = list.split_at(usize::from(bucket.n).min(list.len()));
    let n = u8::try_from(owners.len()).unwrap_or(u8::MAX);
    let count = |nodes: &[NodeId], can: fn(&Serving) -> bool| {
        serving.iter().filter(|own| can(own) && nodes.contains(&own.node)).count()
    };
    let down = owners.len().saturating_sub(count(owners, |_| true));
    let stand_ins = if bucket.is_strict() { 0 } else { down };
    let is_met = |quorum: u8, of_owners: u8, can: fn(&Serving) -> bool| {
        let (able, standing_in) = (count(owners, can), count(fallbacks, can).min(stand_ins));
        able >= usize::from(of_owners.min(n)) && able + standing_in >= usize::from(quorum)
    };
    is_met(bucket.r.without_zones(n), bucket.pr.max(1), |own| own.reads)
        && is_met(bucket.w.without_zones(n), bucket.pw, |own| own.writes)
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
