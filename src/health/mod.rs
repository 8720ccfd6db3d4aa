//! The health of a cluster: one verdict and its causes, from what its nodes report.
//!
//! A member counts as up if it has replied to the health check. The verdict does not use the failure detector, since
//! gossip takes some twenty seconds to detect a failed node.

mod availability;
mod cause;
mod connectivity;
mod diagnosis;
mod observations;

use std::fmt;

use serde::Serialize;

pub use cause::Cause;
pub use diagnosis::BLOCKED_MS;
pub use observations::Observations;
pub use report::HealthReport;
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
}

impl Health {
    pub fn of(seen: &Observations<'_>) -> Self {
        let mut causes = availability::causes(seen);
        causes.extend(seen.cluster.restoring.clone().map(|backup| Cause::Restoring { backup }));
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
        Self { verdict, nodes: nodes.len(), nodes_up: nodes.iter().filter(|node| seen.is_up(**node)).count(), causes }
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

mod report;
mod stop;
#[cfg(test)]
mod tests;
