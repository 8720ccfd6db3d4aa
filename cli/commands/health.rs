//! `cartwheel health`.

use cartwheel::health::{Cause, Health as ClusterHealth, Verdict};
use clap::Args;
use serde::Serialize;

use crate::arguments::Target;
use crate::connection;
use crate::failure::Failure;
use crate::failure_kind::FailureKind;
use crate::output::{self, Format};
use crate::survey::Survey;

/// Check the cluster's health, with advice for each problem
///
/// The verdict is healthy, degraded, or unavailable for some keys. The exit code is 0 only if the cluster is
/// healthy, 3 if it is not, and 4 if no node replies. With -o json: {"verdict":…,"nodes":…,"nodes_up":…,
/// "causes":[{"kind":…,"message":…,"advice":…}]}.
#[derive(Debug, Args)]
pub struct Health {}

#[derive(Serialize)]
struct Report<'a> {
    verdict: Verdict,
    nodes: usize,
    nodes_up: usize,
    causes: Vec<Explained<'a>>,
}

#[derive(Serialize)]
struct Explained<'a> {
    #[serde(flatten)]
    cause: &'a Cause,
    message: String,
    advice: &'static str,
}

impl Health {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let health = connection::block_on(Survey::take(target, None))?.health();
        let shown = output::show(format, &report(&health), |_| as_text(&health));
        // Check the verdict before any output error: a closed pipe must not turn a bad verdict into success.
        if health.verdict != Verdict::Healthy {
            return Err(Failure::Shown(FailureKind::Refused));
        }
        Ok(shown?)
    }
}

fn report(health: &ClusterHealth) -> Report<'_> {
    let causes = health.causes.iter().map(|cause| Explained {
        cause,
        message: cause.message(),
        advice: cause.advice(),
    });
    Report {
        verdict: health.verdict,
        nodes: health.nodes,
        nodes_up: health.nodes_up,
        causes: causes.collect(),
    }
}

fn as_text(health: &ClusterHealth) -> String {
    let mut lines = vec![health.to_string()];
    for cause in &health.causes {
        lines.push(output::wrapped(&format!("- {}", cause.message())));
        lines.push(output::wrapped(&format!("  {}", cause.advice())));
    }
    lines.join("\n")
}
