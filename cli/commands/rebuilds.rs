//! Finds the rebuilding nodes that caused a refused read. The error names no nodes, so all members are asked.

use cartwheel::cluster::health::Cause;
use cartwheel::message::client::RequestError;
use cartwheel_client::{Attempt, AttemptError};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::survey::Survey;

/// Adds the names of the rebuilding nodes to a failure that a rebuild may have caused.
pub fn named(target: &Target, failure: Failure) -> Failure {
    if !lacks_owners(&failure) {
        return failure;
    }
    let Ok(survey) = connection::block_on(Survey::take(target, None)) else {
        return failure;
    };
    let mut rebuilds = survey.health().causes;
    rebuilds.retain(|cause| matches!(cause, Cause::Rebuilding { .. }));
    let Some(advice) = rebuilds.first().map(Cause::advice) else {
        return failure;
    };
    let messages: Vec<String> = rebuilds.iter().map(Cause::message).collect();
    Failure::DuringRebuild { failure: Box::new(failure), rebuilds: messages.join("; "), advice }
}

/// Whether the request failed because too few owners replied.
fn lacks_owners(failure: &Failure) -> bool {
    let lacked =
        |attempt: &Attempt| matches!(attempt.cause, AttemptError::Refused(RequestError::QuorumUnreachable { .. }));
    match failure {
        Failure::Request(error) | Failure::Write(error) => error.attempts().iter().any(lacked),
        Failure::Incomplete { .. } => true,
        _ => false,
    }
}
