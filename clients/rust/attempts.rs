//! Attempts of one request, and their combined outcome.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_wire::limits::REQUEST_TIMEOUT_MAX;
use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::frame::Flags;
use cartwheel_wire::message::{Access, Kind};
use tokio::time::{Instant, sleep};
use tracing::debug;

use crate::attempt::{Attempt, AttemptError, Failure, Listed};
use crate::error::Error;
use crate::pauses::Pauses;
use crate::route::Route;
use crate::settings::Settings;
use crate::time_limit::TimeLimit;

/// Whether a lost reply leaves the outcome unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The request changes nothing.
    Read,
    /// The request may have been applied although its reply was lost.
    Write,
}

impl Effect {
    /// Whether a message kind reads or writes, according to the message table. An extension's message may write.
    pub(crate) fn of(kind: Kind) -> Self {
        match kind.entry().map(|entry| entry.access) {
            Some(Access::Read) => Self::Read,
            Some(Access::Write) | None => Self::Write,
        }
    }
    /// Caps a write's timeout: dedup ids expire, so a later retry could resurrect a replaced value.
    fn limit(self, mut time: TimeLimit) -> TimeLimit {
        if self == Self::Write {
            time.timeout = time.timeout.min(REQUEST_TIMEOUT_MAX);
        }
        time
    }
}

/// The failed attempts of one request, and the limits on further retries.
pub(crate) struct Attempts {
    settings: Arc<Settings>,
    effect: Effect,
    time: TimeLimit,
    /// Whether the caller may have sent the request before.
    repeated: bool,
    failed: Vec<Attempt>,
    pauses: Pauses,
}

impl Attempts {
    pub(crate) fn new(settings: &Arc<Settings>, effect: Effect, repeated: bool, time: TimeLimit) -> Self {
        Self {
            settings: settings.clone(),
            effect,
            time: effect.limit(time),
            repeated,
            failed: Vec::new(),
            pauses: Pauses::new(settings),
        }
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.time.deadline()
    }

    /// Frame flags for the request's next attempt. Only a write that may have been applied is flagged as repeated.
    pub(crate) fn flags(&self) -> Flags {
        if self.repeated || Attempt::any_in_doubt(&self.failed) { Flags::REPEATED } else { Flags::REQUEST }
    }

    /// Deadline of an attempt that starts now. The last attempt may use all of the request's remaining time.
    pub(crate) fn attempt_deadline(&self) -> Instant {
        let attempt = if self.pauses.are_spent() { self.time.timeout } else { self.settings.attempt_timeout };
        self.deadline().min(Instant::now() + attempt)
    }

    pub(crate) fn failed(&self) -> &[Attempt] {
        &self.failed
    }

    /// The history of attempts of a request whose last attempt got a reply.
    pub(crate) fn into_route(self, endpoint: Arc<str>, duration: Duration) -> Route {
        if !self.failed.is_empty() {
            let failed = Listed(&self.failed);
            debug!(%endpoint, "a request got its reply after {failed}");
        }
        Route { failed: self.failed, endpoint, duration }
    }

    /// Backs off after a failed attempt, or ends the request with an error that lists all attempts.
    pub(crate) async fn next(
        &mut self,
        endpoint: Arc<str>,
        duration: Duration,
        Failure { cause, sent }: Failure,
    ) -> Result<(), Error> {
        let failed = Attempt { endpoint, cause, duration, in_doubt: sent && self.effect == Effect::Write };
        let pause = match &failed.cause {
            AttemptError::Refused(refusal) => self.pauses.after(refusal),
            // Retry at once: the pool waits for a connection, and the next attempt goes to another node.
            AttemptError::Connection(_) | AttemptError::NoReply => self.pauses.none(),
            AttemptError::BadAnswer(_) => None,
        };
        let Some(pause) = pause.filter(|pause| self.time.allows(*pause)) else {
            return Err(self.end(failed));
        };
        self.failed.push(failed);
        sleep(pause).await;
        Ok(())
    }

    /// The error of the request if there was no connection for its last attempt.
    pub(crate) fn unconnected(&mut self, last: Vec<Attempt>) -> Error {
        self.failed.extend(last);
        Error::of(std::mem::take(&mut self.failed))
    }

    /// The error of the request after its last attempt.
    fn end(&mut self, last: Attempt) -> Error {
        let after = match &last.cause {
            // The node's timeout error covers only the last attempt, so report the whole request's time.
            AttemptError::Refused(RequestError::TimedOut { .. }) if !self.failed.is_empty() => {
                Some(self.time.elapsed())
            }
            AttemptError::NoReply => Some(self.time.timeout),
            _ => None,
        };
        self.failed.push(last);
        let attempts = std::mem::take(&mut self.failed);
        match after {
            Some(after) => Error::TimedOut { after, attempts },
            None => Error::of(attempts),
        }
    }
}
