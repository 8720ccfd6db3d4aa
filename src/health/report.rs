//! A health verdict as the command line and the HTTP API report it.

use serde::Serialize;

use super::{Cause, Health, Verdict};

#[derive(Debug, Serialize)]
pub struct HealthReport {
    pub verdict: Verdict,
    pub nodes: usize,
    pub nodes_up: usize,
    causes: Vec<Explained>,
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
        }
    }
}
