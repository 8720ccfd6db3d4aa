//! One failed attempt of a request.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use cartwheel_wire::message::client::RequestError;

use crate::connection_error::{BadAnswer, ConnectionError};

/// A failed attempt of a request.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The endpoint that was tried.
    pub endpoint: Arc<str>,
    /// Why the attempt failed.
    pub cause: AttemptError,
    /// How long the attempt took.
    pub duration: Duration,
    /// Whether the request was a write that this attempt may have applied.
    pub in_doubt: bool,
}

impl Attempt {
    /// Whether a write with these attempts may have been applied.
    pub(crate) fn any_in_doubt(attempts: &[Self]) -> bool {
        attempts.iter().any(|attempt| attempt.in_doubt)
    }
}

/// Reason why an attempt failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AttemptError {
    /// There was no connection, or the connection ended before the reply.
    #[error(transparent)]
    Connection(#[from] Arc<ConnectionError>),
    /// The reply did not arrive in time.
    #[error("no reply")]
    NoReply,
    /// The node refused the request.
    #[error(transparent)]
    Refused(RequestError),
    /// The reply violated the protocol.
    #[error("invalid reply: {0}")]
    BadAnswer(BadAnswer),
}

/// Failure of one call on a connection, before the client decides whether to retry the request.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) cause: AttemptError,
    /// Whether the node may have received and applied the request.
    pub(crate) sent: bool,
}

impl Failure {
    pub(crate) fn unsent(cause: AttemptError) -> Self {
        Self { cause, sent: false }
    }
}

/// Formats failed attempts on one line, with the endpoints grouped by the reason of their failure.
pub(crate) struct Listed<'a>(pub(crate) &'a [Attempt]);

/// Attempts at one endpoint that failed for the same reason.
struct Place {
    endpoint: Arc<str>,
    attempts: u32,
    duration: Duration,
}

impl Listed<'_> {
    fn by_cause(&self) -> Vec<(String, Vec<Place>)> {
        let mut causes: Vec<(String, Vec<Place>)> = Vec::new();
        for attempt in self.0 {
            let cause = attempt.cause.to_string();
            match causes.iter_mut().find(|(known, _)| *known == cause) {
                Some((_, places)) => count(places, attempt),
                None => causes.push((cause, vec![Place::of(attempt)])),
            }
        }
        causes
    }
}

fn count(places: &mut Vec<Place>, attempt: &Attempt) {
    let mut known = places.iter_mut();
    match known.find(|place| place.endpoint == attempt.endpoint) {
        Some(place) => {
            place.attempts += 1;
            place.duration += attempt.duration;
        }
        None => places.push(Place::of(attempt)),
    }
}

impl Place {
    fn of(attempt: &Attempt) -> Self {
        Self { endpoint: attempt.endpoint.clone(), attempts: 1, duration: attempt.duration }
    }
}

impl fmt::Display for Listed<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = if self.0.len() == 1 { "" } else { "s" };
        write!(out, "{} attempt{plural}", self.0.len())?;
        for (number, (cause, places)) in self.by_cause().iter().enumerate() {
            let places: Vec<String> = places.iter().map(ToString::to_string).collect();
            let before = if number == 0 { ": " } else { "; " };
            write!(out, "{before}{}: {cause}", places.join(", "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (endpoint, duration) = (&self.endpoint, self.duration);
        match self.attempts {
            1 => write!(out, "{endpoint} ({duration:.1?})"),
            attempts => write!(out, "{endpoint} ({attempts} times, {duration:.1?})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(endpoint: &str, cause: AttemptError, millis: u64) -> Attempt {
        Attempt { endpoint: endpoint.into(), cause, duration: Duration::from_millis(millis), in_doubt: false }
    }

    #[test]
    fn attempts_are_listed_on_one_line_by_their_reasons() {
        let overloaded = || AttemptError::Refused(RequestError::Overloaded { retry_after_ms: 50 });
        let attempts = [
            attempt("a:1", AttemptError::NoReply, 2_000),
            attempt("b:1", overloaded(), 1),
            attempt("c:1", overloaded(), 1),
            attempt("b:1", overloaded(), 2),
        ];
        let expected = "4 attempts: a:1 (2.0s): no reply; \
                        b:1 (2 times, 3.0ms), c:1 (1.0ms): overloaded: try again in 50 ms";
        assert_eq!(Listed(&attempts).to_string(), expected);
        let one = Listed(&attempts[..1]).to_string();
        assert_eq!(one, "1 attempt: a:1 (2.0s): no reply");
    }
}
