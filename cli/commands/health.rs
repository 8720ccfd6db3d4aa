//! `cartwheel health`.

use std::time::Duration;

use cartwheel::cluster::health::{Health as ClusterHealth, HealthReport, Verdict};
use cartwheel::node::NodeId;
use clap::Args;

use super::cluster::node;
use crate::connection::{self, Target};
use crate::error::failure::{Failure, FailureKind};
use crate::output::{self, Format};
use crate::survey::Survey;

/// Check the cluster's health, with advice for each problem
///
/// The verdict is healthy, degraded, or unavailable for some keys. The exit code is 0 only if the cluster is
/// healthy, 3 if it is not, and 4 if no node replies. With -o json: {"verdict":…,"nodes":…,"nodes_up":…,
/// "causes":[{"kind":…,"message":…,"advice":…}],"notices":[…]}.
#[derive(Debug, Args)]
pub struct Health {
    /// Check instead that stopping this node leaves every partition its quorum, and that no rebuild or layout change
    /// depends on the node: exit code 0 if so, else 3. For rolling restarts
    #[arg(long, value_name = "NODE", value_parser = node)]
    safe_to_stop: Option<NodeId>,
    /// Wait until the node is safe to stop
    #[arg(long, requires = "safe_to_stop")]
    wait: bool,
}

const POLL: Duration = Duration::from_secs(1);

impl Health {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        if let Some(node) = self.safe_to_stop {
            return self.check_stop(node, target, format);
        }
        let survey = connection::block_on(Survey::take(target, None))?;
        survey.note_unreachable();
        let health = survey.health();
        let shown = output::show(format, &HealthReport::from(&health), |_| as_text(&health));
        // Check the verdict before any output error: a closed pipe must not turn a bad verdict into success.
        if health.verdict != Verdict::Healthy {
            return Err(Failure::Shown(FailureKind::Refused));
        }
        Ok(shown?)
    }

    fn check_stop(&self, node: NodeId, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let verdict = connection::block_on(async {
            let (mut verdict, mut noted) = (Survey::take(target, None).await?.stop(node)?, Vec::new());
            while self.wait && !verdict.is_safe && !verdict.is_permanent {
                if verdict.reasons != noted {
                    output::note(&format!("waiting: {}", verdict.reasons.join("; ")));
                }
                tokio::time::sleep(POLL).await;
                noted = verdict.reasons;
                verdict = connection::patiently(async || Survey::take(target, None).await).await?.stop(node)?;
            }
            Ok(verdict)
        })?;
        let shown = output::show(format, &verdict, |verdict| {
            if verdict.is_safe {
                format!("{node} is safe to stop")
            } else {
                format!("{node} is not safe to stop:\n- {}", verdict.reasons.join("\n- "))
            }
        });
        if verdict.is_safe { Ok(shown?) } else { Err(Failure::Shown(FailureKind::Refused)) }
    }
}

fn as_text(health: &ClusterHealth) -> String {
    let mut lines = vec![health.to_string()];
    for cause in health.causes.iter().chain(&health.notices) {
        lines.push(output::wrapped(&format!("- {}", cause.message())));
        lines.push(output::wrapped(&format!("  {}", cause.advice())));
    }
    lines.join("\n")
}
