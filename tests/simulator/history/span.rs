//! The time and outcome of an operation that only ends with a reply.

use std::time::Duration;

use cartwheel_client::Error;

use super::write::Outcome;

/// The true time at the start of every run, since 1970.
pub const START: Duration = Duration::from_secs(1_800_000_000);

/// A time that no run reaches.
pub const NEVER: Duration = Duration::MAX;

/// The time from a request to its reply.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    /// When the request was made.
    pub asked: Duration,
    /// When the client stopped waiting; [`NEVER`] if the client was killed first.
    pub ended: Duration,
    /// What the client was told.
    pub outcome: Outcome,
}

impl Span {
    /// An operation that begins at `asked`.
    pub fn begin(asked: Duration) -> Self {
        Self { asked, ended: NEVER, outcome: Outcome::Unknown }
    }

    /// The client has got this result.
    pub fn end<T>(&mut self, ended: Duration, result: &Result<T, Error>) {
        self.ended = ended;
        self.outcome = match result {
            Ok(_) => Outcome::Acknowledged,
            Err(error) if error.outcome_is_unknown() => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
    }

    /// Whether the operation may have had an effect.
    pub fn is_possible(&self) -> bool {
        self.outcome != Outcome::Refused
    }

    /// The time of the acknowledgement. An operation without one may take effect at any later time.
    pub fn acknowledged(&self) -> Duration {
        if self.outcome == Outcome::Acknowledged { self.ended } else { NEVER }
    }
}
